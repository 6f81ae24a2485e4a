"""Builds the rounds of synthetic checks, and reads them as totals or as samples."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict
from datetime import datetime
from statistics import median_low
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from django.db.models import Aggregate, Count, IntegerField, Q, QuerySet, Sum

from apps.deployments.models import Deployment, Environment
from apps.health.definition import get_warm_up_end
from apps.health.models import ProbeRound, SampleProblem, StoredPathResult, StoredResponse, VerificationSample
from apps.health.periods import MAINTENANCE_DETAIL, list_periods_before
from apps.health.probes.probing import PathResult, PathTotals, total_by_path
from apps.health.samples.error_rate import ErrorSample, drop_recovered_failures, select_window
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, POSSIBLE_EDGE_OUTAGES
from rollback_portal.sdk.http_client import LocalFailure


class RoundTotals(NamedTuple):
    """The sum of the rounds that measured something. The latency is the median of their slowest responses."""

    requests: int
    failures: int
    rounds: int
    failed_rounds: int
    median_latency_ms: int | None

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100.0 * self.failures / self.requests


class Baseline(NamedTuple):
    """The error rate of all paths together, and the median of the slowest responses."""

    error_percent: float | None
    median_latency_ms: int | None


class Median(Aggregate):
    template = "percentile_disc(0.5) WITHIN GROUP (ORDER BY %(expressions)s)"
    output_field = IntegerField()


def build_round(environment: Environment, results: Sequence[PathResult], at: datetime, version: str) -> ProbeRound:
    """Return an unsaved round. `version` is the one that the public URL served, if that is known."""
    totals = total_by_path(results)
    measured = [path for path in totals if path.requests]
    latencies = [round(result.latency_ms) for result in results if result.latency_ms is not None]
    problems = [path for path in totals if path.failures] or [path for path in totals if _is_unclear(path)]
    detail = next((path.detail for path in problems or measured or totals if path.detail), "")
    blocked = _find_blocked_request(results)
    return ProbeRound(
        organisation_id=environment.organisation_id,
        environment=environment,
        at=at,
        live_since=_get_window_start(environment, at),
        requests=sum(path.requests for path in measured),
        failures=sum(path.failures for path in measured),
        slowest_ms=max(latencies, default=None),
        version=version,
        is_unreachable=all(result.chain.final.local_failure is LocalFailure.NETWORK for result in results),
        edge_failure=(blocked.chain.final.edge_failure or "") if blocked else "",
        detail=blocked.explanation if blocked else detail,
        paths={
            path.path: StoredPathResult(
                requests=path.requests, failures=path.failures, latency_ms=path.latency_ms, page=path.page
            )
            for path in measured
        },
        responses={path.path: _build_response(path, results, blocked) for path in totals},
    )


def build_maintenance_round(environment: Environment, at: datetime, version: str) -> ProbeRound:
    """Return an unsaved round that measured nothing, because a maintenance page neither passes nor fails."""
    return ProbeRound(
        organisation_id=environment.organisation_id,
        environment=environment,
        at=at,
        live_since=_get_window_start(environment, at),
        requests=0,
        failures=0,
        version=version,
        detail=MAINTENANCE_DETAIL,
    )


def _get_window_start(environment: Environment, at: datetime) -> datetime | None:
    """Return when the error rate last started afresh: with the release, or after its warm-up or a maintenance."""
    ends = [end for end in (get_warm_up_end(environment), environment.maintenance_ended_at) if end and end <= at]
    return max(filter(None, (environment.live_since, *ends)), default=None)


def _find_blocked_request(results: Sequence[PathResult]) -> PathResult | None:
    """Return the request with the most serious edge failure."""
    if any(result.failed for result in results):  # a bad certificate on one path must not excuse errors on another
        return None
    for failures in (EDGE_OUTAGES, POSSIBLE_EDGE_OUTAGES):
        for result in results:
            if result.chain.final.edge_failure in failures:
                return result
    # The portal's own network matters only if no request got through.
    return results[0] if results and all(result.chain.final.edge_failure for result in results) else None


def _is_unclear(path: PathTotals) -> bool:
    return path.problem is SampleProblem.INCOMPLETE and not path.failures


def _build_response(path: PathTotals, results: Sequence[PathResult], blocked: PathResult | None) -> StoredResponse:
    response = StoredResponse(status=path.status, fingerprint=asdict(path.fingerprint) if path.fingerprint else None)
    if _is_unclear(path):
        response["detail"] = path.detail
        if not path.requests and any(result.sign_in_doubt for result in results if result.path == path.path):
            response["is_signed_out"] = True
    if blocked and blocked.path == path.path:
        response["edge_host"] = urlsplit(blocked.chain.final.url).hostname or ""
    return response


def _sum_rounds(rounds: QuerySet[ProbeRound]) -> RoundTotals | None:
    """Return the totals of one environment's rounds, or None if there are none. One query."""
    rows = rounds.values_list("environment").annotate(
        Sum("requests"),
        Sum("failures"),
        round_count=Count("pk"),
        failed_round_count=Count("pk", filter=Q(failures__gt=0)),
        median_latency=Median("slowest_ms"),
    )
    return next((RoundTotals(*totals) for _, *totals in rows.order_by()), None)


def get_current_totals(environment: Environment, since: datetime) -> RoundTotals | None:
    """Return the totals up to now, or None if the latest round measured nothing, so that the state is now unknown."""
    if not environment.probe_rounds.order_by("-at").values_list("requests", flat=True).first():
        return None
    return _sum_rounds(filter_measured(since).filter(environment=environment))


def get_totals_before(environment: Environment, release: Deployment, live_at: datetime) -> RoundTotals | None:
    """Return the totals of the minutes before a release's rollout, or None if nothing was measured. Three queries.

    An outage that had ended by then is left out, so that it does not excuse errors that remain after a rollback.
    """
    rounds = _filter_before(environment, release, live_at)
    samples = [ErrorSample(*row) for row in rounds.order_by("-at").values_list("requests", "failures", "at")]
    if not samples:
        return None
    return _sum_rounds(rounds.filter(at__gte=drop_recovered_failures(samples)[-1].measured_at))


def get_baseline(environment: Environment, release: Deployment, live_at: datetime) -> Baseline:
    """Return what was measured just before a release's rollout. Two queries.

    Pages show it beside the current error rate, so it uses the same rolling window.
    """
    latest_first = _filter_before(environment, release, live_at).order_by("-at")
    rounds = list(latest_first.only("requests", "failures", "at", "slowest_ms"))
    window = select_window([ErrorSample(row.requests, row.failures, row.at) for row in rounds])
    requests, failures = sum(row.request_count for row in window), sum(row.failure_count for row in window)
    latencies = [row.slowest_ms for row in rounds[: len(window)] if row.slowest_ms is not None]
    return Baseline(100 * failures / requests if requests else None, median_low(latencies) if latencies else None)


def _filter_before(environment: Environment, release: Deployment, live_at: datetime) -> QuerySet[ProbeRound]:
    periods = list_periods_before(environment, release, live_at)
    if not periods:
        return ProbeRound.objects.none()
    in_periods = Q()
    for period in periods:
        in_periods |= Q(at__gte=period.start, at__lt=period.end)
    return filter_measured(periods[0].start, periods[-1].end).filter(in_periods, environment=environment)


def list_failure_times(environment: Environment, since: datetime, until: datetime) -> list[datetime]:
    """Return when rounds had a failure, latest first."""
    failed_rounds = environment.probe_rounds.filter(failures__gt=0, at__gt=since, at__lte=until)
    return list(failed_rounds.order_by("-at").values_list("at", flat=True))


def filter_measured(since: datetime, until: datetime | None = None) -> QuerySet[ProbeRound]:
    """Return the rounds of all environments that measured something in a period."""
    rounds = ProbeRound.objects.filter(at__gte=since, requests__gt=0)
    return rounds.filter(at__lt=until) if until else rounds


def to_samples(rounds: Iterable[ProbeRound]) -> list[VerificationSample]:
    """Return an unsaved sample for each path that each round measured."""
    samples = []
    for row in rounds:
        paths = row.paths or {"": {"requests": row.requests, "failures": row.failures, "latency_ms": row.slowest_ms}}
        samples += [_build_sample(row, path, result) for path, result in paths.items()]
    return samples


def to_response_samples(rounds: Iterable[ProbeRound]) -> list[VerificationSample]:
    """Return an unsaved sample without counts for each response, also of paths that were not measured."""
    return [_build_sample(row, path, {}) for row in rounds for path in row.responses]


def _build_sample(row: ProbeRound, path: str, result: Mapping[str, Any]) -> VerificationSample:
    """Convert a path's `StoredPathResult` and `StoredResponse`. Other versions store fewer or more keys."""
    response = row.responses.get(path, {})
    return VerificationSample(
        measured_at=row.at,
        path=path,
        requests=result.get("requests", 0),
        failures=result.get("failures", 0),
        latency_ms=result.get("latency_ms"),
        page=result.get("page", ""),
        status=response.get("status"),
        fingerprint=response.get("fingerprint"),
        detail=response.get("detail", ""),
    )
