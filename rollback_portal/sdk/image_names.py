"""Parses container image names as Docker and containerd do."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import NamedTuple

DOCKER_HUB = "docker.io"
DOCKER_HUB_API_HOST = "registry-1.docker.io"
DOCKER_HUB_ALIASES = frozenset({"index.docker.io", DOCKER_HUB_API_HOST, "registry.hub.docker.com"})
MAX_IMAGE_NAME_LENGTH = 600  # a repository has at most 255 characters, a tag 128 and a digest 135
DIGEST_RE = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
TAG_RE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
REGISTRY_RE = re.compile(r"(?:[a-z0-9][a-z0-9.-]{0,252}|\[[0-9a-f:]{2,39}\])(?::[0-9]{1,5})?")
PATH_COMPONENT_RE = re.compile(r"[a-z0-9](?:[a-z0-9._-]{0,253}[a-z0-9])?")


class ImageParts(NamedTuple):
    """The parts of an image name as written. `repository` includes the registry, and the others may be empty."""

    repository: str
    tag: str
    digest: str


@dataclass(frozen=True)
class ImageReference:
    """A valid image name with its defaults applied. It has a tag, a digest or both; `name` is how it was written."""

    name: str
    registry: str
    repository: str
    tag: str
    digest: str

    @property
    def manifest_reference(self) -> str:
        """What a pull requests. A digest takes precedence over a tag."""
        return self.digest or self.tag

    @property
    def canonical_name(self) -> str:
        """A name that is equal for all spellings of the same pull."""
        separator = "@" if self.digest else ":"
        return f"{self.registry}/{self.repository}{separator}{self.manifest_reference}"


def split_image(name: str) -> ImageParts:
    """Split `repository[:tag][@digest]` without validating it."""
    tagged_name, _, digest = name.partition("@")
    repository, separator, tag = tagged_name.rpartition(":")
    if not separator or "/" in tag:  # no tag: any colon belongs to the registry's port
        return ImageParts(tagged_name, "", digest)
    return ImageParts(repository, tag, digest)


def parse_image(name: str) -> ImageReference:
    """Parse an image name. Its parts are safe in a URL. Raises ValueError if it is invalid."""
    if len(name) > MAX_IMAGE_NAME_LENGTH or DIGEST_RE.fullmatch(name):  # a bare digest is a local image ID
        raise ValueError("The image name is invalid.")
    parts = split_image(name)
    components = parts.repository.split("/")
    registry = DOCKER_HUB
    if len(components) > 1 and _is_registry(components[0]):
        host, *components = components
        registry = normalise_registry(host)
    if registry == DOCKER_HUB and len(components) == 1:
        components.insert(0, "library")  # Docker Hub's namespace for official images

    has_valid_path = all(PATH_COMPONENT_RE.fullmatch(component) for component in components)
    has_valid_repository = REGISTRY_RE.fullmatch(registry) and has_valid_path
    if not has_valid_repository or not _has_valid_tag_and_digest(name, parts):
        raise ValueError("The image name is invalid.")
    default_tag = "" if parts.digest else "latest"
    return ImageReference(name, registry, "/".join(components), parts.tag or default_tag, parts.digest)


def _has_valid_tag_and_digest(name: str, parts: ImageParts) -> bool:
    """Return True if the tag and the digest are each either omitted or well formed."""
    has_dangling_separator = name.endswith((":", "@")) or ":@" in name
    if has_dangling_separator:
        return False
    if parts.tag and not TAG_RE.fullmatch(parts.tag):
        return False
    return not parts.digest or bool(DIGEST_RE.fullmatch(parts.digest))


def normalise_registry(host: str) -> str:
    """Return `host[:port]` in lower case and without the HTTPS port, with one name for Docker Hub."""
    host = host.lower().removesuffix(":443")
    return DOCKER_HUB if host in DOCKER_HUB_ALIASES else host


def _is_registry(component: str) -> bool:
    return "." in component or ":" in component or component == "localhost"
