"""Decides which deployments of a service are the same release. No I/O, and independent of their order."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from typing import NamedTuple
from uuid import UUID

from apps.deployments.models import SHORT_COMMIT_LENGTH
from apps.releases.identity.release_identity import ReleaseIdentity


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
    def identity(self) -> ReleaseIdentity:
        return ReleaseIdentity(self.version, self.commit, self.image_digest)


Keys = dict[DeploymentIdentity, str]


def group_by_release(deployments: Sequence[DeploymentIdentity]) -> dict[str, list[DeploymentIdentity]]:
    """Map each release's key to its deployments, oldest first.

    A key comes from the most reliable identifier available: commit, then image digest, version number and the
    provider's immutable ID. Missing identifiers are inferred: a deployment of "1.2.0" without a commit gets the commit
    of the other "1.2.0" deployments, if they agree. A commit with several image digests has one release for each.
    """
    versions = _assign_versions(deployments)
    keys = _assign_commit_keys(deployments)
    keys |= _assign_image_keys(deployments, keys, versions)
    keys |= _infer_missing_keys(deployments, keys, versions)

    releases: dict[str, list[DeploymentIdentity]] = {}
    for key, group in _group_by_key(deployments, keys).items():
        releases |= _split_builds(key, group, versions)
    return releases


def _assign_versions(deployments: Sequence[DeploymentIdentity]) -> Keys:
    """Return each deployment's version number, with its image repository if several have that tag."""
    repositories = {deployment: deployment.identity.name.repository for deployment in deployments}
    repositories_by_number = _index(repositories, lambda deployment: deployment.identity.version_number)
    versions = {}
    for deployment, repository in repositories.items():
        number = deployment.identity.version_number
        is_shared = len(repositories_by_number[number] - {""}) > 1
        versions[deployment] = f"{repository}:{number}" if repository and is_shared else number
    return versions


def _group_by_key(deployments: Sequence[DeploymentIdentity], keys: Keys) -> dict[str, list[DeploymentIdentity]]:
    """Group deployments by their release key in `keys`, oldest first. One without a key gets a fallback key."""
    keys_by_provider_id = _index(keys, _get_immutable_id)
    groups = defaultdict(list)
    for deployment in sorted(deployments, key=lambda deployment: (deployment.deployed_at, deployment.id)):
        provider_id = deployment.immutable_id
        if deployment in keys:
            key = keys[deployment]
        elif provider_id:  # join other deployments with this ID, if they agree on a key
            key = _get_only(keys_by_provider_id[provider_id]) or f"provider:{provider_id}"
        else:
            key = f"deployment:{deployment.id}"
        groups[key].append(deployment)
    return groups


def _infer_missing_keys(deployments: Sequence[DeploymentIdentity], keys: Keys, versions: Keys) -> Keys:
    """Return release keys for deployments that are not in `keys`.

    They take the key of other deployments with the same provider ID or else version number, if those agree on one.
    """
    keys_by_id = _index(keys, _get_immutable_id)
    keys_by_version = _index(keys, versions.get)
    inferred_keys = {}
    for deployment in deployments:
        if deployment in keys:
            continue
        if key := _get_only(keys_by_id[deployment.immutable_id]):
            inferred_keys[deployment] = key
        elif number := versions[deployment]:
            inferred_keys[deployment] = _get_only(keys_by_version[number]) or f"version:{number}"
    return inferred_keys


def get_release_fields(key: str, deployments: Sequence[DeploymentIdentity]) -> dict[str, object]:
    """Return the fields of the release with this key. `deployments` are its deployments, oldest first."""
    oldest = deployments[0]
    numbered = [deployment for deployment in deployments if deployment.identity.version_number]
    version = numbered[0].version if numbered else oldest.version
    digests = {deployment.identity.digest for deployment in deployments if deployment.identity.digest}

    kind, _, identity = key.partition(":")
    commit = ""
    if kind in ("commit", "build"):  # "commit:<hash>" or "build:<hash>@<digest>"
        commit, _, _ = identity.partition("@")
    return {
        "key": key,
        "version": version,
        "commit": commit,
        "image_digest": _get_only(digests),
        "first_deployed_at": oldest.deployed_at,
    }


def _split_builds(
    key: str, deployments: list[DeploymentIdentity], versions: Keys
) -> dict[str, list[DeploymentIdentity]]:
    """Split the deployments of one commit by image digest, because each image is a release of its own.

    Return them by release key. `key` ("commit:<hash>") is kept if there is only one image, and for deployments whose
    image is unknown. The others get "build:<hash>@<digest>".
    """
    commit = key.removeprefix("commit:")
    build_keys = {
        deployment: f"build:{commit}@{deployment.identity.digest}"
        for deployment in deployments
        if deployment.identity.digest
    }
    image_count = len(set(build_keys.values()))
    if image_count < 2:
        return {key: deployments}

    build_keys_by_provider_id = _index(build_keys, _get_immutable_id)
    build_keys_by_version = _index(build_keys, versions.get)
    builds = defaultdict(list)
    for deployment in deployments:
        build_key = build_keys.get(deployment)
        if build_key is None:  # infer the image from deployments with the same provider ID or version, if they agree
            possible_keys = build_keys_by_provider_id[deployment.immutable_id]
            if not possible_keys:
                possible_keys = build_keys_by_version[versions[deployment]]
            build_key = _get_only(possible_keys) or key
        builds[build_key].append(deployment)
    return builds


def _assign_commit_keys(deployments: Sequence[DeploymentIdentity]) -> Keys:
    """Return the release key of each deployment that has a commit, expanding unambiguous abbreviated hashes."""
    hashes_by_prefix = defaultdict(set)
    for deployment in deployments:
        hashes_by_prefix[deployment.identity.commit_hash[:SHORT_COMMIT_LENGTH]].add(deployment.identity.commit_hash)

    keys = {}
    for deployment in deployments:
        if commit := deployment.identity.commit_hash:
            similar_hashes = hashes_by_prefix[commit[:SHORT_COMMIT_LENGTH]]
            keys[deployment] = f"commit:{_expand_hash(commit, similar_hashes)}"
    return keys


def _expand_hash(commit: str, known_hashes: set[str]) -> str:
    """Return the longest form of an abbreviated commit hash, or `commit` itself if it matches different commits.

    `known_hashes` must include `commit`.
    """
    matches = [known_hash for known_hash in known_hashes if known_hash.startswith(commit)]
    longest = max(matches, key=len)
    are_same_commit = all(longest.startswith(match) for match in matches)
    return longest if are_same_commit else commit


def _assign_image_keys(deployments: Sequence[DeploymentIdentity], commit_keys: Keys, versions: Keys) -> Keys:
    """Return release keys for deployments that have an image digest but no commit.

    The key is "commit:<hash>" if other deployments show which commit the image was built from, else "image:<digest>".
    """
    image_keys = {
        deployment: f"image:{deployment.identity.digest}"
        for deployment in deployments
        if deployment.identity.digest and deployment not in commit_keys
    }
    commit_keys_by_digest = _index(commit_keys, lambda deployment: deployment.identity.digest)
    commit_keys_by_image = _match_images_by_version(image_keys, commit_keys, versions)
    release_keys = {}
    for deployment, image_key in image_keys.items():
        candidate_keys = commit_keys_by_digest[deployment.identity.digest]
        if not candidate_keys:  # fall back to deployments with the same version number
            candidate_keys = commit_keys_by_image[image_key]
        release_keys[deployment] = _get_only(candidate_keys) or image_key  # use a candidate only if it is unique
    return release_keys


def _match_images_by_version(image_keys: Keys, commit_keys: Keys, versions: Keys) -> defaultdict[str, set[str]]:
    """Map "image:<digest>" keys to the "commit:<hash>" keys of deployments that have the same version number.

    For example, if "1.2.0" was deployed once with only an image and once with only a commit, the two belong together.
    Versions with several images or commits are ambiguous and skipped, as are commits whose image is already known.
    """
    commits_by_version = _index(commit_keys, versions.get)
    images_by_version = _index(image_keys, versions.get)
    commits_with_image = {key for deployment, key in commit_keys.items() if deployment.identity.digest}
    commits_by_image: defaultdict[str, set[str]] = defaultdict(set)
    for version, version_images in images_by_version.items():
        image_key = _get_only(version_images)
        commit_key = _get_only(commits_by_version[version])
        if image_key and commit_key and commit_key not in commits_with_image:
            commits_by_image[image_key].add(commit_key)
    return commits_by_image


def _index(keys: Keys, get_value: Callable[[DeploymentIdentity], str | None]) -> defaultdict[str, set[str]]:
    """Map each non-empty value to the keys of the deployments that have it."""
    index = defaultdict(set)
    for deployment, key in keys.items():
        if value := get_value(deployment):
            index[value].add(key)
    return index


def _get_only(values: Iterable[str]) -> str:
    """Return the only value, or "" if there are none or several."""
    candidates = list(values)
    return candidates[0] if len(candidates) == 1 else ""


def _get_immutable_id(deployment: DeploymentIdentity) -> str:
    return deployment.immutable_id
