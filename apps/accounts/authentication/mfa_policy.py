"""Organisation policy that requires MFA for everyone who can administer or approve."""

from __future__ import annotations

from collections.abc import Mapping

from allauth.mfa.models import Authenticator
from django.db import transaction
from django.utils import timezone

from apps.accounts.dual_control import SensitiveChange, request_second_approval
from apps.accounts.events import MFA_REQUIREMENT_DISABLED, MFA_REQUIREMENT_ENABLED
from apps.accounts.models import Organisation, Person, User
from apps.accounts.permission_codes import ADMINISTER, APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import get_permissions, get_scopes_with_permission, may
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.timeline.audit_log import record_event

DISABLE_MFA_ACTION = "factor.release"
PRIVILEGED_PERMISSIONS = frozenset({ADMINISTER, APPROVE, APPROVE_RESTORES, APPROVE_DESTRUCTION})


def has_mfa(user: User | None) -> bool:
    """Return whether the account has an authenticator app or a passkey."""
    factor_types = (Authenticator.Type.TOTP, Authenticator.Type.WEBAUTHN)
    return user is not None and Authenticator.objects.filter(user=user, type__in=factor_types).exists()


def may_proceed_under_mfa_policy(person: Person) -> PermissionResult:
    """Check that the person meets the organisation's MFA policy. Runs no query if MFA is not required."""
    needs_mfa = person.organisation.mfa_required_since is not None and is_privileged(person)
    if not needs_mfa or has_mfa(person.user):
        return ALLOWED
    return deny(
        f"{person.organisation.name} requires two-factor authentication for administrators and approvers. "
        "Nothing was changed. Sign in from a browser and set up a passkey or an authenticator app."
    )


def is_privileged(person: Person) -> bool:
    """Return whether a person can administer or approve, organisation-wide or in any scope."""
    if PRIVILEGED_PERMISSIONS.intersection(get_permissions(person)):
        return True
    for permission in PRIVILEGED_PERMISSIONS:
        service_ids, environment_ids = get_scopes_with_permission(person, permission)
        if service_ids or environment_ids:
            return True
    return False


@transaction.atomic
def set_mfa_required(organisation: Organisation, required: bool, *, by: Person) -> Organisation:
    """Enable or disable the MFA requirement. Disabling it needs a second person's approval.

    The person who enables it must already have MFA, so that at least one administrator keeps access.
    """
    organisation = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    may(by, ADMINISTER, organisation).raise_if_denied()
    is_currently_required = organisation.mfa_required_since is not None
    if required == is_currently_required:
        return organisation
    if required and not has_mfa(by.user):
        raise ApplicationError("Set up two-factor authentication in your own profile first. Nothing was changed.")
    if not required:
        change = SensitiveChange(
            action=DISABLE_MFA_ACTION,
            subject=organisation,
            title="Stop requiring two-factor authentication",
            arguments={},
            affected_permissions=frozenset({APPROVE}),  # the change weakens the protection of approvers' accounts
        )
        pending_change = request_second_approval(change, by=by)
        if pending_change:
            return organisation  # unchanged until the approval
    return _save_requirement(organisation, required, by)


def apply_approved_mfa_disable(by: Person, arguments: Mapping[str, object]) -> None:
    """Disable the MFA requirement after a second person has approved it."""
    may(by, ADMINISTER, by.organisation).raise_if_denied()
    organisation = Organisation.objects.select_for_update(no_key=True).get(pk=by.organisation_id)
    _save_requirement(organisation, required=False, by=by)


def _save_requirement(organisation: Organisation, required: bool, by: Person) -> Organisation:
    organisation.mfa_required_since = timezone.now() if required else None
    organisation.save(update_fields=["mfa_required_since"])
    record_event(MFA_REQUIREMENT_ENABLED if required else MFA_REQUIREMENT_DISABLED, organisation, by=by)
    return organisation
