"""OAuth 2.0 access tokens (RFC 6749), cached in-process until shortly before they expire."""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, ProviderError
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.runners import RunnerChannel

REFRESH_MARGIN_SECONDS = 300
SECRET_FIELDS = ("client_secret", "refresh_token")
_token_cache: dict[str, tuple[str, float]] = {}  # request hash -> (token, expiry as Unix time)


class AccessToken(NamedTuple):
    value: str
    expires_at: float  # Unix time


@dataclass(frozen=True)
class TokenRequest:
    """A request to a token endpoint. `advice` is shown if the server rejects the credentials.

    The form's secrets and `other_credentials`, such as a tenant in the URL, are redacted in logs and messages.
    """

    server_name: str
    url: str = field(repr=False)
    form: Mapping[str, str] = field(repr=False)
    advice: str
    other_credentials: Mapping[str, object] = field(default_factory=dict, repr=False)
    runner: RunnerChannel | None = None  # the connection's runner

    @property
    def cache_key(self) -> str:
        """A hash that includes the secrets, so a cached token is available only to a caller that has them."""
        key_material = json.dumps([self.url, dict(self.form)], sort_keys=True)
        return hashlib.sha256(key_material.encode()).hexdigest()


def get_access_token(request: TokenRequest) -> str:
    """Return a cached token, or fetch a new one.

    Raises AccessDeniedError if the server rejects the request permanently, and NotSentError for any other failure.
    """
    return get_cached_token(request.cache_key, lambda: _fetch_token(request))


def get_cached_token(cache_key: str, fetch: Callable[[], tuple[str, float]]) -> str:
    """Return the cached token, or call `fetch` if it expires soon. Raises AccessDeniedError or NotSentError."""
    token, expires_at = _token_cache.get(cache_key, ("", 0.0))
    if expires_at - time.time() >= REFRESH_MARGIN_SECONDS:
        return token
    try:
        new_token = AccessToken(*fetch())  # a plugin may return a plain tuple
    except AccessDeniedError, NotSentError:
        raise
    except ProviderError as error:  # the request that needed the token was never sent
        raise NotSentError(f"{error} Nothing was changed.", cause=error.cause) from None
    _token_cache[cache_key] = new_token
    return new_token.value


def discard_access_token(request: TokenRequest) -> None:
    """Remove a rejected token from the cache."""
    discard_cached_token(request.cache_key)


def discard_cached_token(cache_key: str) -> None:
    """Remove a token that `get_cached_token` returned."""
    _token_cache.pop(cache_key, None)


def _fetch_token(request: TokenRequest) -> AccessToken:
    """POST the form to the OAuth token endpoint. The form carries the credentials, so no auth header is sent."""
    client = ApiClient(request.server_name, request.url, auth_headers=lambda access: {})
    secrets = dict(request.other_credentials)
    secrets.update({name: request.form.get(name) for name in SECRET_FIELDS})
    # This placeholder connection only tells the client which secrets to redact and which runner to send through.
    access = ConnectionConfig(base_url="", settings={}, credentials=secrets, runner=request.runner)

    response = client.read(access, "", method="POST", form=request.form)  # the client's base URL is the token endpoint
    if response.status in (400, 401):
        error_body = response.json()
        raw_error = dig(error_body, "error_description") or dig(error_body, "error") or ""
        redacted_error = redact(str(raw_error), extract_secrets(secrets))
        error_text = sanitise_text(redacted_error)
        raise AccessDeniedError(
            f"{request.server_name} rejected the app's credentials ({response.status}): “{error_text}”. "
            f"{request.advice}",
            cause=ErrorCause(ErrorCategory.CREDENTIALS, response.status, error_text),
        )
    if not response.ok:
        raise client.build_read_error(access, response, "The app's access token")

    body = response.json()
    token = dig(body, "access_token")
    if not isinstance(token, str) or not token:
        raise ProviderError(f"{request.server_name} did not return an access token.")
    lifetime_seconds = _parse_lifetime(dig(body, "expires_in"))
    return AccessToken(token, time.time() + lifetime_seconds)


def _parse_lifetime(expires_in: object) -> float:
    """Return the lifetime in seconds. A token without one is not reused."""
    return float(expires_in) if isinstance(expires_in, int | float) else 0.0
