"""The services that a rollback can affect because they depend on its service, directly or through others.

They are looked up for each viewer instead of being stored in the plan, because viewers see different services.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator
from dataclasses import dataclass
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import Principal
from apps.deployments.models import Dependency, Service


@dataclass(frozen=True)
class Dependent:
    """A dependent service. For an indirect one, `via` is its own dependency on the shortest path, if visible."""

    service: Service
    is_direct: bool
    via: Service | None


def list_dependents(service: Service, viewer: Principal) -> list[Dependent]:
    """Return the visible, active services that depend on `service`, direct ones first. At most two queries."""
    dependency_by_dependent = dict(_walk_dependents(service))
    visible_services = Service.objects.visible_to(viewer).in_bulk(dependency_by_dependent)
    dependents = []
    for dependent_id, dependency_id in dependency_by_dependent.items():
        if dependent_id in visible_services:
            is_direct = dependency_id == service.pk
            via = visible_services.get(dependency_id)  # the intermediate service, if there is a visible one
            dependents.append(Dependent(visible_services[dependent_id], is_direct, via))
    return sorted(dependents, key=lambda dependent: (not dependent.is_direct, dependent.service.name.casefold()))


def _walk_dependents(service: Service) -> Iterator[tuple[UUID, UUID]]:
    """Yield (dependent, dependency) IDs breadth-first. Each service is visited once, so cycles end."""
    edges = Dependency.objects.filter(
        organisation_id=service.organisation_id, internal_service__isnull=False, service__archived_at=None
    )
    dependent_ids = defaultdict(list)
    for dependency_id, dependent_id in edges.order_by("service_id").values_list("internal_service_id", "service_id"):
        dependent_ids[dependency_id].append(dependent_id)

    visited_ids = {service.pk}
    pending_ids = deque([service.pk])
    while pending_ids:
        dependency_id = pending_ids.popleft()
        for dependent_id in dependent_ids[dependency_id]:
            if dependent_id not in visited_ids:
                visited_ids.add(dependent_id)
                pending_ids.append(dependent_id)
                yield dependent_id, dependency_id


def list_cached_dependents(service: Service, viewer: Person) -> list[Dependent]:
    """Return the service's dependents. Cached on the instance, because a page lists them in several places."""
    cache: dict[UUID, list[Dependent]] = service.__dict__.setdefault("_dependents_cache", {})
    if viewer.pk not in cache:
        cache[viewer.pk] = list_dependents(service, viewer)
    return cache[viewer.pk]
