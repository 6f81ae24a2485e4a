"""Bearer token authentication for the API: `Authorization: Bearer rb_<prefix>_<secret>`."""

from __future__ import annotations

from typing import Any, cast

from django.http import HttpRequest
from ninja.security import HttpBearer

from apps.accounts import permission_codes
from apps.accounts.authentication import ADMIN, APPROVE, READ, WRITE, may_proceed_under_mfa_policy
from apps.accounts.models import Person, Token
from apps.accounts.permissions import Principal, ServiceAccount
from apps.core.api.problems import UnauthenticatedError
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.timeline.isolation import row_security
from apps.web.requests import Request
from apps.web.rest_api import tokens
from apps.web.rest_api.cli_version import require_supported_cli

SAFE_METHODS = {"GET", "HEAD", "OPTIONS"}
READ_ONLY_MESSAGE = (
    "This token is read-only. Approving or rejecting requires the approve scope, administration the admin scope, and "
    "most other changes the write scope."
)
SERVICE_PERMISSIONS_BY_SCOPE = {
    READ: {permission_codes.SEE_INTERNAL},
    WRITE: {
        permission_codes.SEE_INTERNAL,
        permission_codes.DECLARE,
        permission_codes.COMMUNICATE,
        permission_codes.CHECK_OFF_ITEMS,
        permission_codes.REGISTER_DEPLOYMENTS,
    },
}


class BearerAuth(HttpBearer):
    """The API's only authentication method. Sessions are not accepted, which rules out CSRF.

    `is_read_only` marks a POST operation that changes nothing, which a token with only the read scope may call.
    """

    def __init__(self, *, is_read_only: bool = False) -> None:
        super().__init__()
        self.is_read_only = is_read_only

    def __call__(self, request: HttpRequest) -> Token:
        """Authenticate and set `request.token`, `person`, `organisation` and `actor`. Raises 401, 403 or 429 errors."""
        scheme, _, secret = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() != "bearer" or not secret.strip():
            raise UnauthenticatedError("Missing API token. Send it in the header Authorization: Bearer rb_…")
        api_token = self.authenticate(request, secret.strip())
        require_supported_cli(request)
        _reject_undeclared_parameters(request)
        return api_token

    def authenticate(self, request: HttpRequest, token: str) -> Token:
        """Look up the token, apply its rate limit and the MFA policy, and reject writes with a read-only token."""
        api_token = tokens.authenticate(token, request)
        if api_token is None:
            raise UnauthenticatedError("Invalid API token. It may have expired or been revoked.")
        tokens.count_call(api_token)
        untyped_request: Any = request  # HttpRequest does not declare these attributes
        untyped_request.token = api_token
        untyped_request.person = api_token.person
        untyped_request.organisation = api_token.organisation
        untyped_request.actor = api_token.person or _build_service_account(api_token)
        row_security.set_tenant(api_token.organisation_id)
        if api_token.person is not None:
            may_proceed_under_mfa_policy(api_token.person).raise_if_denied()

        # `is_read_only` marks an endpoint that uses POST but changes nothing.
        is_write = request.method not in SAFE_METHODS and not self.is_read_only
        has_write_scope = any(scope in api_token.scopes for scope in (WRITE, APPROVE, ADMIN))
        if is_write and not has_write_scope:
            # The operation checks its own scope later, so which of the three it needs is not known here.
            raise ForbiddenError(READ_ONLY_MESSAGE, code="scope_missing", needed=WRITE)
        return api_token


def require_scope(request: HttpRequest, *scopes: str) -> None:
    """Raise ForbiddenError unless the token has one of `scopes`. Every valid token can read."""
    token = cast(Request, request).token
    has_scope = READ in scopes or any(scope in token.scopes for scope in scopes)
    if not has_scope:
        raise _build_missing_scope_error(token, " or ".join(scopes))


def require_person(request: HttpRequest) -> Person:
    """Return the token's person. Raises ForbiddenError for a service token."""
    person = cast(Request, request).token.person
    if person is None:
        raise ForbiddenError("Service tokens cannot perform this action. Use a personal token.")
    return person


def get_actor(request: HttpRequest) -> Principal:
    """Return the token's person, or its ServiceAccount for a service token."""
    return cast(Request, request).actor


def _reject_undeclared_parameters(request: HttpRequest) -> None:
    """Reject undeclared query parameters, so that a misspelt filter cannot widen a list."""
    declared_names = cast(Request, request).declared_parameters
    for name, value in request.GET.items():
        if name not in declared_names:
            escaped_name = ascii(name)[1:-1]  # without the quotes that ascii() adds
            raise InvalidInputError(f"{name!a}: unknown query parameter.", field=escaped_name)
        if "\x00" in value:
            raise InvalidInputError(f"{name}: must not contain null characters.", field=name)


def _build_service_account(token: Token) -> ServiceAccount:
    permissions = {permission_codes.SEE}
    for scope in token.scopes:
        permissions.update(SERVICE_PERMISSIONS_BY_SCOPE.get(scope, ()))
    return ServiceAccount(token.name, token.organisation_id, frozenset(permissions))


def _build_missing_scope_error(token: Token, required_scopes: str) -> ForbiddenError:
    token_scopes = ", ".join(token.scopes) or "none"
    return ForbiddenError(
        f"This request requires the {required_scopes} scope. Token scopes: {token_scopes}.",
        code="scope_missing",
        needed=required_scopes,
    )
