"""The organisation's SCIM token: a service token that is valid only at the SCIM endpoint."""

from __future__ import annotations

from django.db import transaction
from django.http import HttpRequest

from apps.accounts.authentication import generate_secret
from apps.accounts.events import TOKEN_CREATED
from apps.accounts.models import Person, ScimChange, ScimDirectory, Token
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.api.problems import UnauthenticatedError
from apps.people import provisioning
from apps.people.access import tokens as access_tokens
from apps.timeline.audit_log import record_event
from apps.web import rest_api

INVALID_TOKEN_MESSAGE = "Missing or invalid SCIM token. Create one under More features → Provisioning."  # noqa: S105


@transaction.atomic
def create_token(*, by: Person) -> access_tokens.IssuedToken:
    """Create the SCIM token, and revoke the previous one."""
    may(by, ADMINISTER).raise_if_denied()
    revoke_token(by=by)
    generated = generate_secret()
    token = Token.objects.create(
        organisation=by.organisation,
        name="SCIM",
        prefix=generated.prefix,
        secret_hash=generated.secret_hash,
        scopes=[rest_api.SCIM_SCOPE],
    )
    record_event(TOKEN_CREATED, token, by=by, name=token.name, owner="a service", scopes=rest_api.SCIM_SCOPE)

    directory = provisioning.lock_directory(by.organisation_id) or ScimDirectory(organisation=by.organisation, owner=by)
    # Remember who created earlier tokens: approval requests for SCIM changes treat them as involved.
    token_creator_ids = {*directory.former_owner_ids, directory.owner_id}
    directory.former_owner_ids = sorted(token_creator_ids - {by.pk})
    directory.owner = by
    directory.token = token
    directory.save()
    return access_tokens.IssuedToken(token, generated.secret)


@transaction.atomic
def revoke_token(*, by: Person) -> None:
    """Revoke the SCIM token, if there is one, and void its approval requests. Users keep their access."""
    may(by, ADMINISTER).raise_if_denied()
    directory = provisioning.lock_directory(by.organisation_id)
    if directory is None:
        return
    if directory.token.revoked_at is None:
        access_tokens.revoke_token(directory.token, by=by)
    changes = ScimChange.objects.filter(organisation_id=by.organisation_id)
    for change in changes.select_related("person"):
        provisioning.void_request(change, reason="the SCIM token was revoked")
    changes.update(blocked_reason="The token that sent this change was revoked.")


def authenticate(request: HttpRequest) -> Token:
    """Return the request's SCIM token and count the call. Raises UnauthenticatedError or RateLimitError."""
    scheme, _, secret = request.headers.get("Authorization", "").partition(" ")
    token = rest_api.authenticate(secret.strip(), request, for_scim=True) if scheme.lower() == "bearer" else None
    if token is None:
        raise UnauthenticatedError(INVALID_TOKEN_MESSAGE)
    rest_api.count_call(token)
    return token
