"""Finds environments that still run a release which was rolled back in another environment of the service."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import F, JSONField, OuterRef, QuerySet, Subquery
from django.db.models.functions import JSONObject
from django.utils.dateparse import parse_datetime

from apps.accounts.permissions import Scope, Visibility
from apps.core.database_functions import database_function
from apps.deployments.models import Deployment, Environment, RunPurpose, build_purpose_filter
from apps.releases.tracking.live_status import get_live_status
from apps.releases.verdicts import select_live_release_rollbacks, was_skipped


@dataclass(frozen=True)
class RollbackOrigin:
    """The latest rollback elsewhere of an environment's live release. Empty if the viewer may not see it."""

    environment_id: UUID | None = None
    environment_name: str = ""
    target_id: UUID | None = None
    rolled_back_by: str = ""
    rolled_back_at: datetime | None = None
    is_skipped: bool = False  # that rollback only passed over the release


@dataclass(frozen=True)
class StillRunningWarning:
    """A rolled-back release, and the environments in which it is still live."""

    origin: RollbackOrigin
    environments: list[Environment]

    @property
    def deployment(self) -> Deployment | None:
        return self.environments[0].live

    @property
    def is_in_doubt(self) -> bool:
        """Whether the release may no longer be live in one of the environments."""
        return any(get_live_status(environment).is_in_doubt for environment in self.environments)


def annotate_rollback_origin(environments: QuerySet[Environment]) -> QuerySet[Environment]:
    """Add the annotation that `get_rollback_origin` reads, without an additional query."""
    return environments.annotate(rollback_origin=_build_origin_subquery())


@database_function(Environment, JSONField())
def _build_origin_subquery() -> Subquery:
    """Select, as JSON, the latest rollback of the outer environment's live release in another environment."""
    rolled_back = select_live_release_rollbacks().exclude(environment=OuterRef("pk"))
    origins = rolled_back.order_by(F("rolled_back_at").desc(nulls_last=True), "pk").values_list(
        JSONObject(
            environment="environment_id",
            name="environment__name",
            target="rolled_back_to_id",
            by="rolled_back_by",
            at="rolled_back_at",
            skipped=was_skipped(),
        )
    )
    return Subquery(origins[:1])


def get_rollback_origin(environment: Any, visibility: Visibility) -> RollbackOrigin | None:
    """Return where else the environment's live release was rolled back, or None if it was not.

    `environment` must come from a queryset passed through `annotate_rollback_origin`.
    """
    origin = environment.rollback_origin
    if origin is None or environment.archived_at:
        return None
    environment_id = UUID(origin["environment"])
    if not visibility.includes(Scope(environment.service_id, environment_id)):
        return RollbackOrigin(is_skipped=origin["skipped"])  # reveal that there was a rollback, but not where
    return RollbackOrigin(
        environment_id=environment_id,
        environment_name=origin["name"],
        target_id=UUID(origin["target"]) if origin["target"] else None,
        rolled_back_by=origin["by"],
        rolled_back_at=parse_datetime(origin["at"] or ""),
        is_skipped=origin["skipped"],
    )


def list_warnings(environments: QuerySet[Environment], visibility: Visibility) -> list[StillRunningWarning]:
    """Return the warnings for these environments, which the caller has limited to the visible ones."""
    affected = annotate_rollback_origin(environments).filter(rollback_origin__isnull=False)  # type: ignore[misc]
    return group_warnings(affected.select_related("service", "live").order_by("service__name", "name"), visibility)


def group_warnings(environments: Iterable[Any], visibility: Visibility) -> list[StillRunningWarning]:
    """Return one warning for each release that is still live after being rolled back in another environment.

    `environments` must come from `annotate_rollback_origin`. Production environments are listed first. One whose own
    rollback has been approved, such as a later stage of a coordinated one, needs no warning.
    """
    warnings: dict[UUID, StillRunningWarning] = {}
    affected = [environment for environment in environments if environment.rollback_origin]
    handled_ids = _list_being_rolled_back(affected) if affected else []
    for environment in sorted(affected, key=lambda environment: not environment.is_production):
        if environment.pk not in handled_ids and (origin := get_rollback_origin(environment, visibility)):
            warning = warnings.setdefault(environment.live.release_id, StillRunningWarning(origin, []))
            warning.environments.append(environment)
    return list(warnings.values())


def _list_being_rolled_back(environments: Sequence[Environment]) -> list[UUID]:
    rows = Environment.objects.filter(pk__in=[environment.pk for environment in environments]).filter(
        build_purpose_filter(RunPurpose.ROLL_BACK, prefix="rollbacks__"),  # a reverse relation from a higher app
        rollbacks__previous=F("live"),
        rollbacks__state__in=("queued", "running"),
    )
    return list(rows.values_list("pk", flat=True))
