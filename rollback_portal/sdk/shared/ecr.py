"""Looks up images in private Amazon ECR registries with IAM credentials."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from rollback_portal.sdk.capabilities.images import ImageCheck, ImagePresence, Manifest
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.image_names import ImageReference
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.aws import AwsClient, get_error_code

ECR = AwsClient(
    "Amazon ECR", service="ecr", endpoint_prefix="api.ecr", target_prefix="AmazonEC2ContainerRegistry_V20150921"
)
REGISTRY_RE = re.compile(r"(?P<account>[0-9]{12})\.dkr\.ecr\.(?P<region>[a-z0-9-]{1,30})\.amazonaws\.com(?:\.cn)?")
NOT_FOUND_CODES = ("ImageNotFoundException", "RepositoryNotFoundException")


@dataclass(frozen=True)
class EcrClient:
    """A `RegistryClient` for the ECR registries of any account and region. It does not check an index's platforms."""

    access: ConnectionConfig

    def check_image(self, image: ImageReference, known_manifest: Manifest | None = None) -> ImageCheck:
        """Look up the image with `DescribeImages`. Raises ProviderError."""
        tags = fetch_tags(self.access, f"{image.registry}/{image.repository}", tag=image.tag, digest=image.digest)
        return ImageCheck(ImagePresence.MISSING if tags is None else ImagePresence.PRESENT)


class EcrImageChecks:
    """Implements `SupportsImageChecks` for a provider with AWS credentials."""

    def covers_registry(self, access: ConnectionConfig, registry: str) -> bool:
        """Return True for any private ECR registry."""
        return bool(REGISTRY_RE.fullmatch(registry))

    def open_registry(self, access: ConnectionConfig) -> EcrClient:
        """Return a client with the connection's IAM identity."""
        return EcrClient(access)


def fetch_tags(access: ConnectionConfig, repository: str, *, tag: str, digest: str) -> list[str] | None:
    """Return an image's current tags, or None if it was deleted or archived. Raises ProviderError.

    `repository` includes the registry. A digest takes precedence over the tag.
    """
    registry, _, name = repository.partition("/")
    match = REGISTRY_RE.fullmatch(registry)
    if not match:
        raise ProviderError("It is not stored in a private Amazon ECR repository.")
    access = replace(access, settings={**access.settings, "region": match["region"]})
    image_id = {"imageDigest": digest} if digest else {"imageTag": tag}
    body = {"registryId": match["account"], "repositoryName": name, "imageIds": [image_id]}
    response = ECR.read(access, "/", method="POST", **ECR.build_call("DescribeImages", body))
    if response.status == 400 and get_error_code(response) in NOT_FOUND_CODES:
        return None
    if not response.ok:
        raise ECR.build_read_error(access, response, "The image")
    image = dig(response.json(), "imageDetails", 0)
    if not isinstance(image, dict):
        raise ProviderError(f"{ECR.name} did not describe the image.")
    if image.get("imageStatus") == "ARCHIVED":
        return None
    return list(image.get("imageTags", []))
