"""GitHub App authentication: a short-lived JWT is exchanged for a one-hour installation token.

The token is scoped to the connection's repository and cached in this process until shortly before it expires.

Source: github/docs “Generating a JSON Web Token for a GitHub App” and “Authenticating as a GitHub App installation”.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple

from rollback_portal.adapters.github.client import API, build_read_error, detect_move, get_repository_path, require_text
from rollback_portal.sdk.api_client import AccessDeniedError, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import MisconfiguredError
from rollback_portal.sdk.jwt_signing import load_rsa_key, sign_jwt
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

JWT_BACKDATE_SECONDS, JWT_TTL_SECONDS = 60, 540  # allows for clock skew; ten minutes at most
RENEWAL_MARGIN_SECONDS = 300


class InstallationToken(NamedTuple):
    """A short-lived token for one repository."""

    value: str
    expires_at: float  # epoch seconds
    permissions: Mapping[str, str]  # such as {"contents": "write"}


_token_cache: dict[str, InstallationToken] = {}  # by key and repository


def authenticate(access: ConnectionConfig, *, force_refresh: bool = False) -> ConnectionConfig:
    """Return the config with an installation token, or unchanged if the connection uses its own token.

    The token is added to the credentials, so it is redacted like them. Raises ProviderError.
    """
    if not access.credentials.get("private_key"):
        return access
    cache_key = _get_cache_key(access)
    token = _token_cache.get(cache_key)
    if force_refresh or token is None or token.expires_at - time.time() < RENEWAL_MARGIN_SECONDS:
        token = _request_installation_token(access)
        _token_cache[cache_key] = token
    return _with_token(access, token.value)


def get_token_permissions(access: ConnectionConfig) -> Mapping[str, str]:
    """Return the cached token's permissions by GitHub's names, or an empty mapping."""
    token = _token_cache.get(_get_cache_key(access))
    return token.permissions if token else {}


def evict_token(access: ConnectionConfig) -> None:
    """Drop the cached token after GitHub rejects it, because the app's permissions may have changed."""
    _token_cache.pop(_get_cache_key(access), None)


@contextmanager
def evict_token_on_denial(access: ConnectionConfig) -> Iterator[None]:
    """Drop the cached token if the block raises AccessDeniedError."""
    try:
        yield
    except AccessDeniedError:
        evict_token(access)
        raise


def _request_installation_token(access: ConnectionConfig) -> InstallationToken:
    """Request an installation token that is scoped to the connection's repository only."""
    jwt_access = _with_token(access, _build_app_jwt(access))
    repository_path = get_repository_path(access)
    installation_response = API.read(jwt_access, f"{repository_path}/installation")
    _, _, repository_name = repository_path.rpartition("/")
    token_scope: dict[str, object] = {"repositories": [repository_name]}
    if redirect := detect_move(installation_response):  # the repository was renamed or transferred, so use its ID
        installation_response = API.read(jwt_access, f"/repositories/{redirect.repository_id}/installation")
        token_scope = {"repository_ids": [int(redirect.repository_id)]}
    if installation_response.status == 404:
        app_id = sanitise_text(access.settings.get("app_id"))
        full_name = repository_path.removeprefix("/repos/")
        raise AccessDeniedError(
            f"GitHub App {app_id} is not installed on {full_name}. Install the app, or check the app ID.",
            cause=ErrorCause(ErrorCategory.PERMISSION, installation_response.status),
        )
    if not installation_response.ok:
        raise build_read_error(jwt_access, installation_response, "The GitHub App installation")

    installation_id = dig(installation_response.json(), "id")
    path = f"/app/installations/{installation_id}/access_tokens"
    token_response = API.read(jwt_access, path, method="POST", body=token_scope)
    if not token_response.ok:
        raise build_read_error(jwt_access, token_response, "The GitHub App installation token")
    return _parse_installation_token(token_response.json())


def _parse_installation_token(payload: object) -> InstallationToken:
    expires_at = require_text(payload, "expires_at", expected="a token with an expiry time")
    permissions = dig(payload, "permissions")
    expiry = parse_timestamp(expires_at)
    if expiry is None:
        raise ProviderError("GitHub returned a token with an invalid expiry time.")
    token = require_text(payload, "token", expected="a token")
    return InstallationToken(token, expiry.timestamp(), permissions if isinstance(permissions, dict) else {})


def _build_app_jwt(access: ConnectionConfig) -> str:
    app_id = access.settings.get("app_id", "").strip()
    if not app_id:
        raise MisconfiguredError(
            "GitHub App authentication requires an app ID. Nothing was sent. Add the app ID to the connection."
        )
    key = load_rsa_key(require_credential(access, "private_key", "GitHub"))
    if key is None:
        raise MisconfiguredError("Invalid GitHub App private key. Nothing was sent. Paste the entire .pem file.")
    now = int(time.time())
    return sign_jwt(key, {"iat": now - JWT_BACKDATE_SECONDS, "exp": now + JWT_TTL_SECONDS, "iss": app_id})


def _with_token(access: ConnectionConfig, token: str) -> ConnectionConfig:
    return replace(access, credentials={**access.credentials, "token": token})


def _get_cache_key(access: ConnectionConfig) -> str:
    parts = (access.base_url, access.settings.get("app_id"), access.settings.get("repository"))
    return hashlib.sha256(repr((*parts, access.credentials.get("private_key"))).encode()).hexdigest()
