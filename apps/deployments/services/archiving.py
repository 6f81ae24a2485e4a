"""Archives and restores services and environments.

Archiving sets only `archived_at`. Freezes, pins, approval rules, connections and the production status of provider
accounts are left in force, so that it cannot be used to get around them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts.permissions import Actor, Principal, can_see
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.core.hooks import HookList
from apps.deployments import events, permissions
from apps.deployments.models import Environment, Service
from apps.deployments.services.archive_guard import ArchivedError, lock_for_archiving
from apps.timeline.audit_log import record_event

MAX_NAMED_BLOCKERS = 5  # in an error message


@dataclass(frozen=True)
class ArchiveBlocker:
    """Unfinished work that prevents archiving, such as "INC-7" with the state "is open"."""

    reference: str
    state: str
    url: str


BlockerSource = Callable[[Sequence[Environment]], Iterable[ArchiveBlocker]]
_blocker_sources: HookList[BlockerSource] = HookList("archive blocker")


def register_archive_blocker(source: BlockerSource) -> None:
    """Register a callback that lists the unfinished work in some environments. Call it from `registrations.py`."""
    _blocker_sources.append(source)


def list_blockers(environments: Sequence[Environment]) -> list[ArchiveBlocker]:
    """Return the open incidents and unfinished runs in the environments."""
    return [blocker for source in _blocker_sources for blocker in source(environments)]


def get_dependents(service: Service, person: Principal) -> QuerySet[Service]:
    """Return the active services visible to `person` that depend on the service."""
    dependents = Service.objects.visible_to(person).active().filter(dependencies__internal_service=service)
    return dependents.distinct().order_by("name")


@transaction.atomic
def archive_service(service: Service, *, by: Actor) -> None:
    """Archive a service with its active environments. Idempotent. Raises ForbiddenError or ApplicationError."""
    service = _lock_service(service, by)
    if service.archived_at:
        return
    service.archived_at = timezone.now()
    environments = list(service.environments.active().order_by("pk"))
    _require_archivable(service, environments, by)
    service.save(update_fields=["archived_at"])
    service.environments.active().update(archived_at=service.archived_at)
    record_event(events.SERVICE_ARCHIVED, service, by=by, service=service.name)


@transaction.atomic
def restore_service(service: Service, *, by: Actor) -> None:
    """Restore a service and the environments that were archived with it. Idempotent. Raises ForbiddenError."""
    service = _lock_service(service, by)
    if service.archived_at is None:
        return
    archived_with_service = service.environments.filter(archived_at=service.archived_at)
    archived_with_service.update(archived_at=None)
    service.archived_at = None
    service.save(update_fields=["archived_at"])
    record_event(events.SERVICE_RESTORED, service, by=by, service=service.name)


@transaction.atomic
def archive_environment(environment: Environment, *, by: Actor) -> None:
    """Archive an environment. Idempotent. Raises ForbiddenError or ApplicationError."""
    service = _lock_service(environment.service, by)
    environment = service.environments.get(pk=environment.pk)
    if environment.archived_at:
        return
    _require_archivable(environment, [environment], by)
    environment.archived_at = timezone.now()
    environment.save(update_fields=["archived_at"])
    record_event(events.ENVIRONMENT_ARCHIVED, environment, by=by, service=service.name, environment=environment.name)


@transaction.atomic
def restore_environment(environment: Environment, *, by: Actor) -> None:
    """Restore an environment. Idempotent. Raises ForbiddenError, or ArchivedError while its service is archived."""
    service = _lock_service(environment.service, by)
    if service.archived_at:
        raise ArchivedError(service)
    restored_count = service.environments.archived().filter(pk=environment.pk).update(archived_at=None)
    if restored_count:
        record_event(
            events.ENVIRONMENT_RESTORED, environment, by=by, service=service.name, environment=environment.name
        )


def _lock_service(service: Service, by: Actor) -> Service:
    """Check the permission, then block new work in the service and return a fresh instance."""
    permissions.may_manage_services(by).raise_if_denied()
    lock_for_archiving(service.pk)
    return Service.objects.get(pk=service.pk)


def _require_archivable(subject: Service | Environment, environments: Sequence[Environment], by: Actor) -> None:
    if not all(can_see(by, environment) for environment in environments):
        raise ForbiddenError(f"Archiving {subject} requires access to all of its environments. Nothing was changed.")
    if blockers := list_blockers(environments):
        summary = ", ".join(f"{blocker.reference} {blocker.state}" for blocker in blockers[:MAX_NAMED_BLOCKERS])
        raise ApplicationError(
            f"{subject} cannot be archived while {summary}. Nothing was changed. Resolve its incidents, and finish or "
            "cancel its rollbacks first.",
            code="in_use",
            blockers=[blocker.reference for blocker in blockers],
        )
