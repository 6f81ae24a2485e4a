"""Confirms a failure with fresh requests before the portal acts on it. Call it outside a transaction."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from enum import Enum, auto
from itertools import cycle, dropwhile, islice

from apps.core.clock import database_now
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.deployments.services import find_probe_route, load_headers
from apps.health.assets import ASSETS_SOURCE, compare_with_baseline, get_latest_check
from apps.health.cpu_load import measure_shared_load
from apps.health.definition import list_paths
from apps.health.learned_pages import PAGES_SOURCE, PageHealth, list_learned_pages
from apps.health.metrics import METRIC_ROLES, load_metric_sources, sample_metrics
from apps.health.models import SampleProblem, VerificationSample
from apps.health.path_types import PathState
from apps.health.paths import judge_path
from apps.health.periods import is_rolling_out
from apps.health.probes import PageChecker, PathResult, check_assets, probe_paths, read_pages, total_by_path
from apps.health.probes.reachability import has_local_packet_loss, has_working_network
from apps.health.samples import filter_measured, group_by_series, to_samples
from apps.health.statistics import MIN_FAILURES, compute_known_median, get_latency_limit
from apps.health.symptoms import Symptom, SymptomKind

CONCURRENT_REQUESTS = 5
MAX_ROUNDS = 20
MAX_LATE_ROUNDS = 4  # so that repeated attempts neither load the site nor confirm its usual errors by chance
LATE_AFTER = timedelta(minutes=10)
LATENCY_ROUNDS = 7
MAX_PROBE_SECONDS = 15.0  # no further round starts after this
RECENT_MINUTES = 2
RECURRENCE_PERIOD = timedelta(minutes=5)


class Confirmation(Enum):
    CONFIRMED = auto()
    NOT_REPRODUCED = auto()
    UNKNOWN = auto()


def confirm_symptoms(environment: Environment, symptoms: Sequence[Symptom], since: datetime) -> Confirmation:
    """Measure again what was found at `since`. One symptom that persists confirms the failure."""
    outcome = Confirmation.NOT_REPRODUCED
    for confirmation in _iter_confirmations(environment, symptoms, since):
        if confirmation is Confirmation.CONFIRMED:
            return confirmation
        if confirmation is Confirmation.UNKNOWN:
            outcome = confirmation
    return outcome


def confirm_errors(
    environment: Environment, paths: Sequence[str], threshold_percent: float, since: datetime
) -> Confirmation:
    """Request the paths until enough requests fail. A relapse of the synthetic checks after `since` counts too."""
    now = database_now()
    route = find_probe_route(environment)
    deadline = time.monotonic() + MAX_PROBE_SECONDS
    next_paths = cycle(paths)
    results: list[PathResult] = []
    for _ in range(MAX_ROUNDS if now - since < LATE_AFTER else MAX_LATE_ROUNDS):
        results += probe_paths(environment, route, list(islice(next_paths, max(CONCURRENT_REQUESTS, len(paths)))))
        if not any(result.is_counted for result in results):
            return Confirmation.UNKNOWN
        failures = [result.chain for result in results if result.failed]
        exceeds_threshold = any(100 * row.failures > threshold_percent * row.requests for row in total_by_path(results))
        if len(failures) >= MIN_FAILURES and exceeds_threshold:
            was_reached = any(chain.first.response or chain.final.via_runner for chain in failures)
            is_attributed = was_reached or has_working_network(environment, route)
            return Confirmation.CONFIRMED if is_attributed else Confirmation.UNKNOWN
        if time.monotonic() >= deadline:
            break
    has_recurred = _has_recurred(environment, paths, threshold_percent, max(since, now - RECURRENCE_PERIOD))
    return Confirmation.CONFIRMED if has_recurred else Confirmation.NOT_REPRODUCED


def _has_recurred(environment: Environment, paths: Sequence[str], threshold_percent: float, since: datetime) -> bool:
    """Return True if a path recovered and then failed again. A crash loop can be up for a whole burst of requests."""
    rounds = filter_measured(since).filter(environment=environment).order_by("at")
    for key, samples in group_by_series(to_samples(rounds)).items():
        after_recovery = list(dropwhile(lambda sample: sample.failures, samples))
        if key.path in paths and judge_path(after_recovery, threshold_percent).state is PathState.FAILING:
            return True
    return False


def confirm_metric(environment: Environment, symptom: Symptom) -> Confirmation:
    """Read the connection again. Its earlier readings stand unless this one contradicts them."""
    source = next((source for source in load_metric_sources(environment) if source.role == symptom.source), None)
    reading = sample_metrics(source, RECENT_MINUTES, database_now()) if source else None
    if reading is None or reading.problem == SampleProblem.SOURCE_ERROR:
        return Confirmation.UNKNOWN
    return Confirmation.NOT_REPRODUCED if _contradicts(reading, symptom) else Confirmation.CONFIRMED


def _contradicts(reading: VerificationSample, symptom: Symptom) -> bool:
    if reading.problem:
        return False
    if symptom.kind is SymptomKind.LATENCY:
        return reading.latency_ms is not None and reading.latency_ms <= get_latency_limit(symptom.baseline_latency_ms)
    expected_failures = reading.requests * symptom.error_percent / 100
    return expected_failures >= MIN_FAILURES and reading.failures < expected_failures / 10


def _iter_confirmations(
    environment: Environment, symptoms: Sequence[Symptom], since: datetime
) -> Iterator[Confirmation]:
    failing_paths = []
    for symptom in symptoms:
        if symptom.source == PUBLIC_URL_SOURCE and symptom.kind is not SymptomKind.LATENCY:
            failing_paths += [symptom.path] if symptom.path else list_paths(environment)
    if failing_paths:
        yield confirm_errors(environment, failing_paths, environment.error_threshold_percent, since)
    for symptom in symptoms:
        if symptom.source in METRIC_ROLES:
            yield confirm_metric(environment, symptom)
        elif symptom.source == ASSETS_SOURCE:
            yield _confirm_assets(environment, since)
        elif symptom.source == PAGES_SOURCE:
            yield _confirm_page(environment, symptom.path)
        elif symptom.source != PUBLIC_URL_SOURCE:  # the host itself reported the crashes
            yield Confirmation.CONFIRMED
        elif symptom.kind is SymptomKind.LATENCY:
            yield _confirm_latency(environment, symptom)


def _confirm_latency(environment: Environment, symptom: Symptom) -> Confirmation:
    route = find_probe_route(environment)
    deadline = time.monotonic() + MAX_PROBE_SECONDS
    results: list[PathResult] = []
    for _ in range(LATENCY_ROUNDS):
        results += probe_paths(environment, route, [symptom.path] * environment.monitoring.requests_per_path)
        if time.monotonic() >= deadline:
            break
    latency_ms = compute_known_median(math.inf if result.failed else result.latency_ms for result in results)
    if latency_ms is None:
        return Confirmation.UNKNOWN
    if latency_ms <= get_latency_limit(symptom.baseline_latency_ms):
        return Confirmation.NOT_REPRODUCED
    # Verification limits its allowance for load, so that it still warns on a badly overloaded machine.
    may_be_load = latency_ms <= symptom.baseline_latency_ms * (1 + measure_shared_load(environment, route))
    if may_be_load or has_local_packet_loss(environment, route):
        return Confirmation.UNKNOWN
    return Confirmation.CONFIRMED


def _confirm_page(environment: Environment, path: str) -> Confirmation:
    """Request a learned page again. One that has been removed from the list is neither confirmed nor recovered."""
    if path in environment.monitoring.paths:  # it has been adopted since
        return confirm_errors(environment, [path], environment.error_threshold_percent, database_now())
    page = next((page for page in list_learned_pages(environment) if page.path == path), None)
    if page is None or is_rolling_out(environment):
        return Confirmation.UNKNOWN
    checker = PageChecker(environment, find_probe_route(environment))
    states = {checker.request(page).state for _ in range(MIN_FAILURES)}
    if PageHealth.ERROR in states:
        return Confirmation.CONFIRMED
    return Confirmation.UNKNOWN if PageHealth.UNKNOWN in states else Confirmation.NOT_REPRODUCED


def _confirm_assets(environment: Environment, since: datetime) -> Confirmation:
    """Load the pages again, and then the assets that they name now."""
    if is_rolling_out(environment):
        return Confirmation.UNKNOWN
    route, headers = find_probe_route(environment), load_headers(environment)
    results = probe_paths(environment, route, list_paths(environment), headers, keep_bodies=True)
    check = compare_with_baseline(environment, check_assets(read_pages(results), route, headers), environment.live)
    if check.faults:
        return Confirmation.CONFIRMED
    stored = get_latest_check(environment.live_periods.filter(ended_at=None).first())
    unmeasured = [asset for asset in stored.faults if not check.has_measured(asset)] if stored else []
    if not unmeasured:
        return Confirmation.NOT_REPRODUCED
    # A blank page that has turned into an error page has not recovered.
    paths = [result.path for result in results if result.failed and result.path in unmeasured[0].paths]
    errors = confirm_errors(environment, paths, environment.error_threshold_percent, since) if paths else None
    return Confirmation.CONFIRMED if errors is Confirmation.CONFIRMED else Confirmation.UNKNOWN
