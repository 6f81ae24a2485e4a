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

from apps.core.array_lookups import EqualsAny
from apps.core.compiled_queries import compiled_query
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Release
from apps.releases.identity.grouping import DeploymentIdentity, get_release_fields, group_by_release
from apps.releases.identity.names import parse_name

MAX_VERSION_PATTERNS = 200  # beyond this, regrouping the whole service is cheaper than searching it
LINK_SQL = """
    UPDATE deployments_deployment deployment SET release_id = link.release_id, is_linked = true
      FROM unnest(%s::uuid[], %s::uuid[]) AS link (id, release_id) WHERE deployment.id = link.id
"""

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
    related = _load_related(service_id, unlinked)
    deployments_by_key = group_by_release(list(related))
    current_release_ids = [deployment.release_id for deployment in related if deployment.release_id]
    old_releases = _fetch_releases(service_id, list(deployments_by_key), current_release_ids)
    releases_by_key = _choose_releases(organisation_id, service_id, deployments_by_key, old_releases)

    unlinked_ids = {deployment.id for deployment in unlinked}
    were_moved = _move_deployments(deployments_by_key, releases_by_key, unlinked_ids=unlinked_ids)
    if not were_moved:
        return False
    if obsolete_releases := set(old_releases) - set(releases_by_key.values()):
        Release.objects.filter(pk__in=[release.pk for release in obsolete_releases], deployments=None).delete()
    return True


@compiled_query
def _lock_unlinked(service_id: UUID) -> QuerySet[Deployment, Any]:
    unlinked = Deployment.objects.filter(service_id=service_id, is_linked=False)
    return unlinked.select_for_update(no_key=True, skip_locked=True).values_list(*DeploymentIdentity._fields)


def _move_deployments(
    deployments_by_key: Groups, releases_by_key: Mapping[str, Release], *, unlinked_ids: set[UUID]
) -> bool:
    """Save each release and link its deployments to it. Both mappings are keyed by `Release.key`.

    The caller has locked the unlinked ones. Returns False and changes nothing if another transaction has locked any
    other deployment that must move.
    """
    release_ids = {
        member.id: releases_by_key[key].pk
        for key, members in deployments_by_key.items()
        for member in members
        if member.id in unlinked_ids or member.release_id != releases_by_key[key].pk
    }
    ids_to_lock = release_ids.keys() - unlinked_ids
    lockable = Deployment.objects.select_for_update(no_key=True, skip_locked=True)
    newly_locked = list(lockable.filter(pk__in=ids_to_lock).values_list("pk")) if ids_to_lock else []
    if len(newly_locked) < len(ids_to_lock):
        return False

    for key, release in releases_by_key.items():
        _update_release(release, get_release_fields(key, deployments_by_key[key]))
    Release.objects.bulk_create(release for release in releases_by_key.values() if release._state.adding)
    with connection.cursor() as cursor:
        cursor.execute(LINK_SQL, [list(release_ids), list(release_ids.values())])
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


def _load_related(service_id: UUID, seeds: set[DeploymentIdentity]) -> Collection[DeploymentIdentity]:
    """Return `seeds` and every deployment that shares part of its identity with them, directly or indirectly."""
    related = {deployment.id: deployment for deployment in seeds}
    frontier = seeds
    while frontier:
        frontier = _load_neighbours(service_id, frontier, excluded_ids=list(related))
        related |= {deployment.id: deployment for deployment in frontier}
    return related.values()


def _load_neighbours(
    service_id: UUID, seeds: Collection[DeploymentIdentity], *, excluded_ids: list[UUID]
) -> set[DeploymentIdentity]:
    """Return the deployments that share a commit, version, digest, provider ID or release with one of `seeds`."""
    prefixes = {seed.identity.commit_hash[:SHORT_COMMIT_LENGTH] for seed in seeds if seed.identity.commit_hash}
    digests = {seed.identity.digest for seed in seeds if seed.identity.digest}
    immutable_ids = [seed.immutable_id for seed in seeds if seed.immutable_id]
    release_ids = [seed.release_id for seed in seeds if seed.release_id]
    pattern = _build_version_pattern(seeds, hashes=prefixes | digests)  # a version can embed a commit or a digest
    rows = _fetch_neighbours(
        service_id, list(prefixes), pattern, list(digests), immutable_ids, release_ids, excluded_ids
    )
    return {DeploymentIdentity(*row) for row in rows}


@compiled_query
def _fetch_neighbours(
    service_id: UUID,
    commit_prefixes: list[str],
    version_pattern: str | None,
    digests: list[str],
    immutable_ids: list[str],
    release_ids: list[UUID],
    excluded_ids: list[UUID],
) -> QuerySet[Deployment, Any]:
    is_related = (
        Q(EqualsAny(Lower(Left("commit", SHORT_COMMIT_LENGTH)), commit_prefixes))
        | Q(version__iregex=version_pattern)
        | Q(EqualsAny("image_digest", digests))
        | Q(EqualsAny("immutable_id", immutable_ids))
        | Q(EqualsAny("release", release_ids))
    )
    neighbours = Deployment.objects.filter(is_related, service_id=service_id).exclude(EqualsAny("pk", excluded_ids))
    return neighbours.values_list(*DeploymentIdentity._fields)


def _build_version_pattern(deployments: Collection[DeploymentIdentity], hashes: set[str]) -> str | None:
    """Match version labels that contain the version number of one of `deployments`, or a commit or image hash."""
    numbers = {parse_name(deployment.version).number for deployment in deployments} - {""}
    if len(numbers) + len(hashes) > MAX_VERSION_PATTERNS:
        return ""  # matching everything is cheaper than such a long search
    patterns = [re.escape(hash_text) for hash_text in sorted(hashes)]
    if numbers:  # the lookarounds stop "1.2" from matching inside "11.2" or "1.2.3"
        patterns.append(rf"(?<![0-9.])(?:{'|'.join(map(re.escape, sorted(numbers)))})(?![0-9.])")
    return "|".join(patterns) or None  # None matches nothing


@compiled_query
def _fetch_releases(service_id: UUID, keys: list[str], ids: list[UUID]) -> QuerySet[Release]:
    return Release.objects.filter(Q(EqualsAny("key", keys)) | Q(EqualsAny("pk", ids)), service_id=service_id)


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


def _update_release(release: Release, fields: Mapping[str, object]) -> None:
    """Set the fields, and save a stored release if they differ."""
    if all(getattr(release, name) == value for name, value in fields.items()):
        return
    for name, value in fields.items():
        setattr(release, name, value)
    if not release._state.adding:
        release.save()
