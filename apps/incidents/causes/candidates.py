"""Loads the deployments and rollbacks around a failure. Nothing after an incident's resolution counts."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from operator import attrgetter
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Case, CharField, DateTimeField, F, OuterRef, Q, QuerySet, Subquery, When
from django.db.models.functions import Cast, Coalesce, Least, Now

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.events import ROLLOUT_STALLED
from apps.deployments.models import (
    SOURCE_HOST,
    Deployment,
    Environment,
    LivePeriod,
    RunPurpose,
    VerificationState,
    build_purpose_filter,
)
from apps.health.models import IS_SMOKE_TEST_FAILURE, ReleaseObservation
from apps.health.run_outcome import match_helped, match_ineffective, match_target_recovered
from apps.incidents.causes.failures import MAX_DETECTION_DELAY, PresentFailure
from apps.incidents.causes.suspects import (
    DEPLOYED,
    LIVE,
    MAX_SUSPECTS,
    START_TIME_TOLERANCE,
    GoLive,
    get_go_live,
    suspected_rollout,
)
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.clock_state import JUMP_THRESHOLD, adjust_time
from apps.timeline.models import Event

NEVER = datetime.max.replace(tzinfo=UTC)


class Response(NamedTuple):
    """A run that was approved during the incident. Its outcome's predicates are False until it has one."""

    approved_at: datetime
    target_id: UUID
    previous_id: UUID | None
    has_helped: bool
    is_ineffective: bool
    has_target_recovered: bool
    is_rollback: bool

    @property
    def rolls_back_release(self) -> bool:
        return self.is_rollback and self.target_id != self.previous_id


@dataclass(frozen=True)
class Candidate:
    """A deployment that went live, or tried to, around the start of a failure.

    `live_at` is the time by which it is ranked. `returned_at` is set if it went live again just after the start.
    `verdict` is its last conclusive `VerificationState`, or "".
    """

    deployment: Deployment
    go_live: GoLive
    live_at: datetime
    returned_at: datetime | None
    verdict: str
    is_unfinished: bool  # its rollout

    @property
    def is_first_time_live(self) -> bool:
        return self.deployment.served_at in (None, self.go_live.at) or self.go_live.label != LIVE


def list_responses(environment: Environment, failure: PresentFailure) -> list[Response]:
    """Return the environment's runs since the first failure began, oldest first."""
    since = failure.first_started_at
    has_changed = environment.desired_id or (environment.live_since and environment.live_since > since)
    if not has_changed and failure.closed_at is None:  # saves a query
        return []
    runs = environment.rollbacks.filter(approved_at__gte=since)  # a reverse relation from a higher app
    if failure.closed_at:
        runs = runs.filter(approved_at__lte=failure.closed_at)
    runs = runs.annotate(
        has_helped=match_helped(),
        is_ineffective=match_ineffective(),
        is_target_recovered=match_target_recovered(),
        is_rollback=build_purpose_filter(RunPurpose.ROLL_BACK),
    ).order_by("approved_at")
    rows = runs.values_list(
        "approved_at", "target", "previous", "has_helped", "is_ineffective", "is_target_recovered", "is_rollback"
    )
    return [Response._make(row) for row in rows]


def list_candidates(environment: Environment, failure: PresentFailure, rolled_back_ids: set[UUID]) -> list[Candidate]:
    """Return the latest deployments before the failure and all shortly after it, newest first."""
    started_at = failure.started_at
    # A later failure's start was measured, whereas a person may have estimated the incident's.
    cutoff = started_at + START_TIME_TOLERANCE if failure.is_first else started_at
    cutoff = min(cutoff, failure.closed_at or cutoff)
    rollout = None if failure.closed_at else suspected_rollout(environment, started_at)
    fetch_rows = partial(
        _fetch_candidates,
        environment.pk,
        started_at,
        cutoff,
        failure.closed_at or NEVER,
        started_at - START_TIME_TOLERANCE,
        min(started_at + MAX_DETECTION_DELAY, failure.first_detected_at),
        list(rolled_back_ids),
        [rollout.pk] if rollout else [],
        is_first_failure=failure.is_first,
        has_reporting_host=_has_reporting_host(environment),
    )
    limit = 2 * MAX_SUSPECTS
    rows: list[Any] = fetch_rows(limit=limit)
    while len(rows) == limit and rows[-MAX_SUSPECTS].live_at > started_at:  # later ones displaced earlier ones
        limit *= 4
        rows = fetch_rows(limit=limit)
    rows = rows[: max(2 * MAX_SUSPECTS, sum(row.live_at > started_at for row in rows) + MAX_SUSPECTS)]
    # A failure from before the clock was set back is dated like the releases before it.
    is_dated_by_present_clock = adjust_time(started_at) == started_at
    for row in rows:
        row.environment = environment
        if is_dated_by_present_clock:
            row.live_at = adjust_time(row.live_at)
    rows = sorted((row for row in rows if row.live_at <= cutoff), key=attrgetter("live_at"), reverse=True)
    return [_build_candidate(row, failure, is_current_rollout=row == rollout) for row in rows]


@compiled_query
def _fetch_candidates(
    environment_id: UUID,
    started_at: datetime,
    cutoff: datetime,
    closed_at: datetime,
    stalled_since: datetime,
    returned_by: datetime,
    rolled_back_ids: list[UUID],
    rollout_ids: list[UUID],
    *,
    is_first_failure: bool,
    has_reporting_host: bool,
    limit: int,
) -> QuerySet[Deployment]:
    is_unserved = Q(served_at=None) | Q(served_at__gt=closed_at)
    # A rollout that got stuck around the start of the failure, and had not been rolled back by then.
    is_stalled = Q(stalled_at__gte=stalled_since, stalled_at__lte=closed_at)
    is_stalled &= Q(rolled_back_at=None) | Q(rolled_back_at__gte=started_at)
    is_unfinished = is_unserved & (Q(match_ids("pk", rolled_back_ids)) | is_stalled) | Q(match_ids("pk", rollout_ids))
    is_dated_by_rollout = is_unserved
    if not is_first_failure:
        # Such a failure starts with the stuck rollout, which a host such as Compose reports as live only afterwards.
        is_dated_by_rollout |= is_stalled & Q(deployed_at__lte=started_at, served_at__gt=started_at)

    # `confirmed` is False if the hosting provider does not know of it.
    deployments = Deployment.objects.filter(environment=environment_id).exclude(confirmed=False)
    candidates = deployments.alias(stalled_at=_select_stall_time()).annotate(
        is_unfinished=Case(When(is_unfinished, then=True), default=False),
        live_at=_build_live_at(started_at, is_dated_by_rollout),
        is_dated_by_rollout=Case(When(is_dated_by_rollout, then=True), default=False),
        returned_at=_select_return_time(started_at, returned_by),
        verdict=_select_verdict(started_at, closed_at, is_first_failure=is_first_failure),
    )
    if has_reporting_host:  # so a build that it never reported as live broke nothing
        candidates = candidates.filter(~is_unserved | is_unfinished)
    may_be_before = Q(live_at__lte=cutoff) | Q(live_at__gt=Now() + JUMP_THRESHOLD)  # if the clock was set back
    return candidates.filter(may_be_before).order_by("-live_at", "-pk")[:limit]


def _has_reporting_host(environment: Environment) -> bool:
    return environment.live_source == SOURCE_HOST or bool(environment.host_report)  # a run changes `live_source`


def _build_candidate(row: Any, failure: PresentFailure, *, is_current_rollout: bool) -> Candidate:
    if is_current_rollout or row.is_dated_by_rollout:
        go_live = GoLive(row.deployed_at, DEPLOYED)
    else:
        go_live = get_go_live(row, failure.started_at) if row.already_live_at else GoLive(row.live_at, LIVE)
    verdict = row.verdict or ""
    if not verdict and failure.closed_at is None and failure.is_first and row.has_failed_verification:
        verdict = VerificationState.FAILED  # not every verdict has an observation
    return Candidate(row, go_live, row.live_at, row.returned_at, verdict, row.is_unfinished)


def _build_live_at(started_at: datetime, is_dated_by_rollout: Q) -> Case:
    """Return an expression for a deployment's last go-live before `started_at`, or else for its first."""
    periods = LivePeriod.objects.filter(deployment=OuterRef("pk"), started_at__lte=started_at)
    last_period = Subquery(periods.order_by("-started_at").values("started_at")[:1], DateTimeField())
    last_go_live = Case(When(went_live_at__lte=started_at, then="went_live_at"), default="served_at")
    return Case(
        When(is_dated_by_rollout, then="deployed_at"),
        # A release that was live before monitoring began may have no earlier date. Assume that it preceded the issue.
        When(deployed_at__gte=F("already_live_at"), then=Least("already_live_at", started_at)),
        When(went_live_at=F("served_at"), then="served_at"),
        # The periods come first, because cancelling a rollout resets `went_live_at` of the release that kept serving.
        default=Coalesce(last_period, last_go_live),
    )


def _select_return_time(after: datetime, until: datetime) -> Subquery:
    periods = LivePeriod.objects.filter(deployment=OuterRef("pk"), started_at__gt=after, started_at__lte=until)
    returns = periods.filter(started_at__gt=OuterRef("served_at"))
    return Subquery(returns.order_by("started_at").values("started_at")[:1])


def _select_verdict(started_at: datetime, closed_at: datetime, *, is_first_failure: bool) -> Subquery:
    observations: QuerySet[ReleaseObservation] = ReleaseObservation.objects.filter(
        live_period__deployment=OuterRef("pk"),
        state__in=(VerificationState.VERIFIED, VerificationState.FAILED),
        finished_at__lte=closed_at,
    )
    if not is_first_failure:
        # Verifying a working release again during an outage only restates that outage.
        is_first_attempt = Q(live_period__started_at__gte=started_at)
        observations = observations.filter(is_first_attempt | Q(created_at__lte=started_at) | IS_SMOKE_TEST_FAILURE)
    return Subquery(observations.order_by("-finished_at").values("state")[:1])


def _select_stall_time() -> Subquery:
    stalls = Event.objects.filter(
        organisation=OuterRef("organisation"),
        subject_kind=get_subject_kind(Deployment),
        subject_id=Cast(OuterRef("pk"), CharField()),
        kind=ROLLOUT_STALLED.name,
    )
    return Subquery(stalls.order_by("seq").values(time=corrected_time())[:1], output_field=DateTimeField())
