"""Adds what verification has found to each environment's current health."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, JSONField, Max, OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import JSONObject

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.database_functions import database_function, should_inline
from apps.deployments import events
from apps.deployments.models import HAS_FAILED_VERIFICATION, Deployment, Environment, LivePeriod, VerificationState
from apps.health.assets import AssetCheck, describe_broken
from apps.health.models import ReleaseObservation, SmokeTest, SmokeTestState
from apps.health.regressions import measure_regressions
from apps.health.smoke_tests import describe_result
from apps.health.status import HealthFinding, HealthWarning
from apps.health.warning_kinds import WarningKind
from apps.incidents.models import Incident
from apps.releases.targets.eligibility import find_marked_good_time
from apps.releases.verification.smoke_history import list_release_tests, select_standing_results
from apps.timeline.audit_log import get_subject_kind
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.models import Event

MAX_FAILURE_AGE = timedelta(days=1)
UNVERIFIED_STATES = (VerificationState.PENDING, VerificationState.FAILED, VerificationState.INCONCLUSIVE)


@dataclass(frozen=True)
class Failure:
    """The latest failure of the live release, or of one that it recently replaced."""

    live: Deployment
    found_at: datetime
    observation_id: UUID | None


def iter_findings(environments: Collection[Environment], now: datetime) -> Iterator[HealthFinding]:
    """Yield a warning for each current failed verification, and a measurement of whatever regressed.

    A pass or a later known-good mark ends both. Age or a resolved incident ends only the warnings. One query if
    nothing has failed.

    A broken asset has its own warning, which lasts until it is seen to load or the release is marked as good.
    """
    by_id = {environment.pk: environment for environment in environments}
    suspects = _fetch_suspects(list(by_id), inline=should_inline(len(by_id)))
    cutoff = now - MAX_FAILURE_AGE
    for live in suspects:
        if live.assets and (faults := AssetCheck.model_validate(live.assets).faults):
            yield live.environment_id, HealthWarning(WarningKind.BROKEN_ASSETS, describe_broken(faults))
    yield from _iter_smoke_test_warnings([live for live in suspects if live.has_failed_smoke_test], by_id, now)
    failures = {row.live.environment_id: row for row in _list_failures(suspects, cutoff)}
    if not failures:
        return
    resolved_times = _get_resolution_times([by_id[pk] for pk in failures], cutoff)
    current = {pk: row for pk, row in failures.items() if row.found_at > (resolved_times.get(pk) or cutoff)}
    for pk, failure in current.items():
        if failure.live.has_failed_verification:
            yield pk, HealthWarning(WarningKind.VERIFICATION_FAILED, f"{failure.live.version} failed verification")

    observed = {row.observation_id: by_id[pk] for pk, row in failures.items() if row.observation_id}
    for pk, measurement in measure_regressions(observed, now):
        yield pk, measurement
        if pk in current and measurement.stale and not measurement.is_within_threshold:
            yield pk, HealthWarning(WarningKind.UNCONFIRMED, f"No new data since verification found {measurement.text}")


def _iter_smoke_test_warnings(
    deployments: Sequence[Deployment], environments: Mapping[UUID, Environment], now: datetime
) -> Iterator[HealthFinding]:
    """Yield a warning for each smoke test that a live release fails, until it passes or the release is marked as good.

    Unless the failure is a regression, the test itself may be at fault, so age or a resolved incident ends it too.
    """
    tests = list_release_tests(*deployments) if deployments else []
    cutoff = now - MAX_FAILURE_AGE
    for live in deployments:
        failures = [row for row in select_standing_results(live, tests).values() if row.state == SmokeTestState.FAILED]
        if not failures:
            continue
        marked_good_at = find_marked_good_time(live)
        expired_until = cutoff
        if not all(test.is_regression for test in failures):
            resolved_times = _get_resolution_times([environments[live.environment_id]], cutoff)
            expired_until = resolved_times.get(live.environment_id) or cutoff
        for test in failures:
            failed_at = test.finished_at or test.started_at
            is_overruled = marked_good_at is not None and marked_good_at >= failed_at
            if not is_overruled and (test.is_regression or failed_at > expired_until):
                text = f"{test.subject} {describe_result(test, live.version, now)}"
                yield live.environment_id, HealthWarning(WarningKind.SMOKE_TEST_FAILED, text, failed_at)


@database_function(Deployment, JSONField())
def _select_latest_verdict() -> Subquery:
    """Select the environment's latest observation that passed or found a regression."""
    observations = ReleaseObservation.objects.filter(
        Q(found_regression=True) | Q(state=VerificationState.VERIFIED), live_period__environment=OuterRef("environment")
    )
    verdict = JSONObject(
        id="pk", has_regression="found_regression", at="finished_at", replaced_at="live_period__ended_at"
    )
    return Subquery(observations.order_by("-live_period__started_at", "-finished_at").values_list(verdict)[:1])


@database_function(Deployment, JSONField())
def _select_broken_assets() -> Subquery:
    periods = LivePeriod.objects.filter(environment=OuterRef("environment"), ended_at=None)
    return Subquery(periods.filter(assets__broken__0__isnull=False).values("assets"))


@compiled_query
def _fetch_suspects(environment_ids: list[UUID], *, inline: bool) -> QuerySet[Any]:
    """Return the live deployments that may have a failure, a failed smoke test or a broken asset, with each."""
    live = Deployment.objects.filter(pk__in=Environment.objects.filter(match_ids("pk", environment_ids)).values("live"))
    if inline:
        live = live.annotate(verdict=_select_latest_verdict.inline(), assets=_select_broken_assets.inline())
    else:
        live = live.annotate(verdict=_select_latest_verdict(), assets=_select_broken_assets())
    failed_tests = SmokeTest.objects.filter(
        Q(live_period__deployment=OuterRef("pk")) | Q(live_period__deployment__release=OuterRef("release")),
        live_period__environment=OuterRef("environment"),
        state=SmokeTestState.FAILED,
    )
    live = live.annotate(has_failed_smoke_test=Exists(failed_tests))
    has_failure = Q(HAS_FAILED_VERIFICATION | Q(verdict__has_regression=True), verification_state__in=UNVERIFIED_STATES)
    return live.filter(has_failure | Q(assets__isnull=False) | Q(has_failed_smoke_test=True))


def _list_failures(suspects: Sequence[Any], cutoff: datetime) -> list[Failure]:
    failures = [failure for live in suspects if (failure := _find_failure(live, cutoff))]
    marked_times = _get_good_mark_times([failure.live for failure in failures if failure.live.good])
    return [row for row in failures if marked_times.get(str(row.live.pk), row.found_at) <= row.found_at]


def _find_failure(live: Any, cutoff: datetime) -> Failure | None:
    if live.verification_state not in UNVERIFIED_STATES:
        return None
    verdict = live.verdict
    is_recent = verdict and (not verdict["replaced_at"] or datetime.fromisoformat(verdict["replaced_at"]) > cutoff)
    if is_recent and verdict["has_regression"]:
        return Failure(live, datetime.fromisoformat(verdict["at"]), UUID(verdict["id"]))
    if live.has_failed_verification:  # when it was live before
        return Failure(live, live.went_live_at or live.deployed_at, None)
    return None


def _get_resolution_times(environments: Sequence[Environment], since: datetime) -> dict[UUID, datetime | None]:
    """Return when an incident was last resolved in each environment."""
    rows = _fetch_resolutions([environment.pk for environment in environments], since)
    return {pk: at for at, *environment_ids in rows for pk in environment_ids if pk}


@compiled_query
def _fetch_resolutions(environment_ids: list[UUID], since: datetime) -> QuerySet[Incident, Any]:
    incidents = Incident.objects.affecting_ids(environment_ids).filter(
        resolved_at__isnull=False, marked_resolved_at__gt=since, merged_into=None, drill=None
    )
    rows = incidents.values_list("marked_resolved_at", "environment", "affected_environments__environment")
    return rows.order_by("marked_resolved_at")


def _get_good_mark_times(deployments: Collection[Deployment]) -> dict[str, datetime]:
    if not deployments:
        return {}
    marks = Event.objects.filter(
        organisation__in={row.organisation_id for row in deployments},
        subject_kind__in={get_subject_kind(row) for row in deployments},
        subject_id__in=[str(row.pk) for row in deployments],
        kind=events.MARKED_GOOD.name,
    )
    return dict(marks.order_by().values_list("subject_id").annotate(time=Max(corrected_time())))
