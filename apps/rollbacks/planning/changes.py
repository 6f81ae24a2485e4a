"""What changed in environments around a failure. It names no cause, and calls no provider."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from operator import attrgetter
from uuid import UUID

from django.db.models import F, Q, QuerySet, Window
from django.db.models.functions import RowNumber
from django.db.models.lookups import IsNull

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.databases.observed_changes import ObservedChange, group_observed_changes
from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.releases.identity import has_same_build
from apps.releases.tracking import has_other_configuration
from apps.rollbacks.models import StoredChange
from apps.rollbacks.planning.schema_changes import format_names

MAX_CHANGE_AGE = timedelta(days=1)  # the release that was live when the failure began is listed however old it is
MAX_CHANGES_PER_SOURCE = 3
MAX_PERIODS = 12
MAX_DISCOVERY_DELAY = timedelta(minutes=1)  # between a sighting and the creation of its deployment's row


class ChangeKind(StrEnum):
    CODE = "code"
    CONFIGURATION = "configuration"
    SCHEMA = "schema"
    FLAGS = "flags"
    DEPENDENCY = "dependency"
    DATA = "data"
    OTHER = "other"


@dataclass(frozen=True)
class Change:
    kind: ChangeKind
    at: datetime
    text: str
    run_url: str = ""  # if the portal made the change
    run_reference: str = ""
    restorable_run_id: UUID | None = None  # if the run's flags can be turned back on
    restored_deployment_id: UUID | None = None  # if a deployment went live again

    def serialize(self) -> StoredChange:
        stored = StoredChange(kind=self.kind, at=self.at.isoformat(), text=self.text)
        if self.run_url:
            stored["run_url"] = self.run_url
            stored["run_reference"] = self.run_reference
        return stored


@dataclass(frozen=True)
class ChangeHistory:
    """An environment's latest live periods, up to `until` if that is set, and its schema changes. Oldest first."""

    environment: Environment
    periods: Sequence[LivePeriod]
    schema_changes: Sequence[ObservedChange]
    until: datetime | None

    def list_changes(self, started_at: datetime) -> list[Change]:
        """Return the changes since a day before a failure began, oldest first."""
        changes, desired = list(_iter_release_changes(self.periods, started_at)), self.environment.desired
        if self.until is None and desired and desired.pk != self.environment.live_id:
            changes += _iter_rollout_changes(desired)
        changes += map(_describe_schema_change, self.list_schema_changes(started_at, self.until))
        return sorted(changes, key=attrgetter("at"))

    def list_schema_changes(self, started_at: datetime, until: datetime | None) -> list[ObservedChange]:
        """Return the last few that may have happened between a day before a failure began and `until`."""
        recent = [row for row in self.schema_changes if row.observed_at >= started_at - MAX_CHANGE_AGE]
        return [row for row in recent if until is None or row.previous_read_at <= until][-MAX_CHANGES_PER_SOURCE:]


def load_histories(environments: Sequence[Environment], until: datetime | None = None) -> dict[UUID, ChangeHistory]:
    """Return each environment's history, by ID. Two queries."""
    environment_ids = [environment.pk for environment in environments]
    periods, schema_changes = _group_periods(environment_ids, until), group_observed_changes(environment_ids)
    return {row.pk: ChangeHistory(row, periods[row.pk], schema_changes[row.pk], until) for row in environments}


def _group_periods(environment_ids: list[UUID], until: datetime | None) -> dict[UUID, list[LivePeriod]]:
    by_environment: dict[UUID, list[LivePeriod]] = defaultdict(list)
    for period in _fetch_latest_periods(environment_ids, until):
        by_environment[period.environment_id].append(period)
    return by_environment


@compiled_query
def _fetch_latest_periods(environment_ids: list[UUID], until: datetime | None) -> QuerySet[LivePeriod]:
    has_started = Q(IsNull(until, True)) | Q(started_at__lte=until)
    periods = LivePeriod.objects.filter(match_ids("environment", environment_ids), has_started)
    position = Window(RowNumber(), partition_by="environment", order_by=F("started_at").desc())
    latest = periods.annotate(position=position).filter(position__lte=MAX_PERIODS).values("pk")
    return LivePeriod.objects.filter(pk__in=latest).select_related("deployment").defer("assets").order_by("started_at")


def _iter_release_changes(periods: Sequence[LivePeriod], started_at: datetime) -> Iterator[Change]:
    before = [period for period in periods if period.started_at <= started_at]
    recent = [period for period in before if period.started_at >= started_at - MAX_CHANGE_AGE] or before[-1:]
    later = [period for period in periods if period.started_at > started_at]
    listed = [*recent[-MAX_CHANGES_PER_SOURCE:], *later[-MAX_CHANGES_PER_SOURCE:]]
    for index, period in enumerate(periods):
        if period in listed:
            yield from _iter_period_changes(period, periods[:index])


def _iter_period_changes(period: LivePeriod, earlier: Sequence[LivePeriod]) -> Iterator[Change]:
    deployment, at = period.deployment, period.started_at
    version, previous = deployment.version, earlier[-1].deployment if earlier else None
    if any(row.deployment_id == deployment.pk for row in earlier):
        yield Change(ChangeKind.CODE, at, f"{version} was reported live again.", restored_deployment_id=deployment.pk)
        return
    is_new_build = previous is None or not has_same_build(previous, deployment)
    names = deployment.changed_variables
    is_reconfigured = names or (previous is not None and has_other_configuration(previous, deployment))
    if already_live_at := _get_already_live_time(period):
        yield Change(ChangeKind.CODE, already_live_at, f"{version} was already live when monitoring began.")
    elif is_new_build or (previous and previous.version != version):
        yield Change(ChangeKind.CODE, at, f"{version} was reported live.")
    elif not is_reconfigured:
        yield Change(ChangeKind.CODE, at, f"{version} was deployed again.")
    if is_reconfigured:
        subject = format_names(names) if names else "the configuration"
        yield Change(ChangeKind.CONFIGURATION, at, f"A change to {subject} was reported.")
    if deployment.migrations and is_new_build:
        migrations = format_names([migration["id"] for migration in deployment.migrations])
        yield Change(ChangeKind.SCHEMA, at, f"{version} was registered with {migrations}.")
    if flags := list_new_flags(deployment, previous):
        yield Change(ChangeKind.FLAGS, at, f"{version} added {format_names(flags)}.")


def _get_already_live_time(period: LivePeriod) -> datetime | None:
    """Return when monitoring began, if the deployment's first period was backdated to before that.

    Going live again clears `already_live_at`. The period then still starts before the deployment was discovered.
    """
    deployment = period.deployment
    is_backdated = period.started_at == deployment.deployed_at < deployment.created_at - MAX_DISCOVERY_DELAY
    return deployment.already_live_at or (deployment.created_at if deployment.discovered and is_backdated else None)


def _iter_rollout_changes(incoming: Deployment) -> Iterator[Change]:
    if incoming.served_at is None:  # an earlier release's rollout has no time of its own
        yield Change(ChangeKind.CODE, incoming.deployed_at, f"The rollout of {incoming.version} began.")


def _describe_schema_change(change: ObservedChange) -> Change:
    names = f"{change.names[0]} and others" if change.object_count > 1 else change.names[0]
    return Change(ChangeKind.SCHEMA, change.observed_at, f"The schema changed: {names}.")


def list_new_flags(deployment: Deployment, previous: Deployment | None) -> list[str]:
    return [flag for flag in deployment.flags if previous is None or flag not in previous.flags]
