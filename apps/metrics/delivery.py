"""Delivery metrics per service: deployment frequency, change failure rate and recovery time. Read-only.

The unit is the release, so one that reaches several production environments counts once, and so does its failure.
docs/respond/monthly-report.md states the method. The number of queries is constant.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from statistics import median
from typing import Any, NamedTuple
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Case, Exists, F, Min, OuterRef, Q, QuerySet, Subquery, When, prefetch_related_objects
from django.db.models.functions import Coalesce, JSONObject, Least
from django.utils import timezone

from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.core.array_lookups import match_ids
from apps.deployments.models import PURPOSE_FIELDS, Deployment, Environment, RunPurpose, Service, non_production_filter
from apps.incidents.causes import get_causes
from apps.incidents.duplicates import select_survivor_field
from apps.incidents.impact import copy_for_viewer, get_recovery
from apps.incidents.models import Incident
from apps.metrics.definitions import TIME_TO_ROLLBACK
from apps.metrics.report import to_number
from apps.metrics.selection import Selection
from apps.releases.tracking import MAX_CLOCK_SKEW
from apps.releases.verdicts import filter_service_wide_rollbacks
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_planned_effects
from apps.rollbacks.states import RollbackState

# What `Failure` and `get_recovery` read of an incident.
RECOVERY_FIELDS = (
    *("organisation", "environment", "started_at", "resolved_at", "marked_resolved_at"),
    *("rto_minutes", "service__rto_minutes"),
)


@dataclass(frozen=True)
class ReleaseOutcome:
    """A release's first production deployment. `recovery_time` is None unless it failed and has recovered."""

    service_id: UUID
    version: str
    deployed_at: datetime
    has_failed: bool
    recovery_time: timedelta | None


@dataclass(frozen=True)
class DeliveryMetrics:
    """One service's metrics. `tracked_days` is the number of days in the period for which deployments are known."""

    service: Service
    tracked_days: int
    releases: list[ReleaseOutcome]

    @property
    def deployments(self) -> int:
        return len(self.releases)

    @property
    def failures(self) -> int:
        return sum(release.has_failed for release in self.releases)

    @property
    def recovery_times(self) -> list[timedelta]:
        return [release.recovery_time for release in self.releases if release.recovery_time is not None]

    @property
    def deployments_per_week(self) -> float | None:
        return round(7 * self.deployments / self.tracked_days, 2) if self.tracked_days else None

    @property
    def change_failure_percent(self) -> float | None:
        return round(100 * self.failures / self.deployments, 1) if self.deployments else None

    @property
    def recovery_minutes(self) -> float | None:
        """The median recovery time."""
        seconds = [duration.total_seconds() for duration in self.recovery_times]
        return to_number(timedelta(seconds=median(seconds))) if seconds else None

    @property
    def recovery_label(self) -> str:
        return TIME_TO_ROLLBACK.format_value(self.recovery_minutes)


class _FirstDeployment(NamedTuple):
    service_id: UUID
    release_id: UUID | None
    version: str
    deployed_at: datetime
    suspect_ids: list[str]  # the release's production deployments that have a rollback or an incident


@dataclass
class Failure:
    """What is known about a failed release: its incidents, and when each rollback of it was complete."""

    incidents: set[Incident] = field(default_factory=set)
    rollback_times: list[datetime] = field(default_factory=list)

    def get_recovery_time(self, deployed_at: datetime, *, is_live: bool) -> timedelta | None:
        """Return the time from the start of the release's failure until recovery, or None if it has not recovered."""
        first_incident_at = min((incident.started_at for incident in self.incidents), default=deployed_at)
        started_at = max(deployed_at, first_incident_at)  # a release cannot fail before it is deployed
        recovery_times = [get_recovery(incident).recovered_at for incident in self.incidents]
        # Earlier versions stored no recovery and counted the end of the rollback, so their figures stay as they were.
        lacks_recovery = all(incident.resolved_at and not incident.rto_minutes for incident in self.incidents)
        if lacks_recovery and self.rollback_times and not is_live:
            recovered_at = max(self.rollback_times)
        elif recovery_times and all(recovery_times):
            recovered_at = max(filter(None, recovery_times))
        else:
            return None
        if recovered_at < started_at:  # inconsistent times give no usable duration
            return None
        return recovered_at - started_at


def build_delivery_metrics(selection: Selection) -> list[DeliveryMetrics]:
    """Return the metrics of each service with a visible production environment, most deployments first."""
    if selection.is_non_production:
        return []
    # Load the IDs instead of nesting subqueries, which Postgres repeats for every row when its statistics are stale.
    environment_ids = []
    active_service_ids = set()
    live_release_ids = set()
    environments = _select_environments(selection).values_list("pk", "service", "live__release", "archived_at")
    for environment_id, service_id, live_release_id, archived_at in environments:
        environment_ids.append(environment_id)
        if not archived_at:
            active_service_ids.add(service_id)
            live_release_ids.add(live_release_id)

    first_deployments = _list_first_deployments(environment_ids, selection)
    tracked_since_by_service = _get_tracking_starts(environment_ids, selection)
    suspect_ids = [UUID(pk) for deployment in first_deployments for pk in deployment.suspect_ids]
    suspects = Deployment.objects.filter(match_ids("pk", suspect_ids))
    failures_by_release = _collect_failures(suspects, selection.visibility) if suspect_ids else {}

    releases_by_service: dict[UUID, list[ReleaseOutcome]] = defaultdict(list)
    for service_id, release_id, version, deployed_at, _ in first_deployments:
        failure = failures_by_release.get(release_id) if release_id else None
        is_live = release_id in live_release_ids
        recovery_time = failure.get_recovery_time(deployed_at, is_live=is_live) if failure else None
        outcome = ReleaseOutcome(
            service_id, version, deployed_at, has_failed=bool(failure), recovery_time=recovery_time
        )
        releases_by_service[service_id].append(outcome)

    # An active service is listed even without deployments in the period.
    services = Service.objects.filter(pk__in={*releases_by_service, *active_service_ids})
    rows = [
        DeliveryMetrics(
            service,
            tracked_days=_count_tracked_days(selection, tracked_since_by_service.get(service.pk)),
            releases=releases_by_service[service.pk],
        )
        for service in services.only("slug", "name", "rto_minutes")
    ]
    return sorted(rows, key=lambda row: (-row.deployments, row.service.slug))


def _select_environments(selection: Selection) -> QuerySet[Environment]:
    production = Environment.objects.filter(organisation=selection.organisation).exclude(non_production_filter())
    visible = filter_by_visibility(production, selection.visibility)
    return visible.filter(service__slug__or_former=selection.service) if selection.service else visible


def _list_first_deployments(environment_ids: list[UUID], selection: Selection) -> list[_FirstDeployment]:
    """Return each release's first deployment to one of these environments, if it is in the selected period."""
    production = Deployment.objects.filter(match_ids("environment", environment_ids)).order_by()
    is_earlier = Q(deployed_at__lt=OuterRef("deployed_at"))
    wins_tie = Q(deployed_at=OuterRef("deployed_at"), pk__lt=OuterRef("pk"))
    has_run = Exists(Rollback.objects.filter(previous=OuterRef("pk")))
    has_incident = Exists(Incident.objects.filter(suspect=OuterRef("pk")))
    # As an array, a release's deployments are read through its index. As a join, all deployments would be hashed.
    same_release = production.filter(release=OuterRef("release")).values_list(
        JSONObject(
            id="pk",
            is_earlier=_match_went_live() & (is_earlier | wins_tie),
            is_suspect=~Q(rolled_back_by="") | Q(has_run) | Q(has_incident),
        )
    )

    # Polling the provider also finds deployments from before the portal tracked the environment. They do not count.
    was_found_by_polling = Q(discovered=True)
    was_live_when_first_seen = Q(already_live_at__isnull=False)
    predates_tracking = was_live_when_first_seen | Q(deployed_at__lt=F("environment__created_at"))
    start, end = selection.bounds
    rows = (
        production.filter(_match_went_live(), deployed_at__gte=start, deployed_at__lt=end)
        .exclude(was_found_by_polling & predates_tracking)
        .values_list("service", "release", "version", "deployed_at", ArraySubquery(same_release))
    )
    first_deployments = []
    for service_id, release_id, version, deployed_at, siblings in rows:
        if not any(sibling["is_earlier"] for sibling in siblings):
            suspect_ids = [sibling["id"] for sibling in siblings if sibling["is_suspect"]]
            first_deployments.append(_FirstDeployment(service_id, release_id, version, deployed_at, suspect_ids))
    return first_deployments


def _match_went_live() -> Q:
    """Match the deployments that are known or assumed to have served traffic."""
    was_served = Q(served_at__isnull=False)
    was_rolled_back = ~Q(rolled_back_by="")
    # A deployment that was registered with a past date could not be observed, so assume that it went live.
    is_imported_history = Q(discovered=False, deployed_at__lt=F("created_at") - MAX_CLOCK_SKEW)
    return was_served | was_rolled_back | is_imported_history


def _get_tracking_starts(environment_ids: list[UUID], selection: Selection) -> dict[UUID, datetime | None]:
    """Map each service to the time since which the portal knows its deployments.

    A deployment found by polling counts from when it was found. A registered one may be backdated.
    Any time before the selected period stands for all earlier ones, so that older history need not be read.
    """
    start, _ = selection.bounds
    known_since = Case(When(discovered=True, then="created_at"), default=Least("deployed_at", "created_at"))
    deployments = Deployment.objects.filter(environment=OuterRef("pk")).annotate(known_since=known_since)
    times = deployments.values("known_since")
    before_period = times.filter(known_since__lt=start).order_by("deployed_at")
    since = Coalesce(Subquery(before_period[:1]), Subquery(times.order_by("known_since")[:1]))
    environments = Environment.objects.filter(pk__in=environment_ids)
    return dict(environments.order_by().values_list("service").annotate(since=Min(since)))


def _count_tracked_days(selection: Selection, tracked_since: datetime | None) -> int:
    """Return the number of days in the selected period, up to today, on which deployments were tracked."""
    if tracked_since is None:
        return 0
    first_day = max(selection.since, timezone.localdate(tracked_since, selection.zone))
    last_day = min(selection.until, timezone.localdate(timezone=selection.zone))
    return max(0, (last_day - first_day).days + 1)


def _collect_failures(deployments: QuerySet[Deployment], visibility: Visibility) -> Mapping[UUID, Failure]:
    """Map each release of these deployments that was rolled back, or caused an incident, to its failure."""
    runs = _list_release_rollbacks(deployments)
    # The incidents that blame one of the deployments (their `suspect`) or led to one of those runs.
    candidates = Incident.objects.filter(Q(suspect__in=deployments) | Q(pk__in={run.survivor_id for run in runs}))
    # `get_causes` omits incidents that say nothing about a release, such as drills and false alarms. It gets a query
    # without joins, because Postgres misjudges its cost and row count, and would make every join quadratic.
    is_cause = Q(pk=Subquery(get_causes().filter(pk=OuterRef("pk")).order_by().values("pk")[:1]))
    cause_ids = set(candidates.filter(is_cause).values_list("pk", flat=True))
    incidents = (
        Incident.objects.filter(match_ids("pk", cause_ids))
        .annotate(suspect_release_id=_select_release_id("suspect"))
        .select_related("service", "merged_into__service")
        .only(*RECOVERY_FIELDS, *(f"merged_into__{name}" for name in RECOVERY_FIELDS))
        .prefetch_related("affected_environments", "merged_into__affected_environments")
    )

    failures: dict[UUID, Failure] = defaultdict(Failure)
    survivors = {incident.pk: copy_for_viewer(incident.merged_into or incident, visibility) for incident in incidents}
    for incident in incidents:
        if incident.suspect_release_id:
            failures[incident.suspect_release_id].incidents.add(survivors[incident.pk])
    for run in runs:
        if run.survivor_id in survivors:
            failure = failures[run.previous_release_id]
            failure.incidents.add(survivors[run.survivor_id])
            if run.state == RollbackState.SUCCEEDED and run.finished_at:
                failure.rollback_times.append(run.finished_at)

    # A release that was rolled back outside the portal failed too, even if the rollback's time is unknown.
    external_rollbacks = _select_rolled_back(deployments).exclude(pk__in={run.previous_id for run in runs})
    for release_id, rolled_back_at in external_rollbacks.values_list("release", "rolled_back_at"):
        failure = failures[release_id]
        if rolled_back_at:
            failure.rollback_times.append(rolled_back_at)
    return dict(failures)


def _list_release_rollbacks(deployments: QuerySet[Deployment]) -> list[Any]:
    """Return the runs that began to switch from one of the deployments to another release."""
    runs = (
        Rollback.objects.with_purpose(RunPurpose.ROLL_BACK)
        .filter(first_call_at__isnull=False, previous__in=deployments)
        .annotate(
            previous_release_id=_select_release_id("previous"),
            target_release_id=_select_release_id("target"),
            survivor_id=select_survivor_field("id"),
        )
        .only("organisation", "plan", "effects", "previous", "state", "finished_at", *PURPOSE_FIELDS)
    )
    switches = [run for run in runs if run.target_release_id != run.previous_release_id]
    prefetch_related_objects([run for run in switches if run.effects is None], "plan", "organisation")
    return [run for run in switches if get_planned_effects(run).release]


def _select_release_id(deployment_field: str) -> Subquery:
    """Look up the release by the deployment's primary key. For a join, Postgres may read all deployments."""
    return Subquery(Deployment.objects.filter(pk=OuterRef(deployment_field)).values("release"))


def _select_rolled_back(deployments: QuerySet[Deployment]) -> QuerySet[Deployment]:
    """Return the deployments that were live when they were rolled back."""
    # A rollback from v3 to v1 gives both v3 and v2 the same `rolled_back_by` label, but only the later one was live.
    later_in_same_rollback = Deployment.objects.filter(
        environment=OuterRef("environment"),
        rolled_back_by=OuterRef("rolled_back_by"),
        deployed_at__gt=OuterRef("deployed_at"),
    )
    rolled_back = filter_service_wide_rollbacks(deployments)  # in production, any rollback to a different release
    return rolled_back.exclude(Exists(later_in_same_rollback))
