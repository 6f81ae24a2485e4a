"""Container registry: checks images in any registry that implements the OCI distribution protocol."""

from __future__ import annotations

from urllib.parse import urlsplit

from rollback_portal.sdk.check_support import ReadOnlyProvider
from rollback_portal.sdk.contract import ConnectionConfig, Field, Finding, ProviderError
from rollback_portal.sdk.http_client import NotSentError, Route
from rollback_portal.sdk.image_names import DOCKER_HUB, REGISTRY_RE, normalise_registry
from rollback_portal.sdk.network import certificates
from rollback_portal.sdk.shared.oci.client import OciClient
from rollback_portal.sdk.shared.oci.session import DOCKER_HUB_URL, RegistryAccess


def validate_registry(registry: str) -> None:
    """Raise ValueError unless the text is the registry part of an image name."""
    if not REGISTRY_RE.fullmatch(registry.lower()):
        raise ValueError("Enter a host with an optional port, such as registry.example.com:5000.")


class OciRegistry(ReadOnlyProvider):
    """One registry and its pull credentials. It applies to every environment of the organisation."""

    slug = "oci_registry"
    name = "Container registry"
    settings = (
        Field("username", "Username", required=False),
        Field(
            "token_url",
            "Token service URL",
            required=False,
            kind="url",
            help="Only needed if the registry signs users in on another host. The connection check names it.",
        ),
        Field(
            "registry",
            "Registry in image names",
            required=False,
            help="Only needed if image names start with another host than the one in the URL, as with a mirror.",
            placeholder="registry.example.com:5000",
            validator=validate_registry,
        ),
    )
    credentials = (
        Field(
            "password",
            "Password or token",
            required=False,
            source="Create a read-only token or robot account in the registry, as you would for docker login.",
            scope="Pull access to the repositories of your services.",
        ),
        Field(
            "certificate",
            "CA certificate",
            required=False,
            kind="lines",
            help="Only needed if a private CA signed the registry's certificate.",
            source="Ask the operator of the registry for its CA certificate in PEM format.",
            validator=certificates.extract_ca_pem,
            is_destination=True,
        ),
    )
    roles = ("registry",)
    address_example = "https://ghcr.io"

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Test signing in to the registry. Read permissions are per repository, so they are not tested here."""
        try:
            self.open_registry(access).ping()
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]
        message = f"Connected. The portal uses this connection to check images from {_get_registry(access)}."
        return [Finding("ok", message, "sign-in")]

    def covers_registry(self, access: ConnectionConfig, registry: str) -> bool:
        """Return True only for the connection's own registry."""
        return registry == _get_registry(access)

    def open_registry(self, access: ConnectionConfig) -> OciClient:
        """Return a client for the connection's URL. Raises NotSentError for an invalid CA certificate."""
        certificate = str(access.credentials.get("certificate") or "")
        try:
            ca_pem = certificates.extract_ca_pem(certificate) if certificate else ""
        except certificates.InvalidCertificateError as error:
            raise NotSentError(f"{error} Nothing was sent.") from None
        is_docker_hub = _get_url_registry(access) == DOCKER_HUB  # its API is on a separate host
        registry_access = RegistryAccess(
            url=DOCKER_HUB_URL if is_docker_hub else access.base_url.removesuffix("/v2"),
            username=access.settings.get("username", ""),
            password=str(access.credentials.get("password") or ""),
            token_url=access.settings.get("token_url", ""),
            route=Route(ca_pem, runner=access.runner),
        )
        return OciClient(registry_access)


def _get_registry(access: ConnectionConfig) -> str:
    return normalise_registry(access.settings.get("registry", "")) or _get_url_registry(access)


def _get_url_registry(access: ConnectionConfig) -> str:
    return normalise_registry(urlsplit(access.base_url).netloc)
