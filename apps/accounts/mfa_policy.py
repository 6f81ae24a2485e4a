"""A second factor that an organisation demands of whoever administers or approves, and who still owes one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from allauth.mfa.models import Authenticator
from django.db import transaction
from django.utils import timezone

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.events import SECOND_FACTOR_DEMANDED, SECOND_FACTOR_RELEASED
from apps.accounts.models import Organisation, Person, User
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import may, places_with, rights_of
from apps.timeline.audit_log import record
from apps.timeline.exceptions import YES, Answer, Refused, no

RELEASE = "factor.release"
DECIDING = frozenset({ADMINISTER, APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION})


def has_factor(user: User | None) -> bool:
    """Return whether the account has an authenticator app or a passkey."""
    kinds = (Authenticator.Type.TOTP, Authenticator.Type.WEBAUTHN)
    return user is not None and Authenticator.objects.filter(user=user, type__in=kinds).exists()


def may_go_on(person: Person) -> Answer:
    """Answer whether a person has what their organisation demands for signing in. Costs nothing where it does not."""
    if person.organisation.second_factor_since is None or not decides(person) or has_factor(person.user):
        return YES
    return no(
        f"{person.organisation.name} requires a second factor of everybody who administers or approves, and you have "
        "none. Nothing was done. Sign in on a page and set up a passkey or an authenticator app."
    )


def decides(person: Person) -> bool:
    """Return whether a person administers or approves, everywhere or in some place."""
    return bool(DECIDING & rights_of(person)) or any(any(places_with(person, right)) for right in DECIDING)


@transaction.atomic
def demand(organisation: Organisation, wanted: bool, *, by: Any) -> Organisation:
    """Demand a second factor from now on, or no longer, once somebody else has agreed to that.

    Whoever demands it must have one, so that somebody is in.
    """
    organisation = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    may(by, ADMINISTER, organisation).or_refuse()
    if wanted == (organisation.second_factor_since is not None):
        return organisation
    if wanted and not has_factor(by.user):
        raise Refused("Set up a second factor for yourself first, on your profile. Nothing was changed.")
    weaker = Loosening(RELEASE, organisation, "Demand no second factor any more", {}, frozenset({APPROVE}))
    if not wanted and agreement_needed(weaker, by=by):
        return organisation
    return _set(organisation, wanted, by)


def release_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Demand it no longer, as somebody else has agreed."""
    may(by, ADMINISTER, by.organisation).or_refuse()
    _set(Organisation.objects.select_for_update(no_key=True).get(pk=by.organisation_id), False, by)


def _set(organisation: Organisation, wanted: bool, by: Any) -> Organisation:
    organisation.second_factor_since = timezone.now() if wanted else None
    organisation.save(update_fields=["second_factor_since"])
    record(SECOND_FACTOR_DEMANDED if wanted else SECOND_FACTOR_RELEASED, organisation, by=by)
    return organisation
