"""Adds what verification has found to each environment's current health."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Exists, Max, OuterRef, Q, Subquery

from apps.core.array_lookups import match_ids
from apps.deployments import events
from apps.deployments.models import HAS_FAILED_VERIFICATION, Deployment, Environment, LivePeriod, VerificationState
from apps.health.assets import AssetCheck, describe_broken
from apps.health.models import ReleaseObservation
from apps.health.regressions import measure_regressions
from apps.health.status import HealthFinding, HealthWarning, WarningKind
from apps.incidents.models import Incident
from apps.timeline.audit_log import get_subject_kind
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
    suspects = _list_suspects(by_id.keys(), now)
    for live in suspects:
        if live.assets and (faults := AssetCheck.model_validate(live.assets).faults):
            yield live.environment_id, HealthWarning(WarningKind.BROKEN_ASSETS, describe_broken(faults))
    failures = {row.live.environment_id: row for row in _list_failures(suspects)}
    if not failures:
        return
    cutoff = now - MAX_FAILURE_AGE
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


def _list_suspects(environment_ids: Collection[UUID], now: datetime) -> list[Any]:
    """Return the live deployments that have a failure or a broken asset, annotated with both."""
    observations = ReleaseObservation.objects.filter(
        Q(found_regression=True) | Q(state=VerificationState.VERIFIED),
        Q(live_period__ended_at=None) | Q(live_period__ended_at__gt=now - MAX_FAILURE_AGE),
        live_period__environment=OuterRef("environment"),
    ).order_by("-finished_at")[:1]
    live = Deployment.objects.filter(pk__in=Environment.objects.filter(match_ids("pk", environment_ids)).values("live"))
    broken = LivePeriod.objects.filter(
        environment=OuterRef("environment"), ended_at=None, assets__broken__0__isnull=False
    )
    has_failure = Q(verification_state__in=UNVERIFIED_STATES) & (HAS_FAILED_VERIFICATION | Q(has_regression=True))
    return list(
        live.annotate(
            has_regression=Subquery(observations.values("found_regression")),
            observation_id=Subquery(observations.values("pk")),
            observed_at=Subquery(observations.values("finished_at")),
            assets=Subquery(broken.values("assets")),
        )
        .annotate(has_failure=has_failure)
        .filter(has_failure | Exists(broken))
    )


def _list_failures(suspects: Sequence[Any]) -> list[Failure]:
    failing = [live for live in suspects if live.has_failure]
    marked_times = _get_good_mark_times([live for live in failing if live.good])
    failures = []
    for live in failing:
        if live.has_regression:
            failure = Failure(live, live.observed_at, live.observation_id)
        else:  # it failed when it was live before
            failure = Failure(live, live.went_live_at or live.deployed_at, None)
        if marked_times.get(str(live.pk), failure.found_at) <= failure.found_at:
            failures.append(failure)
    return failures


def _get_resolution_times(environments: Sequence[Environment], since: datetime) -> dict[UUID, datetime | None]:
    """Return when an incident was last resolved in each environment."""
    incidents = Incident.objects.affecting_any(environments).filter(
        resolved_at__isnull=False, marked_resolved_at__gt=since, merged_into=None, drill=None
    )
    rows = incidents.values_list("marked_resolved_at", "environment", "affected_environments__environment")
    return {pk: at for at, *environment_ids in rows.order_by("marked_resolved_at") for pk in environment_ids if pk}


def _get_good_mark_times(deployments: Collection[Deployment]) -> dict[str, datetime]:
    if not deployments:
        return {}
    marks = Event.objects.filter(
        organisation__in={row.organisation_id for row in deployments},
        subject_kind__in={get_subject_kind(row) for row in deployments},
        subject_id__in=[str(row.pk) for row in deployments],
        kind=events.MARKED_GOOD.name,
    )
    return dict(marks.order_by().values_list("subject_id").annotate(Max("occurred_at")))
