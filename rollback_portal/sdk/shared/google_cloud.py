"""Google Cloud access tokens, from a service account key or by workload identity federation.

google-auth builds the token requests, and the portal's HTTP client sends them. A pasted file is untrusted: only its
identifiers and its key are read, never its URLs or its `credential_source`. Application Default Credentials are never
used.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC
from types import SimpleNamespace
from typing import Any
from urllib.parse import parse_qs

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, Field, ProviderError
from rollback_portal.sdk.http_client import InvalidResponseError, Response
from rollback_portal.sdk.jwt_signing import load_rsa_key
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared import oauth_tokens
from rollback_portal.sdk.shared.oauth_tokens import AccessToken
from rollback_portal.sdk.shared.portal_identity import read_identity_token

CREDENTIAL = "google_credentials"
#: GOOGLE_FEDERATED_TOKEN_FILE [providers]: The portal's OIDC token for Google Cloud.
IDENTITY_FILE_VARIABLE = "GOOGLE_FEDERATED_TOKEN_FILE"
OAUTH_URL = "https://oauth2.googleapis.com"
STS_URL = "https://sts.googleapis.com"
IAM_CREDENTIALS_URL = "https://iamcredentials.googleapis.com"
# GKE needs the email scope to match RBAC subjects by email address.
SCOPES = ("https://www.googleapis.com/auth/cloud-platform", "https://www.googleapis.com/auth/userinfo.email")
JWT_TYPE = "urn:ietf:params:oauth:token-type:jwt"
INVALID_CREDENTIALS = ErrorCause(ErrorCategory.CREDENTIALS)
_EMAIL_RE = re.compile(r"[a-z0-9-]{1,100}@[a-z0-9.-]{1,150}\.gserviceaccount\.com")
_AUDIENCE_RE = re.compile(
    r"//iam\.googleapis\.com/projects/[0-9]{1,30}/locations/global/"
    r"workloadIdentityPools/[a-z0-9-]{1,64}/providers/[a-z0-9-]{1,64}"
)
_TOKEN_API = ApiClient("Google Cloud", "", lambda access: {})


@dataclass(frozen=True)
class GoogleIdentity:
    """A service account and its key, or a workload identity provider (`audience`) and an account to impersonate."""

    email: str = ""
    private_key: str = field(default="", repr=False)
    key_id: str = ""
    audience: str = ""

    @property
    def is_federated(self) -> bool:
        """Whether it signs in with the portal's own identity instead of a key."""
        return bool(self.audience)


def parse_credentials(text: str) -> GoogleIdentity:
    """Parse a key file or a credential configuration file. Raises ValueError, which never quotes the file."""
    try:
        document = json.loads(text.lstrip("\ufeff"))
    except ValueError, RecursionError:
        raise ValueError("The Google Cloud credentials are not valid JSON. Paste the whole file.") from None
    if dig(document, "universe_domain") not in (None, "googleapis.com"):
        raise ValueError("Only credentials for googleapis.com are supported.")
    credential_type = dig(document, "type")
    if credential_type == "service_account":
        return _parse_service_account_key(document)
    if credential_type == "external_account":
        return _parse_federation_config(document)
    raise ValueError("Paste a service account key, or a credential configuration for workload identity federation.")


def _parse_service_account_key(document: object) -> GoogleIdentity:
    email = _get_text(document, "client_email")
    private_key = _get_text(document, "private_key")
    if not _EMAIL_RE.fullmatch(email) or not private_key:
        raise ValueError("The service account key needs a client_email and a private_key. Paste the whole file.")
    return GoogleIdentity(email, private_key, _get_text(document, "private_key_id"))


def _parse_federation_config(document: object) -> GoogleIdentity:
    audience = _get_text(document, "audience")
    if not _AUDIENCE_RE.fullmatch(audience):
        raise ValueError("The credential configuration's audience must name a workload identity pool provider.")
    # The URL is optional, and ends with "/EMAIL:generateAccessToken".
    impersonation_url = _get_text(document, "service_account_impersonation_url")
    _, _, last_segment = impersonation_url.rpartition("/")
    email = last_segment.removesuffix(":generateAccessToken")
    if impersonation_url and not _EMAIL_RE.fullmatch(email):
        raise ValueError("The credential configuration's impersonation URL does not name a service account.")
    return GoogleIdentity(email, audience=audience)


def validate_credentials(text: str) -> None:
    """Raise ValueError unless the file is usable. Unlike `parse_credentials`, this loads the key, which is slow."""
    private_key = parse_credentials(text).private_key
    if private_key and not load_rsa_key(private_key):
        raise ValueError("The private_key in the service account key is damaged. Paste the file again.")


def declare_credentials(permissions: str) -> tuple[Field, ...]:
    """Return the credential fields. `permissions` describes the roles that the identity needs."""
    return (
        Field(
            CREDENTIAL,
            "Google Cloud credentials",
            kind="lines",
            help="A service account key (JSON), or a credential configuration for workload identity federation if the "
            "portal's operator has enabled it for you.",
            source="IAM & Admin → Service accounts → Keys, or Workload Identity Federation → Download config.",
            scope=permissions,
            validator=validate_credentials,
        ),
    )


def list_ambient_credentials(access: ConnectionConfig) -> tuple[Account, ...]:
    """Return the Google account that the connection uses through the portal's own identity, without a stored key.

    That is the impersonated service account, or else the workload identity pool. Empty unless it uses federation.
    """
    try:
        identity = _get_identity(access)
    except AccessDeniedError:  # invalid credentials cannot act as anyone
        return ()
    if not identity.is_federated:
        return ()
    pool, _, _provider = identity.audience.partition("/providers/")
    return (Account.from_names("Google Cloud workload identity", principal=identity.email or pool),)


def get_access_token(access: ConnectionConfig) -> str:
    """Return a cached or new token for a Google API. Raises AccessDeniedError or NotSentError.

    With a service account key, the token is requested from `access.base_url` if that is set, and otherwise from Google.
    """
    identity = _get_identity(access)
    has_custom_route = access.base_url or access.runner  # either could expose the portal's token to a user's server
    if identity.is_federated and has_custom_route:
        raise AccessDeniedError(
            "Workload identity federation cannot be used with a custom base URL or a runner. Use a service account "
            "key.",
            cause=INVALID_CREDENTIALS,
        )
    uses_google_endpoint = not access.base_url  # then bypass the runner, whose allowlist need not include Google
    token_access = replace(access, runner=None) if uses_google_endpoint else access
    subject_token = read_identity_token(access, IDENTITY_FILE_VARIABLE) if identity.is_federated else ""
    return oauth_tokens.get_cached_token(
        _get_cache_key(access), lambda: _fetch_token(token_access, identity, subject_token)
    )


def get_cluster_token(access: ConnectionConfig) -> str:
    """Return a service account's token for a GKE cluster.

    The token goes to a user-supplied cluster URL, so it must never be the portal's own federated token.
    """
    service_account_email = _get_identity(access).email
    if not service_account_email:
        raise AccessDeniedError(
            "For GKE, the credential configuration must impersonate a service account.", cause=INVALID_CREDENTIALS
        )
    # The connection's URL and runner lead to the cluster, but the token must come directly from Google.
    return get_access_token(replace(access, base_url="", runner=None))


def discard_access_token(access: ConnectionConfig) -> None:
    """Remove a rejected token from the cache."""
    oauth_tokens.discard_cached_token(_get_cache_key(access))


def _get_identity(access: ConnectionConfig) -> GoogleIdentity:
    try:
        return parse_credentials(str(access.credentials.get(CREDENTIAL) or ""))
    except ValueError as error:
        raise AccessDeniedError(str(error), cause=INVALID_CREDENTIALS) from None


def _get_cache_key(access: ConnectionConfig) -> str:
    parts = [CREDENTIAL, access.external_id, access.base_url, access.credentials.get(CREDENTIAL)]
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()


def _get_text(document: object, key: str) -> str:
    value = dig(document, key)
    return value.strip() if isinstance(value, str) else ""


def _fetch_token(access: ConnectionConfig, identity: GoogleIdentity, subject_token: str) -> AccessToken:
    from google.auth.exceptions import GoogleAuthError

    try:
        credentials = _build_credentials(access, identity, subject_token)
    except ValueError, TypeError:
        raise AccessDeniedError("The service account key is damaged.", cause=INVALID_CREDENTIALS) from None
    try:
        credentials.refresh(_TokenTransport(access, identity))
    except GoogleAuthError, KeyError, TypeError, ValueError, AttributeError, OverflowError:
        # Discard the original error, whose text may quote a token.
        raise InvalidResponseError("Google Cloud returned a token response in an unexpected format.") from None
    if not isinstance(credentials.token, str) or not credentials.token:
        raise InvalidResponseError("Google Cloud did not return an access token.")
    expires_at = 0.0  # a token without an expiry is not reused
    if credentials.expiry:
        expires_at = credentials.expiry.replace(tzinfo=UTC).timestamp()
    return AccessToken(credentials.token, expires_at)


def _build_credentials(access: ConnectionConfig, identity: GoogleIdentity, subject_token: str) -> Any:
    """Return google-auth credentials for a service account key, or for federation with `subject_token`."""
    from google.auth import identity_pool
    from google.oauth2 import service_account

    token_url = _get_token_url(access, identity)
    if not identity.is_federated:
        key = {
            "client_email": identity.email,
            "private_key": identity.private_key,
            "private_key_id": identity.key_id,
            "token_uri": token_url,
        }
        return service_account.Credentials.from_service_account_info(key, scopes=SCOPES)
    return identity_pool.Credentials(
        audience=identity.audience,
        subject_token_type=JWT_TYPE,
        token_url=token_url,
        subject_token_supplier=SimpleNamespace(get_subject_token=lambda context, request: subject_token),
        service_account_impersonation_url=_get_impersonation_url(identity),
        scopes=SCOPES,
    )


def _get_token_url(access: ConnectionConfig, identity: GoogleIdentity) -> str:
    if identity.is_federated:
        return f"{STS_URL}/v1/token"
    base_url = access.base_url.rstrip("/") or OAUTH_URL
    return f"{base_url}/token"


def _get_impersonation_url(identity: GoogleIdentity) -> str | None:
    """Return the URL that exchanges a federated token for a service account's, if the identity impersonates one."""
    if not identity.is_federated or not identity.email:
        return None
    return f"{IAM_CREDENTIALS_URL}/v1/projects/-/serviceAccounts/{identity.email}:generateAccessToken"


@dataclass(frozen=True)
class _TokenTransport:
    """A google-auth transport. It raises for every error response, so that the library never retries."""

    access: ConnectionConfig = field(repr=False)
    identity: GoogleIdentity

    def __call__(
        self,
        url: str,
        method: str = "GET",
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        **options: object,
    ) -> SimpleNamespace:
        """Send one of google-auth's token requests with the portal's client. Raises ProviderError on any failure."""
        allowed_urls = (_get_token_url(self.access, self.identity), _get_impersonation_url(self.identity))
        if method != "POST" or url not in allowed_urls:
            raise ProviderError("google-auth requested an unexpected URL.")

        headers = headers or {}
        auth_headers = {name: value for name, value in headers.items() if name.lower() == "authorization"}
        is_impersonating = bool(auth_headers)  # no other token request has an Authorization header
        if is_impersonating:
            access = self._build_access(url, secrets={"headers": list(auth_headers.values())})
            response = _TOKEN_API.read(access, "", method="POST", headers=auth_headers, body=json.loads(body))
        else:
            form = {name: values[0] for name, values in parse_qs(body.decode()).items()}
            access = self._build_access(
                url, secrets={"form": [form.get("assertion", ""), form.get("subject_token", "")]}
            )
            response = _TOKEN_API.read(access, "", method="POST", headers={}, form=form)
        self._raise_for_status(access, response, is_impersonating=is_impersonating)
        return SimpleNamespace(status=response.status, headers=response.headers, data=response.body)

    def _build_access(self, url: str, secrets: dict[str, list[str]]) -> ConnectionConfig:
        """Return the config for a request to `url`. The secrets are its credentials, so that logs redact them."""
        return ConnectionConfig(base_url=url, settings={}, credentials=secrets, runner=self.access.runner)

    def _raise_for_status(self, access: ConnectionConfig, response: Response, *, is_impersonating: bool) -> None:
        if response.status in (400, 401, 403):
            error_text = _extract_token_error(access, response)
            raise AccessDeniedError(
                f"Google Cloud rejected the credentials ({response.status}): “{error_text}”. "
                f"{self._get_advice(is_impersonating=is_impersonating)}",
                cause=ErrorCause(ErrorCategory.CREDENTIALS, response.status, error_text),
            )
        if not response.ok:
            raise _TOKEN_API.build_read_error(access, response, "The access token")

    def _get_advice(self, *, is_impersonating: bool) -> str:
        if is_impersonating:
            return "Grant the portal's principal roles/iam.workloadIdentityUser on the service account."
        if self.identity.is_federated:
            return "Check that the workload identity provider accepts the portal's issuer, audience and subject."
        return "Check that the key has not expired or been deleted, and that the service account is enabled."


def _extract_token_error(access: ConnectionConfig, response: Response) -> str:
    """Return a token endpoint's redacted error text, preferring the OAuth `error_description` to the error code."""
    error_text = _TOKEN_API.extract_error_text(access, response)
    if not error_text:
        return ""
    description = dig(response.json(), "error_description")
    if not description:
        return error_text
    secrets = extract_secrets(access.credentials)
    return sanitise_text(redact(str(description), secrets))
