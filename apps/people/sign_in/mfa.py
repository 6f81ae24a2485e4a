"""Manages MFA factors: authenticator apps, passkeys and recovery codes."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import datetime

from allauth.account.stages import LoginStageController
from allauth.mfa.models import Authenticator
from allauth.mfa.recovery_codes.internal.auth import RecoveryCodes
from allauth.mfa.stages import AuthenticateStage
from allauth.mfa.totp.internal.auth import TOTP, clear_totp_secret
from allauth.mfa.webauthn.internal.auth import WebAuthn
from django.db import transaction
from django.http import HttpRequest, QueryDict
from fido2.webauthn import AuthenticationResponse, RegistrationResponse

from apps.accounts.authentication import list_active_people, record_account_event, revoke_sessions
from apps.accounts.events import FACTOR_ADDED, FACTOR_REMOVED, MFA_RESET, RECOVERY_CODES_REGENERATED
from apps.accounts.models import Membership, Person, User
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError
from apps.timeline.audit_log import System, record_event

TOTP_LABEL = "an authenticator app"
MAX_PASSKEYS = 20


@dataclass(frozen=True)
class Factor:
    """An enrolled authenticator app or passkey."""

    id: int
    is_passkey: bool
    name: str
    added_at: datetime
    used_at: datetime | None


def list_factors(user: User) -> list[Factor]:
    """Return the user's authenticator app and passkeys, oldest first."""
    authenticators = (
        Authenticator.objects.filter(user=user).exclude(type=Authenticator.Type.RECOVERY_CODES).order_by("pk")
    )
    return [
        Factor(
            id=authenticator.pk,
            is_passkey=authenticator.type == Authenticator.Type.WEBAUTHN,
            name=_get_display_name(authenticator),
            added_at=authenticator.created_at,
            used_at=authenticator.last_used_at,
        )
        for authenticator in authenticators
    ]


def count_unused_codes(user: User) -> int:
    authenticator = Authenticator.objects.filter(user=user, type=Authenticator.Type.RECOVERY_CODES).first()
    return len(authenticator.wrap().get_unused_codes()) if authenticator else 0


def sanitise_credential(
    form_data: QueryDict, response_type: type[RegistrationResponse | AuthenticationResponse]
) -> dict[str, str]:
    """Return the form fields with a malformed WebAuthn credential blanked, so that the form rejects it."""
    fields = form_data.dict()
    try:
        credential = json.loads(str(fields.get("credential", "")))
        response_type.from_dict(credential)  # parsed only to validate it
    except AttributeError, KeyError, TypeError, ValueError:
        fields["credential"] = ""
    return fields  # type: ignore[return-value]


def get_pending_user(request: HttpRequest) -> User | None:
    """Return the user who has passed the password step but not yet the MFA step, or None."""
    stage = LoginStageController.enter(request, AuthenticateStage.key)
    return stage.login.user if stage else None


@transaction.atomic
def add_authenticator_app(request: HttpRequest, secret: str) -> list[str]:
    """Activate a verified TOTP secret. Return new recovery codes, or [] if the user already has some."""
    user = _lock_user(request)
    if Authenticator.objects.filter(user=user, type=Authenticator.Type.TOTP).exists():
        raise ApplicationError("An authenticator app is already set up. Remove it before adding another.")
    TOTP.activate(user, secret)
    clear_totp_secret(request)
    record_account_event(FACTOR_ADDED, user, factor=TOTP_LABEL)
    return _create_codes_if_missing(user)


@transaction.atomic
def add_passkey(request: HttpRequest, name: str, credential: dict[str, object]) -> list[str]:
    """Save a passkey. Return new recovery codes, or [] if the user already has some."""
    user = _lock_user(request)
    if Authenticator.objects.filter(user=user, type=Authenticator.Type.WEBAUTHN).count() >= MAX_PASSKEYS:
        raise ApplicationError(
            f"You have reached the limit of {MAX_PASSKEYS} passkeys. Remove one before adding another."
        )
    WebAuthn.add(user, name, credential)
    record_account_event(FACTOR_ADDED, user, factor=f"the passkey {name}")
    return _create_codes_if_missing(user)


@transaction.atomic
def remove_factor(request: HttpRequest, factor: Authenticator) -> None:
    """Delete a factor. Removing the last one also deletes the recovery codes."""
    user = _lock_user(request)
    label = TOTP_LABEL if factor.type == Authenticator.Type.TOTP else f"the passkey {_get_display_name(factor)}"
    factor.delete()
    record_account_event(FACTOR_REMOVED, user, factor=label)
    remaining = Authenticator.objects.filter(user=user)
    if not remaining.exclude(type=Authenticator.Type.RECOVERY_CODES).exists():
        remaining.delete()


@transaction.atomic
def regenerate_recovery_codes(request: HttpRequest) -> list[str]:
    """Return new recovery codes, invalidating the old ones."""
    user = _lock_user(request)
    authenticators = Authenticator.objects.filter(user=user)
    if not authenticators.exclude(type=Authenticator.Type.RECOVERY_CODES).exists():
        raise ApplicationError("Set up an authenticator app or a passkey before generating recovery codes.")
    authenticators.filter(type=Authenticator.Type.RECOVERY_CODES).delete()
    record_account_event(RECOVERY_CODES_REGENERATED, user)
    return _create_codes_if_missing(user)


@transaction.atomic
def reset_factors(person: Person, *, by: Person | System) -> None:
    """Delete all MFA factors of a person who lost them, and sign them out. The password is unchanged.

    The factors protect all of the user's organisations, so only the server's operator may reset them if there are
    several. Each organisation's audit log records it.
    """
    may(by, ADMINISTER, person).raise_if_denied()
    if person.membership != Membership.ACCEPTED:
        raise ApplicationError(f"{person.name} has not accepted the invitation. Nothing was changed.")
    if person.user is None or not Authenticator.objects.filter(user=person.user).exists():
        raise ApplicationError(f"{person.name} has not set up two-factor authentication.")
    memberships = {person, *list_active_people(person.user)}
    if len(memberships) > 1 and not isinstance(by, System):
        raise ApplicationError(
            f"Cannot reset two-factor authentication because {person.name} also belongs to other organisations. "
            "They must use a recovery code, or ask the portal operator to run “rollback-portal person reset-2fa”."
        )
    Authenticator.objects.filter(user=person.user).delete()
    revoke_sessions(person.user)
    for member in sorted(memberships, key=lambda member: member.organisation_id):  # the audit logs' lock order
        record_event(MFA_RESET, member, by=by, name=member.name)


def _create_codes_if_missing(user: User) -> list[str]:
    if Authenticator.objects.filter(user=user, type=Authenticator.Type.RECOVERY_CODES).exists():
        return []
    return list(RecoveryCodes.activate(user).get_unused_codes())


def _lock_user(request: HttpRequest) -> User:
    return User.objects.select_for_update().get(pk=str(request.user.pk))


def _get_display_name(authenticator: Authenticator) -> str:
    return authenticator.wrap().name if authenticator.type == Authenticator.Type.WEBAUTHN else "Authenticator app"
