"""Creates and revokes API tokens. The secret is returned once and never stored."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import NamedTuple

from django.db import transaction
from django.utils import timezone

from apps.accounts.authentication import APPROVE, SCOPES, generate_secret
from apps.accounts.events import TOKEN_CREATED, TOKEN_REVOKED
from apps.accounts.models import Organisation, Person, Token
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.timeline.audit_log import SYSTEM, record_event

SERVICE_SCOPES = {"read", "write"}
MAX_APPROVE_TOKEN_LIFETIME = timedelta(days=90)


class IssuedToken(NamedTuple):
    """A new token with its secret, which is not stored."""

    token: Token
    secret: str


@transaction.atomic
def create_token(
    organisation: Organisation,
    *,
    person: Person | None,
    name: str,
    by: Actor,
    scopes: Iterable[str] = ("read",),
    expires_at: datetime | None = None,
) -> IssuedToken:
    """Create a token for `person`, or a service token if `person` is None.

    Only administrators can create service tokens. A personal token can only be created by its owner, because it can
    approve as them. A token with the `approve` scope expires after at most 90 days. Raises InvalidInputError for an
    unknown scope.
    """
    if person is None:
        may(by, ADMINISTER, organisation).raise_if_denied()
    elif by is not SYSTEM and by.pk != person.pk:
        raise ForbiddenError("Personal tokens can only be created by their owner.")
    requested_scopes = _clean_scopes(scopes)
    if by is not SYSTEM:  # the `token` management command and test fixtures are exempt
        _reject_unusable_token(person, requested_scopes, expires_at)
    if APPROVE in requested_scopes:
        max_expiry = timezone.now() + MAX_APPROVE_TOKEN_LIFETIME
        expires_at = min(expires_at or max_expiry, max_expiry)
    if not name.strip():
        raise InvalidInputError("name: enter a token name.", field="name")
    prefix, secret, secret_hash = generate_secret()
    token = Token.objects.create(
        organisation=organisation,
        person=person,
        name=name.strip(),
        prefix=prefix,
        secret_hash=secret_hash,
        scopes=requested_scopes,
        expires_at=expires_at,
    )
    record_event(
        TOKEN_CREATED, token, by=by, name=token.name, owner=_get_owner_name(token), scopes=", ".join(requested_scopes)
    )
    return IssuedToken(token, secret)


@transaction.atomic
def revoke_token(token: Token, *, by: Actor) -> Token:
    """Revoke a token immediately. Allowed for its owner and for administrators."""
    token = Token.objects.select_for_update(of=["self"]).select_related("person").get(pk=token.pk)
    is_owner = by is not SYSTEM and token.person_id is not None and by.pk == token.person_id
    if not is_owner:
        may(by, ADMINISTER, token).raise_if_denied()
    if token.revoked_at is not None:
        raise ApplicationError(f"Token {token.name} has already been revoked.", state="revoked")
    token.revoked_at = timezone.now()
    token.save(update_fields=["revoked_at"])
    record_event(TOKEN_REVOKED, token, by=by, name=token.name, owner=_get_owner_name(token))
    return token


def _reject_unusable_token(person: Person | None, scopes: list[str], expires_at: datetime | None) -> None:
    """Reject a token that could never be used as requested, since it would be misleading in the token list."""
    is_service_token = person is None
    personal_scopes = sorted(set(scopes) - SERVICE_SCOPES)
    if is_service_token and personal_scopes:
        raise InvalidInputError(f"scopes: service tokens cannot have the {personal_scopes[0]} scope.", field="scopes")
    if expires_at is not None and expires_at <= timezone.now():
        raise InvalidInputError("expires_at: must be in the future.", field="expires_at")


def _clean_scopes(scopes: Iterable[str]) -> list[str]:
    """Validate and deduplicate the scopes, keeping their order. The default is read-only."""
    unique_scopes = list(dict.fromkeys(scopes)) or ["read"]
    if unknown_scopes := [scope for scope in unique_scopes if scope not in SCOPES]:
        valid_scopes = ", ".join(SCOPES)
        raise InvalidInputError(
            f"scopes: unknown scope {unknown_scopes[0]}. Valid scopes: {valid_scopes}.", field="scopes"
        )
    return unique_scopes


def _get_owner_name(token: Token) -> str:
    return token.person.name if token.person else "a service"
