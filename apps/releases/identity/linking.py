"""Links deployments to releases, and joins or splits releases when more of their identity becomes known.

`Deployment.is_linked` is false for a new row, and a trigger resets it when the row's identity changes. A periodic task
therefore also catches rows that were not linked when they were saved.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from operator import itemgetter
from typing import Any
from uuid import UUID

from django.db import connection, transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Left, Lower

from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Release
from apps.releases.identity.grouping import DeploymentIdentity, get_release_fields, group_by_release
from apps.releases.identity.names import parse_name

MAX_VERSION_PATTERNS = 200  # beyond this, regrouping the whole service is cheaper than searching it

Groups = Mapping[str, Sequence[DeploymentIdentity]]


def link_deployment(deployment: Deployment) -> None:
    """Assign a deployment to its release, after it was created or its commit, version or image changed.

    The caller holds other locks, so this never waits for one. If a lock is busy, it tries again after the commit.
    """
    is_linked = _link_service(deployment.organisation_id, deployment.service_id, wait=False)
    if not is_linked:
        transaction.on_commit(lambda: _link_and_refresh(deployment), robust=True)
    deployment.refresh_from_db(fields=["release", "is_linked"])


def get_unlinked_deployments() -> QuerySet[Deployment]:
    return Deployment.objects.filter(is_linked=False)


@periodic_task("link deployments to releases", interval_seconds=5, due=[get_unlinked_deployments])
def link_pending_deployments() -> None:
    """Periodic task: assign deployments to their releases where that did not happen when they were saved."""
    service_rows = get_unlinked_deployments().values_list("organisation_id", "service_id").distinct()

    def link_service(row: tuple[UUID, UUID]) -> None:
        organisation_id, service_id = row
        _link_service(organisation_id, service_id, wait=False)

    get_service_id = itemgetter(1)  # names a failing service in the log
    process_each(service_rows, link_service, key=get_service_id)


def _link_and_refresh(deployment: Deployment) -> None:
    _link_service(deployment.organisation_id, deployment.service_id, wait=True)
    deployment.refresh_from_db(fields=["release", "is_linked"])


@transaction.atomic(savepoint=False)
def _link_service(organisation_id: UUID, service_id: UUID, *, wait: bool) -> bool:
    """Assign the service's new or changed deployments to releases. A release groups deployments of the same code.

    Returns False and changes nothing if another transaction holds a lock that is needed.
    """
    has_lock = _lock_releases(service_id, wait=wait)
    if not has_lock:
        return False
    unlinked = {DeploymentIdentity(*row) for row in _lock_unlinked(service_id)}
    if not unlinked:
        return True

    # New deployments can join or split existing releases, so regroup everything that is related to them.
    deployments = Deployment.objects.filter(service_id=service_id)
    related = _load_related(deployments, unlinked)
    deployments_by_key = group_by_release(list(related))
    current_release_ids = {deployment.release_id for deployment in related}
    is_affected = Q(key__in=deployments_by_key) | Q(pk__in=current_release_ids)
    old_releases = list(Release.objects.filter(is_affected, service_id=service_id))
    releases_by_key = _choose_releases(organisation_id, service_id, deployments_by_key, old_releases)

    unlinked_ids = {deployment.id for deployment in unlinked}
    were_moved = _move_deployments(deployments, deployments_by_key, releases_by_key, already_locked_ids=unlinked_ids)
    if not were_moved:
        return False
    deployments.filter(pk__in=unlinked_ids).update(is_linked=True)
    if obsolete_releases := set(old_releases) - set(releases_by_key.values()):
        Release.objects.filter(pk__in=[release.pk for release in obsolete_releases], deployments=None).delete()
    return True


@compiled_query
def _lock_unlinked(service_id: UUID) -> QuerySet[Deployment, Any]:
    unlinked = Deployment.objects.filter(service_id=service_id, is_linked=False)
    return unlinked.select_for_update(no_key=True, skip_locked=True).values_list(*DeploymentIdentity._fields)


def _move_deployments(
    deployments: QuerySet[Deployment],
    deployments_by_key: Groups,
    releases_by_key: Mapping[str, Release],
    *,
    already_locked_ids: set[UUID],
) -> bool:
    """Save each release and point its deployments at it. Both mappings are keyed by `Release.key`.

    Returns False and changes nothing if another transaction has locked a deployment that must move.
    """
    moving_ids_by_key = {}
    ids_to_lock: set[UUID] = set()
    for key, members in deployments_by_key.items():
        release_id = releases_by_key[key].pk
        moving_ids_by_key[key] = [member.id for member in members if member.release_id != release_id]
        ids_to_lock.update(moving_ids_by_key[key])
    ids_to_lock -= already_locked_ids
    lockable = deployments.select_for_update(no_key=True, skip_locked=True)
    newly_locked = list(lockable.filter(pk__in=ids_to_lock).values_list("pk")) if ids_to_lock else []
    if len(newly_locked) < len(ids_to_lock):
        return False

    for key, release in releases_by_key.items():
        _save_release(release, get_release_fields(key, deployments_by_key[key]))
        deployments.filter(pk__in=moving_ids_by_key[key]).update(release=release)
    return True


def _lock_releases(service_id: UUID, *, wait: bool) -> bool:
    """Take the advisory lock that serializes changes to the service's releases. Return whether it was acquired."""
    function = "pg_advisory_xact_lock" if wait else "pg_try_advisory_xact_lock"
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {function}(hashtextextended(%s, 0))", [f"releases:{service_id}"])
        if wait:  # the blocking function returns only once it has the lock
            return True
        (is_acquired,) = cursor.fetchone()
        return bool(is_acquired)


def _load_identities(deployments: QuerySet[Deployment]) -> set[DeploymentIdentity]:
    return {DeploymentIdentity(*row) for row in deployments.values_list(*DeploymentIdentity._fields)}


def _load_related(deployments: QuerySet[Deployment], seeds: set[DeploymentIdentity]) -> Collection[DeploymentIdentity]:
    """Return `seeds` and every deployment that shares part of its identity with them, directly or indirectly."""
    deployments = deployments.alias(commit_prefix=Lower(Left("commit", SHORT_COMMIT_LENGTH)))
    related = {deployment.id: deployment for deployment in seeds}
    frontier = seeds
    while frontier:
        neighbours = deployments.filter(_build_identity_filter(frontier)).exclude(pk__in=related)
        frontier = _load_identities(neighbours)
        related |= {deployment.id: deployment for deployment in frontier}
    return related.values()


def _build_identity_filter(seeds: Collection[DeploymentIdentity]) -> Q:
    """Match deployments that share a commit, version, digest, provider ID or release with one of `seeds`.

    The queryset must define the `commit_prefix` alias.
    """
    prefixes = {seed.identity.commit_hash[:SHORT_COMMIT_LENGTH] for seed in seeds if seed.identity.commit_hash}
    digests = {seed.identity.digest for seed in seeds if seed.identity.digest}
    immutable_ids = {seed.immutable_id for seed in seeds if seed.immutable_id}
    release_ids = {seed.release_id for seed in seeds if seed.release_id}
    return (
        Q(commit_prefix__in=prefixes)
        | _build_version_filter(seeds, hashes=prefixes | digests)  # a version can embed a commit or a digest
        | Q(image_digest__in=digests)
        | Q(immutable_id__in=immutable_ids)
        | Q(release__in=release_ids)
    )


def _build_version_filter(deployments: Collection[DeploymentIdentity], hashes: set[str]) -> Q:
    """Match version labels that contain the version number of one of `deployments`, or a commit or image hash."""
    numbers = {parse_name(deployment.version).number for deployment in deployments}
    # The lookarounds stop "1.2" from matching inside "11.2" or "1.2.3".
    patterns = [rf"(?<![0-9.]){re.escape(number)}(?![0-9.])" for number in numbers if number]
    patterns += [re.escape(hash_text) for hash_text in hashes]
    if len(patterns) > MAX_VERSION_PATTERNS:
        return Q(version__isnull=False)  # matching everything is cheaper than such a long search
    if not patterns:
        return Q(pk=None)  # matches nothing
    return Q(version__iregex="|".join(sorted(patterns)))


def _choose_releases(
    organisation_id: UUID, service_id: UUID, groups: Groups, existing: Sequence[Release]
) -> dict[str, Release]:
    """Return the Release row for each group of deployments, by the group's key. Nothing is saved or updated yet.

    A release's key changes when, for example, its commit becomes known. Its row is then reused to keep its ID stable.
    """
    releases = {release.key: release for release in existing if release.key in groups}
    orphans_by_id = {release.pk: release for release in existing if release.key not in groups}
    new_keys = [key for key in groups if key not in releases]
    # If a release was split into several groups, the one that was deployed first inherits its row.
    new_keys.sort(key=lambda key: (groups[key][0].deployed_at, key))
    for key in new_keys:
        former_id = next((member.release_id for member in groups[key] if member.release_id in orphans_by_id), None)
        if former_id:
            releases[key] = orphans_by_id.pop(former_id)
        else:
            releases[key] = Release(organisation_id=organisation_id, service_id=service_id)
    return releases


def _save_release(release: Release, fields: Mapping[str, object]) -> None:
    if all(getattr(release, name) == value for name, value in fields.items()):
        return
    for name, value in fields.items():
        setattr(release, name, value)
    release.save()
