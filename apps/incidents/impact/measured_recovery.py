"""Whether measurements may stand in for the resolution of an incident that is still open.

Release verification and the public status page both need this, because an incident can stay open long after its
failure has ended. Passing checks prove nothing about a problem that they cannot see, so every report of impact,
beginning with the declaration, must coincide with a failure that was measured.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Exists, OuterRef, Q, QuerySet, Subquery

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import LivePeriod, VerificationState
from apps.health.conditions import list_conditions
from apps.health.models import Condition, ConditionKind, ReleaseObservation
from apps.health.samples import MAX_WINDOW
from apps.incidents import events
from apps.incidents.impact.breaches import is_breach
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

MAX_REPORT_LEAD = timedelta(minutes=5)  # a person can notice a failure before the checks do
MAX_DECLARATION_DELAY = timedelta(hours=1)  # after a failure has ended, a later declaration is a new report
JOINING_KINDS = (events.ENVIRONMENT_ADDED.name, events.MOVED.name)
REPORT_KINDS = (events.REOPENED.name, events.SEVERITY_CHANGED.name, events.IMPACT_CHANGED.name)
# Stored names from the rollbacks and playbooks apps, which this one cannot import.
DECISION_KIND, DATA_SYMPTOM = "way.chosen", "data"
DATA_OPERATIONS = ("restore_data", "change_data")  # a schema repair is neither


class TimeRange(NamedTuple):
    """A period that includes both of its ends. `until` is None while it lasts."""

    since: datetime
    until: datetime | None

    def overlaps(self, other: TimeRange) -> bool:
        return self.since <= (other.until or self.since) and other.since <= (self.until or other.since)


class BlindSpot(StrEnum):
    """Why passing checks cannot show that an incident is over."""

    DATA_OR_PRIVACY = "data_or_privacy"
    NOT_MEASURED = "not_measured"
    IMPACT_REPORTED = "impact_reported"

    @property
    def description(self) -> str:
        """A clause about the incident, for readers with internal access to it."""
        return {
            BlindSpot.DATA_OR_PRIVACY: "it concerns data or privacy",
            BlindSpot.NOT_MEASURED: "the checks did not detect it",
            BlindSpot.IMPACT_REPORTED: "impact was reported that the checks did not detect",
        }[self]


@dataclass(frozen=True)
class MeasuredRecovery:
    """What measurements say about an open incident in one environment. With a `blind_spot`, they say nothing.

    `ended_at` is when its latest failure ended, if it has.
    """

    affected: AffectedEnvironment
    blind_spot: BlindSpot | None = None
    ended_at: datetime | None = None


class _LiveRange(NamedTuple):
    since: datetime
    until: datetime | None
    has_regression: bool
    passed_at: datetime | None  # when it began an observation that passed, if it has shown no regression since
    follows_failure: bool  # the previous release was failing when this one replaced it


@dataclass(frozen=True)
class _History:
    """The records of one incident and its merged duplicates, and of one environment's releases and conditions."""

    affected: AffectedEnvironment
    duplicates: Sequence[Incident]
    audit_events: Sequence[Any]
    user_report_times: Sequence[datetime]
    releases: Sequence[_LiveRange]
    conditions: Sequence[Condition]
    concerns_data: bool
    has_firing_alert: bool

    def assess(self) -> MeasuredRecovery:
        incident = self.affected.incident
        # Stopping the errors neither repairs data nor takes back a disclosure.
        if incident.privacy_at_risk or self.concerns_data:
            return MeasuredRecovery(self.affected, BlindSpot.DATA_OR_PRIVACY)
        ended_at, affected_since = self.affected.measured_recovery_at, self.affected.affected_since
        failures = [*self._iter_breaches(), *self._iter_failed_releases()]
        if ended_at:  # a release that failed verification can be mitigated while it stays live
            failures = [
                TimeRange(row.since, min(row.until or ended_at, ended_at)) for row in failures if row.since <= ended_at
            ]
        declarations = list(self._iter_declarations())
        if not all(any(row.overlaps(declaration) for row in failures) for declaration in declarations):
            return MeasuredRecovery(self.affected, BlindSpot.NOT_MEASURED)
        # A person can state any start, so one that reaches back to an old failure proves nothing.
        reports = [TimeRange(row.until - MAX_DECLARATION_DELAY, row.until) for row in declarations if row.until]
        reports += [TimeRange(at, at) for at in self._iter_report_times()]
        if not all(any(row.overlaps(report) for row in failures) for report in reports):
            return MeasuredRecovery(self.affected, BlindSpot.IMPACT_REPORTED)
        # No recovery is stored for a failure that was replaced before the incident had seen a breach.
        if not ended_at and not self.affected.has_breach and all(row.until for row in failures):
            replaced_at = max(row.until for row in failures if row.until)
            if affected_since > replaced_at:  # a responder has said that the fix did not work
                return MeasuredRecovery(self.affected, BlindSpot.IMPACT_REPORTED)
            ended_at = None if self.has_firing_alert else replaced_at
        return MeasuredRecovery(self.affected, ended_at=ended_at)

    def _iter_breaches(self) -> Iterator[TimeRange]:
        declared_at = min(incident.declared_at for incident in (self.affected.incident, *self.duplicates))
        for condition in self.conditions:
            is_measured = is_breach(condition) or condition.kind == ConditionKind.ROLLOUT
            if is_measured and (condition.until or declared_at) >= declared_at:
                # A report from before a release went live is not about that release's failure.
                release_times = [release.since for release in self.releases if release.since <= condition.since]
                yield TimeRange(max([condition.since - MAX_REPORT_LEAD, *release_times]), condition.until)

    def _iter_failed_releases(self) -> Iterator[TimeRange]:
        """Verification also finds failures that exceed no threshold, or that ended before the declaration."""
        for previous, release in zip([None, *self.releases], self.releases, strict=False):
            if release.has_regression:
                yield TimeRange(release.since, release.passed_at or release.until)
            if release.follows_failure and previous:
                yield TimeRange(max(previous.since, release.since - MAX_WINDOW), release.since)

    def _iter_declarations(self) -> Iterator[TimeRange]:
        """Yield the time from each incident's stated start until it was declared for this environment."""
        incident = self.affected.incident
        joined_times = [event.time for event in self._list_events(JOINING_KINDS)]
        yield TimeRange(incident.started_at, max([incident.declared_at, *joined_times]))
        for duplicate in self.duplicates:
            if duplicate.environment_id == self.affected.environment_id:
                yield TimeRange(duplicate.started_at, duplicate.declared_at)

    def _iter_report_times(self) -> Iterator[datetime]:
        # Declaring an incident also links the user reports of the preceding hour.
        yield from (at for at in self.user_report_times if at > self.affected.incident.declared_at)
        for event in self._list_events(REPORT_KINDS):
            if event.kind == events.SEVERITY_CHANGED.name:
                change = events.SeverityChangeDetails.parse(event.details)
                if change.after > change.before:  # lowered, since P0 sorts first
                    continue
            yield event.time

    def _list_events(self, kinds: Collection[str]) -> list[Any]:
        """Return the events about the whole incident or about this environment."""
        subject_ids = {str(self.affected.incident_id), str(self.affected.environment_id)}
        return [event for event in self.audit_events if event.kind in kinds and event.subject_id in subject_ids]


def assess_recoveries(rows: Sequence[AffectedEnvironment]) -> list[MeasuredRecovery]:
    """Assess open incidents in the given environments, in order. Eight queries, or none without rows."""
    if not rows:
        return []
    incident_ids = {row.incident_id for row in rows}
    duplicates = list(Incident.objects.filter(merged_into__in=incident_ids))
    data_ids = _find_data_incidents({*incident_ids, *(duplicate.pk for duplicate in duplicates)})
    audit_events = Event.objects.filter(incident__in=incident_ids, kind__in=(*JOINING_KINDS, *REPORT_KINDS))
    audit_events = audit_events.annotate(time=corrected_time())
    # `alerts` and `user_reports` are reverse relations from a higher app.
    firing = Incident.objects.filter(
        pk__in=incident_ids, alerts__isnull=False, alerts__ended_at=None, alerts__connection__removed_at=None
    ).values_list("pk", "alerts__environment")
    reports = Incident.objects.filter(pk__in=incident_ids, user_reports__isnull=False).values_list(
        "pk", "user_reports__environment", "user_reports__reported_at"
    )
    since = min(incident.started_at for incident in (*(row.incident for row in rows), *duplicates))
    environment_ids = {row.environment_id for row in rows}
    releases = _load_releases(environment_ids, since - MAX_WINDOW)
    conditions = list_conditions(environment_ids, since)

    recoveries = []
    for row in rows:
        own_duplicates = [duplicate for duplicate in duplicates if duplicate.merged_into_id == row.incident_id]
        history = _History(
            affected=row,
            duplicates=own_duplicates,
            audit_events=[event for event in audit_events if event.incident_id == row.incident_id],
            user_report_times=[at for *key, at in reports if key == [row.incident_id, row.environment_id]],
            releases=releases[row.environment_id],
            conditions=conditions[row.environment_id],
            concerns_data=any(incident.pk in data_ids for incident in (row.incident, *own_duplicates)),
            has_firing_alert=(row.incident_id, row.environment_id) in firing,
        )
        recoveries.append(history.assess())
    return recoveries


def filter_unrecovered(rows: Sequence[AffectedEnvironment]) -> list[AffectedEnvironment]:
    """Return the rows without a measured recovery. No query if each is still in breach."""
    # A run in progress may be restoring data, and its effects are stored only when it ends.
    settled = [row for row in rows if row.incident.state != IncidentState.ROLLING_BACK]
    candidates = [row for row in settled if not row.is_in_breach]
    # Rows are compared by key, because a primary environment's may be unsaved.
    recovered = {
        (recovery.affected.incident_id, recovery.affected.environment_id)
        for recovery in assess_recoveries(candidates)
        if recovery.ended_at
    }
    return [row for row in rows if (row.incident_id, row.environment_id) not in recovered]


def _find_data_incidents(incident_ids: Collection[UUID]) -> set[UUID | None]:
    """Return the incidents that were last triaged as data loss, or in which a run set out to overwrite data."""
    decisions = Event.objects.filter(incident__in=incident_ids, kind=DECISION_KIND).order_by("seq")
    latest_symptoms = dict(decisions.values_list("incident", "details__answers__wrong"))
    overwrites_data = Q()
    for operation in DATA_OPERATIONS:
        overwrites_data |= Q(rollbacks__effects__contains=[{"operation": operation}])
    restored = Incident.objects.filter(overwrites_data, pk__in=incident_ids, rollbacks__approved_at__isnull=False)
    triaged_ids = {pk for pk, symptom in latest_symptoms.items() if symptom == DATA_SYMPTOM}
    return {*triaged_ids, *restored.values_list("pk", flat=True)}


def _load_releases(environment_ids: Collection[UUID], since: datetime) -> dict[UUID, list[_LiveRange]]:
    """Return the releases that have been live since then, oldest first, by environment ID."""
    releases: dict[UUID, list[_LiveRange]] = defaultdict(list)
    for environment_id, *values in _fetch_live_ranges(list(environment_ids), since):
        releases[environment_id].append(_LiveRange(*values))
    return releases


@compiled_query
def _fetch_live_ranges(environment_ids: list[UUID], since: datetime) -> QuerySet[LivePeriod, Any]:
    verifications = ReleaseObservation.objects.filter(live_period=OuterRef("pk"))
    later_regressions = ReleaseObservation.objects.filter(
        live_period=OuterRef("live_period"), found_regression=True, finished_at__gt=OuterRef("finished_at")
    )
    passes = verifications.filter(~Exists(later_regressions), state=VerificationState.VERIFIED)
    periods = LivePeriod.objects.filter(
        match_ids("environment", environment_ids), Q(ended_at=None) | Q(ended_at__gte=since)
    )
    return periods.order_by("started_at").values_list(
        "environment",
        "started_at",
        "ended_at",
        Exists(verifications.filter(found_regression=True)),
        Subquery(passes.order_by("finished_at").values("started_at")[:1]),
        Exists(verifications.filter(previous_was_failing=True)),
    )
