"""Decides which deployments of a service are the same release. No I/O, and independent of their order."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from apps.deployments.releases.names import parse_name
from apps.deployments.versions import SHORT_COMMIT_LENGTH

MIN_DIGEST_LENGTH = 64  # hex digits


class DeploymentIdentity(NamedTuple):
    """The columns of a deployment that determine its release."""

    id: UUID
    version: str
    commit: str
    image_digest: str
    immutable_id: str
    deployed_at: datetime
    release_id: UUID | None

    @property
    def commit_hash(self) -> str:
        return parse_name(self.version, self.commit).commit_hash

    @property
    def version_number(self) -> str:
        name = parse_name(self.version)
        if name.is_modified or not name.number:
            return ""
        return f"{name.package}@{name.full_number}" if name.package else name.full_number

    @property
    def digest(self) -> str:
        """The image digest, which a version such as "app@sha256:…" may also supply."""
        named_digest = parse_name(self.version).digest
        is_complete = len(named_digest.partition(":")[2]) >= MIN_DIGEST_LENGTH
        return self.image_digest or (named_digest if is_complete else "")


Keys = dict[DeploymentIdentity, str]


def group_by_release(deployments: Sequence[DeploymentIdentity]) -> dict[str, list[DeploymentIdentity]]:
    """Map each release's key to its deployments, oldest first.

    The strongest identity wins: commit, image digest, version number, the provider's immutable ID. A deployment that
    lacks a stronger one takes it from the deployments that share a weaker one, unless they disagree. A commit with
    several image digests has one release for each.
    """
    keys = _assign_commit_keys(deployments)
    keys |= _assign_image_keys(deployments, keys)
    keys_by_id = _index(keys, _get_immutable_id)
    keys_by_version = _index(keys, _get_version_number)
    for deployment in deployments:
        key = keys.get(deployment) or _get_only(keys_by_id[deployment.immutable_id])
        if not key and (number := deployment.version_number):
            key = _get_only(keys_by_version[number]) or f"version:{number}"
        if key:
            keys[deployment] = key
    keys_by_id = _index(keys, _get_immutable_id)
    groups = defaultdict(list)
    for deployment in sorted(deployments, key=lambda deployment: (deployment.deployed_at, deployment.id)):
        own_key = f"provider:{deployment.immutable_id}" if deployment.immutable_id else f"deployment:{deployment.id}"
        shared_key = keys.get(deployment) or _get_only(keys_by_id[deployment.immutable_id])
        groups[shared_key or own_key].append(deployment)
    return {key: build for group_key, group in groups.items() for key, build in _split_builds(group_key, group).items()}


def get_release_fields(key: str, deployments: Sequence[DeploymentIdentity]) -> dict[str, object]:
    """Return the fields of the release for one group of `group_by_release`."""
    numbered = [deployment for deployment in deployments if deployment.version_number]
    digests = {deployment.digest for deployment in deployments} - {""}
    kind, _, identity = key.partition(":")
    return {
        "key": key,
        "version": (numbered or deployments)[0].version,
        "commit": identity.partition("@")[0] if kind in ("commit", "build") else "",
        "image_digest": _get_only(digests),
        "first_deployed_at": deployments[0].deployed_at,
    }


def _split_builds(key: str, deployments: list[DeploymentIdentity]) -> dict[str, list[DeploymentIdentity]]:
    """Split a commit's deployments by image digest. Those that may have run any of its images keep the key."""
    commit = key.removeprefix("commit:")
    build_keys = {deployment: f"build:{commit}@{deployment.digest}" for deployment in deployments if deployment.digest}
    if len(set(build_keys.values())) < 2:
        return {key: deployments}
    keys_by_id = _index(build_keys, _get_immutable_id)
    keys_by_version = _index(build_keys, _get_version_number)
    builds = defaultdict(list)
    for deployment in deployments:
        inferred_key = _get_only(keys_by_id[deployment.immutable_id] or keys_by_version[deployment.version_number])
        builds[build_keys.get(deployment) or inferred_key or key].append(deployment)
    return builds


def _assign_commit_keys(deployments: Sequence[DeploymentIdentity]) -> Keys:
    """Expand each abbreviated hash to the longest known one. An ambiguous abbreviation stays as it is."""
    hashes_by_prefix = defaultdict(set)
    for deployment in deployments:
        hashes_by_prefix[deployment.commit_hash[:SHORT_COMMIT_LENGTH]].add(deployment.commit_hash)
    keys = {}
    for deployment in deployments:
        if commit := deployment.commit_hash:
            extensions = [other for other in hashes_by_prefix[commit[:SHORT_COMMIT_LENGTH]] if other.startswith(commit)]
            longest = max(extensions, key=len)
            keys[deployment] = f"commit:{longest if all(map(longest.startswith, extensions)) else commit}"
    return keys


def _assign_image_keys(deployments: Sequence[DeploymentIdentity], commit_keys: Keys) -> Keys:
    """Assign keys to deployments that have an image digest but no commit."""
    images = {
        deployment: f"image:{deployment.digest}"
        for deployment in deployments
        if deployment.digest and deployment not in commit_keys
    }
    commits_by_digest = _index(commit_keys, lambda deployment: deployment.digest)
    commits_by_version, images_by_version = (
        _index(commit_keys, _get_version_number),
        _index(images, _get_version_number),
    )
    commits_with_image = {key for keys in commits_by_digest.values() for key in keys}
    commits_by_image: dict[str, set[str]] = defaultdict(set)
    for version, image_keys in images_by_version.items():
        commit_key = _get_only(commits_by_version[version])
        if len(image_keys) == 1 and commit_key and commit_key not in commits_with_image:
            commits_by_image[_get_only(image_keys)].add(commit_key)
    return {
        deployment: _get_only(commits_by_digest[deployment.digest] or commits_by_image[key]) or key
        for deployment, key in images.items()
    }


def _index(keys: Keys, get_value: Callable[[DeploymentIdentity], str]) -> defaultdict[str, set[str]]:
    """Map each non-empty value to the keys of the deployments that have it."""
    index = defaultdict(set)
    for deployment, key in keys.items():
        if value := get_value(deployment):
            index[value].add(key)
    return index


def _get_only(values: Iterable[str]) -> str:
    """Return the only value, or "" if there are none or several."""
    first, *others = [*values] or [""]
    return "" if others else first


def _get_immutable_id(deployment: DeploymentIdentity) -> str:
    return deployment.immutable_id


def _get_version_number(deployment: DeploymentIdentity) -> str:
    return deployment.version_number
