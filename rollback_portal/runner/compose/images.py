"""Container images and their names."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

VERSION_TAG_PATTERN = re.compile(r".*[0-9][.-][0-9].*|(.*[^0-9a-z])?(v?[0-9]+|[0-9a-f]{7,})")
MAX_IDENTIFIERS = 10  # IDs of one image, and as many digests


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
    """An image of a release, with the IDs and digests by which it is known. `name` is the name it was deployed under.

    One image can have several of each. Its ID depends on the image store, and with the containerd store it changes
    with every rebuild. Podman lists two digests for a multi-platform image.
    """

    id: str  # the one to use on this server; see `image_identity.locate_images`
    name: str
    digest: str = ""  # the first one recorded, as "repository@sha256:…"
    version: str = ""
    commit: str = ""
    created_at: str = ""
    content_hash: str = ""  # covers the layers and settings
    architecture: str = ""
    known_ids: tuple[str, ...] = ()  # the first and the latest; may be empty if `id` is the only one
    known_digests: tuple[str, ...] = ()  # likewise for `digest`
    is_local_only: bool | None = None  # no registry has it, although it has a digest; None if not examined

    @property
    def ids(self) -> tuple[str, ...]:
        return self.known_ids or (self.id,)

    @property
    def digests(self) -> tuple[str, ...]:
        return self.known_digests or ((self.digest,) if self.digest else ())

    @property
    def pullable_digests(self) -> list[str]:
        """The digests that a registry may have. The current ID's comes first, as a registry may drop replaced ones."""
        return [] if self.is_local_only else sorted(self.digests, key=lambda digest: not digest.endswith(self.id))

    @property
    def hashes(self) -> list[str]:
        """Every digest and ID as "sha256:…". The first never changes, so it identifies the image to the portal."""
        return list(dict.fromkeys([*(ImageName.parse(digest).digest for digest in self.digests), *self.ids]))

    def is_same_as(self, other: Image) -> bool:
        """Return whether an ID, the content or a digest shows that both are one image."""
        if other.id in self.ids or (self.content_hash and self.content_hash == other.content_hash):
            return True
        # The platforms of a multi-platform image share the digest of its index.
        is_other_platform = self.architecture and other.architecture and self.architecture != other.architecture
        return not is_other_platform and not set(self.digests).isdisjoint(other.digests)

    def with_id(self, image_id: str) -> Image:
        """Return this image, known by `image_id` as its latest ID. One that is seen at every poll is never dropped."""
        known_ids = _extend(self.ids, dict.fromkeys((self.id, image_id)))
        return self if known_ids == self.ids else replace(self, known_ids=known_ids)

    def with_digests(self, digests: Collection[str]) -> Image:
        """Return this image, also known by other digests."""
        return (
            self if set(digests) <= set(self.digests) else replace(self, known_digests=_extend(self.digests, digests))
        )

    def find_local_digest(self, local_images: Mapping[str, str]) -> str:
        """Return a pullable digest that selects `id` on this server, or ""."""
        return next((digest for digest in self.pullable_digests if local_images.get(digest) == self.id), "")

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


def _extend(known: Sequence[str], added: Collection[str]) -> tuple[str, ...]:
    """Append identifiers, keeping only the first and the latest ones."""
    first, *others = known
    latest = [*(name for name in others if name not in added), *(name for name in added if name != first)]
    return (first, *latest[1 - MAX_IDENTIFIERS :])


def is_series_of(tag: str, version: str) -> bool:
    """Return whether a tag such as `4` or `4.1` follows a series of releases that includes a version such as 4.1.2."""
    # Requiring three parts keeps build 24 apart from the "24.04" that it inherits from its base image.
    match = re.fullmatch(r"v?((\d+)\.\d+)\.\d+", version)
    return match is not None and tag.removeprefix("v") in match.groups()


def shorten_id(image_id: str) -> str:
    """Return an image ID as `docker images` prints it."""
    return image_id.removeprefix("sha256:")[:12]
