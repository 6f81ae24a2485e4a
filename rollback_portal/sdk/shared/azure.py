"""Microsoft Entra ID access tokens for an app registration, using a client secret or federated credentials.

Source: Microsoft's “Microsoft identity platform and the OAuth 2.0 client credentials flow”.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from rollback_portal.sdk.account_identity.account import Account
from rollback_portal.sdk.api_client import AccessDeniedError, quote_path_segment
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause, Field
from rollback_portal.sdk.shared import oauth_tokens
from rollback_portal.sdk.shared.portal_identity import read_identity_token

AKS_SCOPE = "6dae42f8-4368-4678-94ff-3960e28e3630/.default"  # the AKS server application, the same in every tenant
#: AZURE_FEDERATED_TOKEN_FILE [providers]: The portal's OIDC token for Microsoft Entra ID.
IDENTITY_FILE_VARIABLE = "AZURE_FEDERATED_TOKEN_FILE"
JWT_BEARER_ASSERTION = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
INVALID_CREDENTIALS = ErrorCause(ErrorCategory.CREDENTIALS)


@dataclass(frozen=True)
class Cloud:
    """The official endpoints of one Azure cloud."""

    authority_url: str
    management_url: str
    portal_url: str


CLOUDS = {
    "public": Cloud("https://login.microsoftonline.com", "https://management.azure.com", "https://portal.azure.com"),
    "us_government": Cloud(
        "https://login.microsoftonline.us", "https://management.usgovcloudapi.net", "https://portal.azure.us"
    ),
    "china": Cloud("https://login.chinacloudapi.cn", "https://management.chinacloudapi.cn", "https://portal.azure.cn"),
}


def declare_settings(*, required: bool = True) -> tuple[Field, ...]:
    """Return the settings that identify the app registration. Pass `required=False` if Azure is one of many options."""
    overview = "On the app registration's Overview page in Microsoft Entra ID."
    return (
        Field("azure_tenant_id", "Azure tenant ID", required=required, help=overview, is_destination=True),
        Field("azure_client_id", "Azure client ID", required=required, help=overview),
        Field(
            "azure_cloud",
            "Azure cloud",
            required=False,
            help="Defaults to the public cloud.",
            kind="choice",
            choices=tuple(CLOUDS),
            is_destination=True,
        ),
    )


def declare_credentials(permissions: str) -> tuple[Field, ...]:
    """Return the credential fields. `permissions` describes the role that the app registration needs."""
    return (
        Field(
            "azure_client_secret",
            "Azure client secret",
            required=False,
            help="Leave empty to use federated credentials, if the portal's operator has enabled them for you.",
            source="Microsoft Entra ID → App registrations → Certificates & secrets. Copy the value, not the ID.",
            scope=permissions,
        ),
    )


def get_cloud(access: ConnectionConfig) -> Cloud:
    """Return the endpoints of the connection's cloud."""
    return CLOUDS.get(access.settings.get("azure_cloud", ""), CLOUDS["public"])


def list_ambient_credentials(access: ConnectionConfig) -> tuple[Account, ...]:
    """Return the Azure app that the connection signs in as without a secret, to detect sharing it with production."""
    if _get_client_secret(access):
        return ()
    client_id = access.settings.get("azure_client_id", "").strip().lower().replace("-", "")
    is_guid = re.fullmatch(r"[0-9a-f]{32}", client_id)
    if not is_guid:
        client_id = ""  # an account without an ID matches every app, which is the safe assumption
    return (Account.from_names("Azure federated credential", client_id=client_id),)


def _get_client_secret(access: ConnectionConfig) -> str:
    return str(access.credentials.get("azure_client_secret") or "").strip()


def get_access_token(access: ConnectionConfig, scope: str, *, authority_url: str = "") -> str:
    """Return a cached or new bearer token. Raises AccessDeniedError or NotSentError.

    `authority_url` replaces the cloud's token server for a client secret, but never for federated credentials.
    """
    return oauth_tokens.get_access_token(_build_token_request(access, scope, authority_url))


def discard_access_token(access: ConnectionConfig, scope: str, *, authority_url: str = "") -> None:
    """Remove a rejected token from the cache."""
    oauth_tokens.discard_access_token(_build_token_request(access, scope, authority_url))


def _build_token_request(access: ConnectionConfig, scope: str, authority_url: str) -> oauth_tokens.TokenRequest:
    """Build an OAuth token request with the client secret or, without one, with the portal's federated identity.

    `authority_url` overrides Microsoft's sign-in server, but only for a client secret.
    """
    tenant_id = access.settings.get("azure_tenant_id", "").strip()
    client_id = access.settings.get("azure_client_id", "").strip()
    if not tenant_id or not client_id:
        raise AccessDeniedError("The connection needs an Azure tenant ID and client ID.", cause=INVALID_CREDENTIALS)
    tenant_segment = quote_path_segment(tenant_id, "an Azure tenant ID", max_length=253)
    path = f"/{tenant_segment}/oauth2/v2.0/token"
    form = {"grant_type": "client_credentials", "client_id": client_id, "scope": scope}
    official_url = get_cloud(access).authority_url

    if secret := _get_client_secret(access):
        server_url = authority_url or official_url
        return oauth_tokens.TokenRequest(
            "Microsoft Entra ID",
            server_url.rstrip("/") + path,
            {**form, "client_secret": secret},
            "Check the tenant ID, client ID and client secret. Client secrets expire.",
            runner=access.runner,
        )

    assertion = read_identity_token(access, IDENTITY_FILE_VARIABLE)
    # The resulting access token must not be sent to a custom URL or through a runner. Only a token for Azure Kubernetes
    # Service (AKS) may be, because it is meant for the user's own cluster.
    if scope != AKS_SCOPE and not _uses_official_endpoint(access):
        raise AccessDeniedError(
            "Federated credentials cannot be used with a custom base URL or a runner. Enter a client secret.",
            cause=INVALID_CREDENTIALS,
        )
    return oauth_tokens.TokenRequest(
        "Microsoft Entra ID",
        official_url + path,
        {**form, "client_assertion_type": JWT_BEARER_ASSERTION, "client_assertion": assertion},
        "Check the tenant ID and client ID, and that a federated credential matches the portal's issuer and subject.",
        other_credentials={"client_assertion": assertion},
        runner=None,  # the assertion proves the portal's own identity, so it goes straight to Microsoft, even for AKS
    )


def _uses_official_endpoint(access: ConnectionConfig) -> bool:
    return access.runner is None and access.base_url.rstrip("/") in ("", get_cloud(access).management_url)
