"""The one value that answers "same build?", "same code?" and "known by this name?".

`resolving` ranks several deployments against a name, `grouping` partitions them into releases, and `matching` pairs
registrations with a provider's entries. All three compare through this value.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from uuid import UUID

from django.db.models import Q

from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, strip_v_prefix
from apps.releases.identity.comparison import is_commit_hash, is_same_commit, is_same_version
from apps.releases.identity.names import ReleaseName, may_be_build_number, parse_name

MIN_DIGEST_LENGTH = 64  # hex digits
DIGEST_RE = re.compile(r"sha256:[0-9a-f]{64}")
LABEL_SUFFIX_RE = re.compile(r"(?: \(.*\)|\+[0-9a-f]{6})$")  # providers add one to distinguish rebuilds of a version


@dataclass(frozen=True)
class ReleaseIdentity:
    """What one source knows about a release. Unknown parts are empty, and are never equal to anything."""

    version: str = ""
    commit: str = ""  # as reported, so possibly abbreviated, or a placeholder such as "unknown"
    image_digest: str = ""
    reference: str = ""
    aliases: frozenset[str] = frozenset()
    deployment_id: UUID | None = None
    release_id: UUID | None = None

    @classmethod
    def from_deployment(cls, deployment: Deployment) -> ReleaseIdentity:
        """Return what the deployment's own row says. No query."""
        return cls(
            deployment.version,
            deployment.commit,
            deployment.image_digest,
            deployment.reference,
            deployment.references,
            deployment.pk,
            deployment.release_id,
        )

    @classmethod
    def load(cls, deployment: Deployment) -> ReleaseIdentity:
        """Add what other deployments of its release have revealed. One query, unless `release` is loaded."""
        identity = cls.from_deployment(deployment)
        release = deployment.release if deployment.is_linked else None  # until it is relinked, `release` may be stale
        if release is None:
            return identity
        return replace(
            identity, commit=release.commit or identity.commit, image_digest=identity.digest or release.image_digest
        )

    @property
    def name(self) -> ReleaseName:
        return parse_name(self.version, self.commit)

    @property
    def commit_hash(self) -> str:
        """The lowercase hash in the commit or else in the version, or "" if neither certainly is one."""
        return self.name.commit_hash

    @property
    def digest(self) -> str:
        """The image digest, which a version such as "app@sha256:…" may also supply."""
        is_complete = len(self.name.digest.partition(":")[2]) >= MIN_DIGEST_LENGTH
        return self.image_digest or (self.name.digest if is_complete else "")

    @property
    def digests(self) -> frozenset[str]:
        """Every digest of the image. An alias in the form of a digest is one; see `HostedDeployment.other_digests`."""
        return frozenset({self.digest, *filter(DIGEST_RE.fullmatch, self.aliases)} if self.digest else ())

    @property
    def version_number(self) -> str:
        """The label, such as "1.2.0" or "api@1.2.0". Empty if it has no number, or for a dirty tree or moved tag."""
        name = self.name
        if name.is_modified or not name.number:
            return ""
        return strip_v_prefix(name.label)

    @property
    def base_version(self) -> str:
        return LABEL_SUFFIX_RE.sub("", self.version)

    @property
    def has_own_reference(self) -> bool:
        """Whether the reference is more than a copy of the version or the commit."""
        is_copy = is_same_version(self.reference, self.version) or is_same_commit(self.reference, self.commit)
        return bool(self.reference) and not is_copy

    def has_same_build(self, other: ReleaseIdentity) -> bool:
        """Return whether both are known to run the same build. Digests decide if both are known, or else releases."""
        if self.digest and other.digest:
            return self.has_same_digest(other)
        return self._has_same_row(other)

    def has_same_code(self, other: ReleaseIdentity) -> bool:
        """Return whether one is known to be the other, or a restart, a redeployment or a rebuild of it."""
        return self._has_same_row(other) or self.has_same_digest(other) or self.has_same_commit(other)

    def matches_name(self, name: ReleaseName) -> bool:
        """Return whether the release may be known by this name: its digest, reference, version or commit."""
        if self.has_digest_of(name):
            return True
        if (name.digest and self.digest) or self.has_other_commit(name):
            return False
        is_reference = bool(name.text) and name.text in {self.reference, *self.aliases}
        is_version = self.has_similar_label(name) or self.has_version(name.text)
        return is_reference or is_version or (self.has_commit_of(name) and not name.is_modified)

    def build_same_build_filter(self) -> Q:
        """Match the deployments for which `has_same_build` is true."""
        if not self.digest:
            return self._build_same_row_filter()
        digests = sorted(self.digests)
        has_same_digest = Q(image_digest__in=digests) | (Q(aliases__overlap=digests) & ~Q(image_digest=""))
        return has_same_digest | (self._build_same_row_filter() & Q(image_digest=""))

    def build_same_code_filter(self) -> Q:
        """Match the deployments for which `has_same_code` is true."""
        condition = self._build_same_row_filter() | self.build_same_build_filter()
        if commit := self.commit_hash:
            abbreviations = [commit[:length] for length in range(SHORT_COMMIT_LENGTH, len(commit))]
            condition |= Q(release__commit__startswith=commit) | Q(release__commit__in=abbreviations)
        return condition

    def has_same_digest(self, other: ReleaseIdentity) -> bool:
        return not self.digests.isdisjoint(other.digests)

    def has_digest_of(self, name: ReleaseName) -> bool:
        """Return whether the name refers to one of its image's digests."""
        return any(name.has_digest(digest) for digest in self.digests)

    def has_same_commit(self, other: ReleaseIdentity) -> bool:
        return is_same_commit(self.commit_hash, other.commit_hash)

    def has_same_version(self, other: ReleaseIdentity) -> bool:
        """Return whether the versions are equal apart from a leading "v", or abbreviate the same commit hash."""
        return is_same_version(self.version, other.version) or self.name.has_same_hash_label(other.name)

    def differs_from(self, other: ReleaseIdentity) -> bool:
        """Return whether the digests or the commits prove that the builds differ."""
        if self.digest and other.digest:
            return not self.has_same_digest(other)
        return bool(self.commit_hash and other.commit_hash) and not self.has_same_commit(other)

    def is_repeat_of(self, other: ReleaseIdentity) -> bool:
        """Return whether both can be registrations of the same release."""
        return self.has_same_version(other) and not self.differs_from(other)

    def is_rebuild_of(self, other: ReleaseIdentity) -> bool:
        """Return whether this is another image of the same code. Without both commits, equal labels stand in."""
        if not self.digest or self.has_same_digest(other):
            return False
        if self.commit and other.commit:
            return is_same_commit(self.commit, other.commit)
        # A provider tells rebuilds apart by a suffix, so compare the labels without it.
        return replace(self.name, suffix="", is_modified=other.name.is_modified).has_same_label(other.name)

    def complete_commit(self, commit: str) -> str:
        """Return `commit` if it adds to this one, which is empty or abbreviates it. Otherwise return this one."""
        is_longer = len(commit) > len(self.commit) and commit.lower().startswith(self.commit.lower())
        return commit if is_longer else self.commit

    def has_version(self, version: str) -> bool:
        """Return whether this is its version, with or without a leading "v" and a suffix that marks a rebuild."""
        return bool(version) and any(is_same_version(version, own) for own in (self.version, self.base_version))

    def has_similar_label(self, name: ReleaseName) -> bool:
        """Return whether the name may spell its tag or branch. A dirty tree or a moved tag matches only another."""
        return name.has_similar_label(self.name) and name.is_modified == self.name.is_modified

    def has_commit_of(self, name: ReleaseName) -> bool:
        """Return whether the name contains its recorded commit, or a hash in its version such as "build-1a2b3c4"."""
        if name.has_commit(self.commit):
            return True
        if self.name.is_modified:  # a dirty working tree or a moved tag makes that hash unreliable
            return False
        # Digits alone, such as "20260131", may be a shared date. They count only against a certain hash.
        accepts_digits = bool(name.commit_hash) and not self.commit
        return any(
            name.has_commit(token) for token in self.name.hashes if accepts_digits or not may_be_build_number(token)
        )

    def has_certain_commit_of(self, name: ReleaseName) -> bool:
        """Like `has_commit_of`, but one side must be known to be a commit. Two names can share any other hex string."""
        if name.is_modified:
            return False
        return self.has_commit_of(name) if name.commit_hash else self.has_recorded_commit(name.final_hash)

    def has_same_label_or_commit(self, name: ReleaseName) -> bool:
        return name.has_same_label(self.name) or self.has_certain_commit_of(name)

    def has_other_commit(self, name: ReleaseName) -> bool:
        """Return whether the commit that was passed with the name rules this release out."""
        if not name.commit or not self.commit:
            return False
        if is_commit_hash(self.commit) and not is_commit_hash(name.commit):
            return False  # a placeholder such as "unknown" does not rule out a release that has a real hash
        return not self.has_recorded_commit(name.commit)

    def may_have_commit(self, prefix: str) -> bool:
        """Return whether its commit is unknown, or can be the one that starts with these characters."""
        return self.commit.lower().startswith(prefix.lower()) or not self.commit or self.has_recorded_commit(prefix)

    def has_recorded_commit(self, commit: str) -> bool:
        """Return whether this is its commit, or the one that its version names. A merge commit makes those differ."""
        return any(is_same_commit(commit, own) for own in (self.commit, self.name.own_commit))

    def differs_only_in_metadata(self, name: ReleaseName) -> bool:
        """Return whether the versions differ only in build metadata, as "1.2.0+45" and "1.2.0" do."""
        if name.is_modified or self.name.is_modified:
            return False
        # In "1.2.0+1a2b3c4", the metadata is a commit hash. Digits alone may be a date instead.
        names_commit = any(not token.isdecimal() for token in name.hashes)
        is_other_commit = names_commit and bool(self.commit) and not self.has_commit_of(name)
        return name.has_same_number(self.name) and not is_other_commit

    def _has_same_row(self, other: ReleaseIdentity) -> bool:
        is_same_deployment = self.deployment_id is not None and self.deployment_id == other.deployment_id
        return is_same_deployment or (self.release_id is not None and self.release_id == other.release_id)

    def _build_same_row_filter(self) -> Q:
        return Q(pk=self.deployment_id) | Q(release=self.release_id) if self.release_id else Q(pk=self.deployment_id)


def has_same_build(deployment: Deployment, other: Deployment) -> bool:
    """Compare two stored deployments with `ReleaseIdentity.has_same_build`. No query."""
    return ReleaseIdentity.from_deployment(deployment).has_same_build(ReleaseIdentity.from_deployment(other))


def has_same_code(deployment: Deployment, other: Deployment) -> bool:
    """Compare two stored deployments with `ReleaseIdentity.has_same_code`. No query."""
    return ReleaseIdentity.from_deployment(deployment).has_same_code(ReleaseIdentity.from_deployment(other))
