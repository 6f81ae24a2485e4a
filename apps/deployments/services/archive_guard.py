"""Refuses new work in an archived environment, also when it is archived concurrently."""

from __future__ import annotations

from uuid import UUID

from apps.core.exceptions import ApplicationError
from apps.core.locks import advisory_lock
from apps.deployments.models import Environment, Service


class ArchivedError(ApplicationError):
    """The service or environment is archived."""

    def __init__(self, subject: Service | Environment) -> None:
        super().__init__(f"{format_archived_reason(subject)} Nothing was changed.", code="archived")


def format_archived_reason(subject: Service | Environment) -> str:
    return f"{subject} is archived. An administrator can restore it on the service's page."


def lock_if_active(environment: Environment) -> bool:
    """Return False if the environment is archived. Otherwise it cannot be archived until the transaction ends."""
    advisory_lock(f"archive:{environment.service_id}", shared=True)
    return not Environment.objects.archived().filter(pk=environment.pk).exists()


def require_active(environment: Environment) -> None:
    """Raise ArchivedError unless `lock_if_active` succeeds. Call it in the transaction that creates the work."""
    if not lock_if_active(environment):
        raise ArchivedError(environment)


def require_active_service(service: Service) -> None:
    """Raise ArchivedError if the service is archived, and block archiving until the caller's transaction ends."""
    advisory_lock(f"archive:{service.pk}", shared=True)
    if Service.objects.archived().filter(pk=service.pk).exists():
        raise ArchivedError(service)


def require_locked_active(environment: Environment) -> None:
    """Raise ArchivedError if the environment, whose row the caller has already locked, is archived.

    Unlike `require_active`, this does not take the advisory lock for archiving. Archiving takes that lock before the
    row lock, so taking it here could deadlock.
    """
    if environment.archived_at:
        raise ArchivedError(environment)


def lock_for_archiving(service_id: UUID) -> None:
    """Wait for the transactions that are creating work in the service, and block new ones. Take it first."""
    advisory_lock(f"archive:{service_id}")
