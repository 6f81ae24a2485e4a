"""Parses the names that CI systems, Git and registries give a release. No I/O.

Two labels are the *same* if they differ only in notation, and *similar* if they may be one release. A similar label is
a guess, so it can block a release but must never grant anything.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from apps.releases.identity.comparison import (
    REVISION_SEPARATOR,
    get_version_number,
    is_commit_hash,
    is_same_commit,
    is_same_version,
)

DIGEST_RE = re.compile(r"(?:^|@|://)(sha256|sha384|sha512)[:-]([0-9a-f]{12,128})$", re.IGNORECASE)
LONG_DIGEST_RE = re.compile(r"(sha\d+:[0-9a-f]{12})[0-9a-f]+$")
IMAGE_ID_RE = re.compile(r"[0-9a-f]{12,128}")  # a digest without its algorithm, as `docker images` prints it
GIT_PREFIX_RE = re.compile(r"^(?:refs/tags/|tags/|refs/heads/)")
GIT_SUFFIX_RE = re.compile(r"\^(?:\{(?:commit)?\}|0)$")
IMAGE_TAG_RE = re.compile(r"(?P<repository>[^\sA-Za-z]*+[A-Za-z]\S*):(?P<tag>\w[\w.+-]*)", re.ASCII)
# The colon of a time does not start an image tag. The digits that end a word, as in "shop24:41", are not an hour.
TIME_OF_DAY_RE = re.compile(r"(?:\b|[_T]|\dt|\d{4})\d?\d:[0-5]\d(?![\d./])")
DATE_STAMP_RE = re.compile(r"20\d\d[01]\d[0-3]\d[0-9a-f]{0,9}", re.IGNORECASE)  # "20260302a" only looks like a hash
PORTAL_SUFFIX_RE = re.compile(r" \([^()]*\)$")  # added by the portal to tell deployments with one version apart
DIRTY_SUFFIX_RE = re.compile(r"[.+_-]dirty[\d.+_-]*$")
DESCRIBE_RE = re.compile(r"(?P<tag>.+)-(?P<distance>\d+)-g(?P<commit>[0-9a-f]{7,64})")
MARKED_HASH_RE = re.compile(r"(?:sha|git|commit)[-_.]([0-9a-f]{7,64})", re.IGNORECASE)
EMBEDDED_HASH_RE = re.compile(r"(?<![a-z0-9])g?([0-9a-f]{7,64})(?![a-z0-9])")
# GitLab names a revert "revert-1a2b3c4". Flux appends a Unix time, as in "main-1a2b3c4-1798347600".
FINAL_HASH_RE = re.compile(rf"(?<!revert-){EMBEDDED_HASH_RE.pattern}(?:-\d{{10}})?$")
PACKAGE_RE = re.compile(r"(?P<package>@?[A-Za-z][\w./-]*?)(?:@|[/_-](?=[vV]?\d+\.\d))(?P<version>[vV]?\d.*)", re.ASCII)
NEUTRAL_PACKAGES = frozenset({"release", "releases", "rel", "version"})
BRANCH_PREFIX_RE = re.compile(r"(?:hotfix|bugfix|fix|feature|feat|dependabot|renovate|revert|pre|rc|beta|alpha)\b")
# Registries do not allow "+" in a tag, so Helm and others write "_" instead.
BUILD_SEPARATOR_RE = re.compile(r"\+|_(?!(?:alpha|beta|rc|pre|dev)(?![a-z]))")
BUILD_NUMBER_RE = re.compile(r"(?:b|build|ci|r|rel|release|rev|run)?[#._-]?\d[\d._TZ-]*", re.IGNORECASE)


@dataclass(frozen=True)
class ReleaseName:
    """What a name says about a release. Each part is empty if the name does not contain it."""

    text: str  # as given, without surrounding whitespace
    label: str = ""  # the tag or branch, without a Git namespace, an image repository or a digest
    repository: str = ""  # "acme/app" in "acme/app:1.2.0"
    suffix: str = ""  # " (45)" in "1.2.0 (45)"
    is_branch: bool = False
    number: str = ""  # the version number, without "v" and build metadata, such as "1.2.0-rc.1"
    build: str = ""  # the build metadata
    package: str = ""  # "api" in "api-v1.2.0"
    commit: str = ""  # passed with the name; not necessarily a hash
    own_commit: str = ""  # the hash that the name itself certainly refers to
    hashes: tuple[str, ...] = ()  # every part of the name that may be a commit hash
    digest: str = ""  # may be abbreviated
    is_modified: bool = False  # a dirty working tree or a moved tag, so not exactly what the other parts say

    def __str__(self) -> str:
        """The name as given, with its digest abbreviated."""
        return LONG_DIGEST_RE.sub(r"\1", self.text)

    @property
    def commit_hash(self) -> str:
        """The hash of the release's commit, or "" if it is not certain."""
        return self.commit if is_commit_hash(self.commit) else self.own_commit

    @property
    def possible_commit_hash(self) -> str:
        """The certain hash, or else a name of digits alone, which may be a build number or an abbreviated hash."""
        return self.commit_hash or (self.text if is_commit_hash(self.text) else "")

    @property
    def final_hash(self) -> str:
        """The possible hash that ends the label, or "". Text after a hash, as in "1a2b3c4_fix", may mean other code."""
        match = FINAL_HASH_RE.search(self.label.lower())
        return match[1] if match and self.hashes else ""

    @property
    def number_with_build(self) -> str:
        return f"{self.number}+{self.build}" if self.build else self.number

    @property
    def has_fixed_label(self) -> bool:
        """Whether the label stays with one release, unlike `latest` or a branch."""
        return bool(
            self.number or self.hashes or BUILD_NUMBER_RE.fullmatch(self.label) or TIME_OF_DAY_RE.search(self.label)
        )

    def has_same_label(self, other: ReleaseName) -> bool:
        """Return True if the names are equal apart from a leading "v" and a Git namespace, or are the same commit.

        One of them may omit the image repository or the revision, as hosting providers and pipelines do.
        """
        if self.has_same_hash_label(other):
            return True
        if _conflict(self.repository, other.repository) or _conflict(self.suffix, other.suffix):
            return False
        if self.is_branch != other.is_branch and (self.has_fixed_label or other.has_fixed_label):
            return False
        return bool(self.label) and is_same_version(self.label, other.label) and self.is_modified == other.is_modified

    def has_similar_label(self, other: ReleaseName) -> bool:
        """Return True if both names may spell the same tag or version, such as "v1.2.0+45" and "1.2.0-45"."""
        # Without a path, the prefix may not be an image repository: "nightly:5" and "weekly:5" are unrelated.
        has_other_prefix = (
            _conflict(self.repository, other.repository) and "/" not in self.repository + other.repository
        )
        if has_other_prefix and self.label.isdecimal() and not self.hashes:
            return False
        if (self.label and is_same_version(self.label, other.label)) or self.has_same_hash_label(other):
            return True
        if not self._is_comparable(other):  # one has no version number, or the packages differ
            return False
        if self.build and other.build:
            return self.number_with_build == other.number_with_build
        # One may be an image tag, which cannot contain "+". Docker's metadata action writes "-" instead.
        return self.number_with_build.replace("+", "-") == other.number_with_build.replace("+", "-")

    def has_same_hash_label(self, other: ReleaseName) -> bool:
        """Return True if both labels are only a hash of the same commit, such as "sha-1a2b3c4" and "1a2b3c4d"."""
        if self.number or other.number or not (self.own_commit or other.own_commit):
            return False
        hashes = [name.own_commit or (name.label if name.label.isdecimal() else "") for name in (self, other)]
        return is_same_commit(*hashes)

    def has_same_number(self, other: ReleaseName) -> bool:
        """Return True if the version numbers are equal, and at most one of them has build metadata."""
        return self._is_comparable(other) and self.number == other.number and not (self.build and other.build)

    def has_digest(self, digest: str) -> bool:
        """Return True if the name refers to `digest`, which has the form "sha256:<hex>"."""
        if self.digest:  # as in "app@sha256:1a2b…", possibly abbreviated
            return digest.startswith(self.digest)
        # Otherwise the whole name may be the start of the digest's hex part, as `docker images` prints it.
        image_id = self.text.lower()
        _, _, digest_hex = digest.partition(":")
        return bool(IMAGE_ID_RE.fullmatch(image_id)) and digest_hex.startswith(image_id)

    def list_commits(self) -> tuple[str, ...]:
        """Return the hashes that may be the release's commit. One passed with the name overrides those in it."""
        return (self.commit,) if is_commit_hash(self.commit) else self.hashes

    def has_commit(self, commit: str) -> bool:
        """Return True if the name contains this commit, in full or abbreviated."""
        return any(is_same_commit(own, commit) for own in self.list_commits())

    def _is_comparable(self, other: ReleaseName) -> bool:
        has_other_package = bool(self.package and other.package) and self.package != other.package
        return bool(self.number and other.number) and not has_other_package


def may_be_build_number(token: str) -> bool:
    """Return True if hexadecimal text is more likely to be a counter or a date than a commit hash."""
    return token.isdecimal() or bool(DATE_STAMP_RE.fullmatch(token))


def _conflict(part: str, other_part: str) -> bool:
    return bool(part and other_part) and part != other_part


def _has_moved_tag_suffix(label: str) -> bool:
    """Return True if the label is marked as a tag that was reused for a different image.

    When two deployments have the same version, the portal appends a suffix in parentheses to tell them apart.
    """
    has_suffix = bool(PORTAL_SUFFIX_RE.search(label))
    is_same_image = REVISION_SEPARATOR in label  # as in "1.2.0 (revision 3)", where only the settings differ
    return has_suffix and not is_same_image


@lru_cache(maxsize=4096)
def parse_name(text: str, commit: str = "") -> ReleaseName:
    """Parse a version, Git reference, commit hash or image reference. `commit` is empty if unknown."""
    text = text.strip()
    raw_label, digest = _split_digest(text)
    is_branch = raw_label.startswith("refs/heads/")
    label = PORTAL_SUFFIX_RE.sub("", raw_label)  # "1.2.0 (revision 3)" becomes "1.2.0"
    suffix = raw_label.removeprefix(label)
    image = None if TIME_OF_DAY_RE.search(label) else IMAGE_TAG_RE.fullmatch(label)
    label = image["tag"] if image else _strip_location(label, has_digest=bool(digest))
    version_text = DIRTY_SUFFIX_RE.sub("", label)  # "v1-dirty" becomes "v1"
    is_dirty = version_text != label  # built from uncommitted changes
    is_modified = is_dirty or _has_moved_tag_suffix(raw_label)  # the code may differ from what the label says

    # A branch name is never read as a version number or a commit hash.
    version = _parse_version("" if is_branch else version_text)
    certain_commit = "" if is_modified or is_branch else _find_own_commit(label)
    possible_commits: tuple[str, ...] = () if is_branch else tuple(EMBEDDED_HASH_RE.findall(label.lower()))
    return ReleaseName(
        text=text,
        label=label,
        repository=image["repository"] if image else "",
        suffix=suffix,
        is_branch=is_branch,
        number=version.number,
        build=version.build,
        package=version.package,
        commit=commit.strip().lower(),
        own_commit=certain_commit,
        hashes=possible_commits,
        digest=digest,
        is_modified=is_modified,
    )


def add_digest(text: str, image_digest: str) -> str:
    """Return the name with the digest, if there is one, in place of any that it has."""
    if not image_digest:
        return text
    label = _split_digest(text.strip()).label
    return f"{label}@{image_digest}" if label else image_digest


@dataclass(frozen=True)
class _Version:
    number: str = ""
    build: str = ""
    package: str = ""


class ImageName(NamedTuple):
    """The text before an image digest, and the digest. Either may be empty."""

    label: str
    digest: str


def _split_digest(text: str) -> ImageName:
    """Split a name such as "app@sha256:…" into its label and its digest."""
    match = DIGEST_RE.search(text)
    if match is None:
        return ImageName(text, digest="")
    algorithm, digest_hex = match.groups()
    follows_scheme = match.group().startswith("://")  # in "docker://sha256:…", the prefix is not a label
    label = "" if follows_scheme else text[: match.start()]
    return ImageName(label, digest=f"{algorithm}:{digest_hex}".lower())


def _strip_location(label: str, *, has_digest: bool) -> str:
    """Reduce a Git ref to its tag or branch: "refs/tags/v1^{}" gives "v1"."""
    if has_digest and "/" in label and not GIT_PREFIX_RE.match(label):
        return ""  # as in "acme/app@sha256:…", which has a repository but no tag
    return GIT_SUFFIX_RE.sub("", GIT_PREFIX_RE.sub("", label))


def _find_own_commit(label: str) -> str:
    """Return the commit hash in `git describe` output, in a tag such as "sha-1a2b3c4" or in a bare hash, or ""."""
    if described := DESCRIBE_RE.fullmatch(label):
        return described["commit"]
    if marked := MARKED_HASH_RE.fullmatch(label):
        return marked[1].lower()
    return label.lower() if is_commit_hash(label) and not may_be_build_number(label) else ""


def _parse_version(label: str) -> _Version:
    """Split a label such as "api-v1.2.0+45" into its version number, build metadata and package name."""
    git_describe = DESCRIBE_RE.fullmatch(label)
    if git_describe and git_describe["distance"] == "0":  # "v1.2.0-0-g1a2b3c4" is the tag v1.2.0 itself
        label = f"{git_describe['tag']}+g{git_describe['commit']}"

    package = ""
    version_text = label
    is_plain_version = bool(get_version_number(label))
    looks_like_branch = BRANCH_PREFIX_RE.match(label)  # in "hotfix-1.2", the prefix is not a package
    if not is_plain_version and not looks_like_branch:
        package_match = PACKAGE_RE.fullmatch(label)
        if package_match:
            package = package_match["package"].lower()
            version_text = package_match["version"]
    if package in NEUTRAL_PACKAGES:  # a prefix such as "release-" names no package
        package = ""

    number_with_build = get_version_number(version_text).lower()
    number, *metadata = BUILD_SEPARATOR_RE.split(number_with_build, maxsplit=1)
    build = metadata[0] if metadata else ""
    return _Version(number, build, package)
