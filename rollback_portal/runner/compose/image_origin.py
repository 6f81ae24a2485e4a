"""Finds out what an image's digests stand for, which `docker image inspect` does not say."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any

from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError
from rollback_portal.runner.compose.images import Image, ImageName
from rollback_portal.runner.compose.project import Project, ProjectConfig


class ImageOrigins:
    """Asks the Engine's socket at most once, and only about an image whose digests are ambiguous."""

    def __init__(self, project: Project) -> None:
        self.project = project

    @cached_property
    def _summaries(self) -> dict[str, Mapping[str, Any]]:
        """The Engine's entry for each image ID. Empty without a Unix socket. Raises EngineApiError."""
        engine = EngineApi.discover(self.project)
        return {summary["Id"]: summary for summary in engine.list_images_with_manifests()} if engine else {}

    def prefer_pulled_digest(self, image: Image) -> Image:
        """Put first the digest by which Podman pulled the image. For several platforms, that is the index's.

        Pipelines know that one, and portals before 0.11.0 read only the first.
        """
        if len(image.digests) < 2 or ImageName.parse(image.name).digest:
            return image
        with suppress(EngineApiError):  # all digests are reported anyway
            repository, _, _ = image.digest.partition("@")
            digest = f"{repository}@{self._summaries.get(image.id, {}).get('Digest')}"
            if digest in image.digests:
                return replace(image, digest=digest, known_digests=tuple(dict.fromkeys((digest, *image.digests))))
        return image

    def is_local_only(self, image: Image, config: ProjectConfig, local_images: Mapping[str, str]) -> bool:
        """Return whether an image with a digest is known to be in no registry. Raises EngineApiError.

        The containerd store and Podman give every image a digest. Without a namespace or host in its name, an image is
        either local or one of Docker Hub's official images.
        """
        if image.may_be_pushed:
            return False
        is_in_containerd_store = image.id in local_images and any(name.endswith(image.id) for name in image.digests)
        if is_in_containerd_store and (manifests := self._summaries.get(image.id, {}).get("Manifests")):
            # A pull leaves out the other platforms of an official image. A build or an import leaves out nothing.
            return all(manifest["Available"] for manifest in manifests)
        return ImageName.parse(image.name).repository in _list_built_repositories(config)


def _list_built_repositories(config: ProjectConfig) -> set[str]:
    """Return the repositories that Compose builds. They include the generated names, which a hold hides."""
    services = [service for service, definition in config.services.items() if "build" in definition]
    names = [name for service in services for name in (config.get_image(service), f"{config.name}-{service}")]
    return {ImageName.parse(name).repository for name in names}
