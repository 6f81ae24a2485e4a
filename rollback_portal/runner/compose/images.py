"""Container images and their names."""

from __future__ import annotations

import re
from dataclasses import dataclass

VERSION_TAG_PATTERN = re.compile(r".*[0-9][.-][0-9].*|(.*[^0-9a-z])?(v?[0-9]+|[0-9a-f]{7,})")


@dataclass(frozen=True)
class ImageName:
    """A parsed image name. The repository is in Docker's short form, and is empty for an image ID."""

    repository: str
    tag: str
    digest: str

    @classmethod
    def parse(cls, text: str) -> ImageName:
        """Parse `repository[:tag][@digest]` or an image ID."""
        if text.startswith("sha256:"):
            return cls(repository="", tag="", digest=text)
        name, _, digest = text.partition("@")
        repository, separator, tag = name.rpartition(":")
        if not separator or "/" in tag:  # no tag: any colon belongs to the registry's port
            repository = name
            tag = "" if digest else "latest"
        # Drop Docker Hub's implicit prefixes: "docker.io/library/nginx" is "nginx".
        if match := re.fullmatch(r"(?:(?:index\.)?docker\.io/)?(?:library/)?(?P<short_name>.+)", repository):
            repository = match["short_name"]
        return cls(repository, tag, digest)

    @property
    def key(self) -> str:
        """The normalised name by which Docker identifies the image. A digest takes precedence over a tag."""
        if not self.repository:  # a bare image ID
            return self.digest
        return f"{self.repository}@{self.digest}" if self.digest else f"{self.repository}:{self.tag}"

    @property
    def has_version_tag(self) -> bool:
        """Whether the tag looks like a version, build number or commit, unlike `latest` or `main`."""
        return bool(VERSION_TAG_PATTERN.fullmatch(self.tag))


@dataclass(frozen=True)
class Image:
    """An image of a release. `name` is the name it was deployed under, and `digest` a name that can be pulled.

    `content_hash` covers the layers and settings. With the containerd store, `id` changes with every rebuild.
    """

    id: str
    name: str
    digest: str = ""
    version: str = ""
    commit: str = ""
    created_at: str = ""
    content_hash: str = ""

    @property
    def may_be_pushed(self) -> bool:
        """Whether this image may also exist in a registry.

        A digest does not prove it, as Docker's containerd store gives local builds one too. The repository must also
        have a namespace or host: `team/app` can be pushed, but `app` cannot.
        """
        repository = ImageName.parse(self.digest).repository  # `digest` is "repository@sha256:…", or empty
        return "/" in repository

    @property
    def label(self) -> str:
        """The name for users, which tells two images with the same tag apart."""
        return f"{self.name} ({shorten_id(self.id)})"


def is_series_of(tag: str, version: str) -> bool:
    """Return whether a tag such as `4` or `4.1` follows a series of releases that includes a version such as 4.1.2."""
    # Requiring three parts keeps build 24 apart from the "24.04" that it inherits from its base image.
    match = re.fullmatch(r"v?((\d+)\.\d+)\.\d+", version)
    return match is not None and tag.removeprefix("v") in match.groups()


def shorten_id(image_id: str) -> str:
    """Return an image ID as `docker images` prints it."""
    return image_id.removeprefix("sha256:")[:12]
