"""allauth adapters: HTTP requests to the SSO provider, and encryption of MFA secrets.

All requests use the shared HTTP client, so OUTBOUND_ALLOW also applies to the SSO provider: no private addresses, no
redirects, at most ten seconds and 256 KB.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any, cast
from urllib.parse import urlencode

from allauth.mfa.adapter import DefaultMFAAdapter
from allauth.mfa.models import Authenticator
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from django.contrib.auth.base_user import AbstractBaseUser

from apps.accounts.models import User
from apps.people.sign_in import SocialAccountAdapter, get_portal_host, get_sso_config
from apps.providers.encryption import decrypt, encrypt
from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ProviderError

LIMITS = http_client.Limits(total_seconds=10, max_bytes=262_144)
# Part of every stored MFA secret's encryption. Changing it makes them undecryptable.
MFA_ENCRYPTION_CONTEXT = "second factor"


class RequestsResponse:
    """The subset of the `requests.Response` interface that allauth uses."""

    def __init__(self, response: http_client.Response) -> None:
        self.status_code = response.status
        self.headers = response.headers
        self.content = response.body
        self.json = response.json
        self._name = response.name

    @property
    def text(self) -> str:
        return self.content.decode("utf-8", "replace")

    def raise_for_status(self) -> None:
        """Raise OAuth2Error unless the status is 2xx."""
        if not 200 <= self.status_code < 300:
            raise OAuth2Error(f"{self._name} returned HTTP {self.status_code}.")


class RequestsSession:
    """A stateless replacement for the `requests.Session` that allauth expects."""

    def __enter__(self) -> RequestsSession:
        return self

    def __exit__(self, *exc_info: object) -> None:
        """There is nothing to close."""

    def get(self, url: str, headers: Mapping[str, str] | None = None) -> RequestsResponse:
        """Send a GET request. Raises OAuth2Error if no response arrives."""
        return self._send("GET", url, dict(headers or {}))

    def request(
        self,
        method: str,
        url: str,
        params: Mapping[str, str] | None = None,
        data: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        auth: Any = None,
    ) -> RequestsResponse:
        """Send a form-encoded request, with HTTP Basic client authentication if `auth` is given."""
        request_headers = {"Content-Type": "application/x-www-form-urlencoded", **(headers or {})}
        if auth is not None:
            client_credentials = f"{auth.username}:{auth.password}".encode()
            request_headers["Authorization"] = "Basic " + base64.b64encode(client_credentials).decode()
        full_url = f"{url}?{urlencode(params)}" if params else url
        body = urlencode(data or {}).encode()
        return self._send(method, full_url, request_headers, body)

    def _send(self, method: str, url: str, headers: dict[str, str], body: bytes = b"") -> RequestsResponse:
        secrets = (get_sso_config().client_secret,)
        request = http_client.Request(
            name="The identity provider",
            method=method,
            url=url,
            headers=headers,
            body=body,
            secrets=secrets,  # redacted from error messages
            display_path="sign-in",
        )
        try:
            return RequestsResponse(http_client.send(request, LIMITS))
        except ProviderError as error:
            raise OAuth2Error(str(error)) from error


class SingleSignOnAdapter(SocialAccountAdapter):
    """The portal's SSO adapter, using the shared HTTP client."""

    def get_requests_session(self) -> RequestsSession:
        return RequestsSession()


class SecondFactorAdapter(DefaultMFAAdapter):
    """MFA adapter that encrypts authenticator secrets and customises error messages."""

    error_messages = {
        **DefaultMFAAdapter.error_messages,
        "incorrect_code": "Incorrect or expired code. Wait for a new code and try again.",
    }

    def encrypt(self, text: str) -> str:
        """Encrypt with the newest key in ENCRYPTION_KEYS."""
        return encrypt(text, MFA_ENCRYPTION_CONTEXT)

    def decrypt(self, encrypted_text: str) -> str:
        return str(decrypt(encrypted_text, MFA_ENCRYPTION_CONTEXT))

    def generate_authenticator_name(self, user: AbstractBaseUser, type: Authenticator.Type) -> str:
        """Return the default name of a new passkey."""
        number = Authenticator.objects.filter(user=user, type=type).count() + 1
        return "Passkey" if number == 1 else f"Passkey {number}"

    def get_totp_label(self, user: AbstractBaseUser) -> str:
        return cast(User, user).sign_in_email

    def get_public_key_credential_user_entity(self, user: AbstractBaseUser) -> dict[str, Any]:
        return {**super().get_public_key_credential_user_entity(user), "name": cast(User, user).sign_in_email}

    def get_public_key_credential_rp_entity(self) -> dict[str, str]:
        """Bind passkeys to the host of BASE_URL, because the request's Host header is not trusted."""
        return {"id": get_portal_host(), "name": "Rollback Portal"}
