"""Environment health: the latest measurement for each of the organisation's thresholds.

Other sources than synthetic checks register themselves. Without a recent measurement, health is unknown, never healthy.
A measurement belongs to the release that it measured, so health is also unknown until a release's first check.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum
from itertools import chain
from uuid import UUID

from django.db.models import Q, QuerySet
from django.utils import timezone

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.core.hooks import HookList
from apps.deployments.models import Environment
from apps.health.page_changes import find_round_changes, get_current_changes
from apps.health.periods import PERIOD_FIELDS, Period, PeriodKind, get_current_period, get_current_periods
from apps.health.samples import MAX_WINDOW, CurrentErrors, readings
from apps.health.samples.current_errors import RecentRound, summarize_rounds
from apps.health.signals import format_percent
from apps.health.warning_kinds import HealthState, WarningKind
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES, EdgeFailure
from rollback_portal.text import pluralise

ERROR_RATE = "error_rate"
PROCESSES = "processes"
CERTIFICATE = "certificate"
MAX_NAMED_PROCESSES = MAX_NAMED_PATHS = 3
DEPLOYING_TEXT = "A deployment is in progress"


class SourceKind(StrEnum):
    """Where a measurement comes from."""

    SYNTHETIC = "synthetic"  # the responses to the portal's own requests
    EDGE = "edge"  # the connection to the public URL, before any response
    HOST = "host"
    MONITORING = "monitoring"  # a registered source


@dataclass(frozen=True)
class Measurement:
    """The latest value for one threshold. `text` states both the value and the threshold."""

    value: float
    threshold: float
    text: str
    at: datetime
    stale: bool = False  # too old to reflect the current state
    metric: str = ""  # set where several sources measure the same thing
    has_failing_path: bool = False  # a breach, even if the other paths keep `value` within the threshold
    is_recovery_unconfirmed: bool = False  # not a warning, because a user may confirm it by resolving the incident
    source: SourceKind = SourceKind.MONITORING

    @property
    def is_within_threshold(self) -> bool:
        return self.value <= self.threshold and not self.has_failing_path

    @property
    def is_synthetic(self) -> bool:
        return self.source is SourceKind.SYNTHETIC


@dataclass(frozen=True)
class HealthWarning:
    """A reason not to show an environment as healthy. It breaches nothing and pages no one. `text` is internal."""

    kind: WarningKind
    text: str
    at: datetime | None = None  # when a smoke test failed


@dataclass(frozen=True)
class Health:
    """The measured health of one environment. Ask its predicates instead of reading its measurements."""

    measurements: tuple[Measurement, ...] = ()
    is_paused: bool = False  # synthetic checks run only around releases and incidents, and none ran recently
    warnings: tuple[HealthWarning, ...] = ()

    @property
    def fresh(self) -> list[Measurement]:
        """The measurements that are not stale."""
        return [measurement for measurement in self.measurements if not measurement.stale]

    @property
    def failures(self) -> list[Measurement]:
        """The fresh measurements that exceed their threshold, including a deployment's downtime."""
        return [measurement for measurement in self.fresh if not measurement.is_within_threshold]

    @property
    def breaches(self) -> list[Measurement]:
        """The failures that a deployment in progress does not explain."""
        is_deploying = self.has_warning(WarningKind.DEPLOYING)
        return [failure for failure in self.failures if not (is_deploying and failure.is_synthetic)]

    @property
    def is_failing(self) -> bool:
        """Whether there is a breach. A deployment's downtime is none."""
        return bool(self.breaches)

    @property
    def has_failing_checks(self) -> bool:
        """Whether the synthetic checks show a breach."""
        return any(breach.is_synthetic for breach in self.breaches)

    @property
    def is_application_failing(self) -> bool:
        """Whether there is a breach that a release could cause. An invalid certificate is none."""
        return any(breach.metric != CERTIFICATE for breach in self.breaches)

    @property
    def failing_path_breach(self) -> Measurement | None:
        """The synthetic checks' breach, if a path has failed repeatedly."""
        return next((breach for breach in self.breaches if breach.is_synthetic and breach.has_failing_path), None)

    @property
    def exceeds_threshold(self) -> bool:
        """Whether users are affected, by a breach or by a deployment's downtime."""
        return bool(self.failures)

    @property
    def is_down_for_deployment(self) -> bool:
        return self.exceeds_threshold and not self.is_failing

    @property
    def smoke_test_failed_at(self) -> datetime | None:
        """When the live release last failed a smoke test, if that result stands."""
        times = (warning.at for warning in self.warnings if warning.kind is WarningKind.SMOKE_TEST_FAILED)
        return max(filter(None, times), default=None)

    @property
    def has_problem(self) -> bool:
        """Whether there is any failure or warning, including a deployment in progress."""
        return bool(self.failures or self.warnings)

    @property
    def is_healthy(self) -> bool:
        """Whether there is a recent measurement and nothing against it. Unknown is neither healthy nor failing."""
        return bool(self.fresh) and not self.has_problem

    @property
    def is_operational(self) -> bool:
        """Like `is_healthy`, but also true during a deployment whose checks pass."""
        is_in_doubt = any(warning.kind.traits.state is not HealthState.DEPLOYING for warning in self.warnings)
        return bool(self.fresh) and not self.exceeds_threshold and not is_in_doubt

    @property
    def rules_out_recovery(self) -> bool:
        """Whether a failure or a warning shows that an incident may not be over."""
        has_doubt = any(not warning.kind.traits.allows_recovery for warning in self.warnings)
        return self.exceeds_threshold or has_doubt

    @property
    def faults_beyond_error_rate(self) -> list[str]:
        """A description of each fault that can exist while the synthetic checks pass."""
        texts = [failure.text for failure in self.failures if not failure.is_synthetic]
        return texts + [warning.text for warning in self.warnings if warning.kind.traits.is_beyond_error_rate]

    @property
    def has_other_problem(self) -> bool:
        """Whether there is a warning or failure that the total error rate of the synthetic checks does not show."""
        is_shown = any(breach.is_synthetic and breach.value > breach.threshold for breach in self.breaches)
        return self.has_problem and not is_shown

    @property
    def is_recovery_unconfirmed(self) -> bool:
        """Whether too few requests have passed since the last failure to show the environment as healthy."""
        return any(measurement.is_recovery_unconfirmed for measurement in self.fresh)

    def has_warning(self, kind: WarningKind) -> bool:
        return any(warning.kind is kind for warning in self.warnings)

    @property
    def lacks_data(self) -> bool:
        """Whether there is no recent measurement although there should be one."""
        return not self.fresh and not self.is_paused

    @property
    def primary_measurement(self) -> Measurement | None:
        """The measurement to highlight: a breach, else a fresh one, else a stale one. None if never measured."""
        return next(iter([*self.breaches, *self.fresh, *self.measurements]), None)

    @property
    def synthetic_error_percent(self) -> float | None:
        """The error rate from a recent synthetic check, or None if there is none."""
        for measurement in self.fresh:
            if measurement.metric == ERROR_RATE and measurement.is_synthetic:
                return measurement.value
        return None

    @property
    def text(self) -> str:
        """All warnings and failures, or else the first fresh measurement, as text. Empty if there is none."""
        texts = [measurement.text for measurement in self._list_reported()]
        return "; ".join([*(warning.text for warning in self.warnings), *texts])

    def _list_reported(self) -> list[Measurement]:
        """Return the measurements to display: one per breached metric or, if all are healthy, only the main one."""
        candidates = self.failures or self.fresh
        # Prefer the portal's own synthetic check to external monitoring.
        synthetic_first = sorted(candidates, key=lambda measurement: not measurement.is_synthetic)
        if not self.failures:
            return [] if self.warnings else synthetic_first[:1]
        by_metric: dict[str, Measurement] = {}
        for measurement in synthetic_first:
            key = measurement.metric or measurement.text  # without a metric name, only identical texts are merged
            by_metric.setdefault(key, measurement)
        return list(by_metric.values())


HealthFinding = tuple[UUID, Measurement | HealthWarning]  # with the ID of its environment
MeasurementSource = Callable[[Collection[Environment], datetime], Iterable[HealthFinding]]

_sources: HookList[MeasurementSource] = HookList("measurement source")


def register_measurement_source(source: MeasurementSource) -> None:
    """Register a source from `registrations.py`. A source must only read stored data and call no provider."""
    _sources.append(source)


def get_health_by_environment(
    environments: Collection[Environment],
    now: datetime | None = None,
    *,
    count_requests: bool = True,
    other_findings: Iterable[HealthFinding] | None = None,
) -> dict[UUID, Health]:
    """Return the health of each environment by id. One query per source, regardless of their number.

    `count_requests=False` is faster for hundreds of environments. Its only effect is that texts omit the sample size.
    Pass `other_findings` if `list_other_findings` has just been called for these environments.
    """
    if not environments:
        return {}
    now = now or timezone.now()
    measurements: dict[UUID, list[Measurement]] = defaultdict(list)
    warnings: dict[UUID, list[HealthWarning]] = defaultdict(list)
    if other_findings is None:
        other_findings = list_other_findings(environments, now)
    synthetic_findings = _iter_synthetic_findings(environments, now, count_requests=count_requests)
    for environment_id, finding in chain(synthetic_findings, other_findings):
        if isinstance(finding, Measurement):
            measurements[environment_id].append(finding)
        else:
            warnings[environment_id].append(finding)
    paused_ids = readings.find_paused(environments, now)
    return {
        environment.pk: Health(
            tuple(measurements[environment.pk]),
            is_paused=environment.pk in paused_ids,
            warnings=tuple(sorted(warnings[environment.pk], key=lambda warning: list(WarningKind).index(warning.kind))),
        )
        for environment in environments
    }


def list_other_findings(environments: Collection[Environment], now: datetime) -> list[HealthFinding]:
    """Return the findings of every source except the rounds of synthetic checks."""
    sources = (*_sources, _iter_host_findings, _iter_page_warnings, _iter_text_warnings)
    return [finding for source in sources for finding in source(environments, now)] if environments else []


def _iter_synthetic_findings(
    environments: Collection[Environment], now: datetime, *, count_requests: bool
) -> Iterator[HealthFinding]:
    """Yield each environment's current error rate, and any edge failure or deployment in progress."""
    rounds_by_environment = readings.load_recent_rounds(environments, count_requests=count_requests)
    periods = get_current_periods(environments, now)
    for environment in environments:
        rounds, period = rounds_by_environment.get(environment.pk), periods[environment.pk]
        if rounds and (finding := _judge_edge(environment, rounds[0], now)):
            yield environment.pk, finding
        errors = summarize_rounds(rounds, environment.error_threshold_percent) if rounds else None
        if period.kind is PeriodKind.MAINTENANCE:
            yield environment.pk, HealthWarning(WarningKind.MAINTENANCE, period.detail.rstrip("."))
            continue
        if rounds and (
            readings.is_awaiting_check(environment, rounds[0].at, now) or _is_unchecked(environment, rounds[0], period)
        ):
            errors = None
            yield environment.pk, HealthWarning(WarningKind.AWAITING_CHECK, readings.AWAITING_CHECK_TEXT)
        if errors:
            yield environment.pk, _measure_errors(environment, errors, now, count_requests=count_requests)
            if warning := _find_unclear_page(environment, errors, now):
                yield environment.pk, warning
        if period.is_stalled:
            text = f"The rollout is stuck: {period.detail.rstrip('.')}"
            yield environment.pk, Measurement(1, 0, text, now, source=SourceKind.HOST)
        elif period.kind is PeriodKind.DEPLOYING:
            text = period.detail.rstrip(".") or DEPLOYING_TEXT
            yield environment.pk, HealthWarning(WarningKind.DEPLOYING, text)
        elif errors and _is_starting(environment, errors, period, now):
            yield environment.pk, HealthWarning(WarningKind.DEPLOYING, "The release is starting")


def _is_unchecked(environment: Environment, latest: RecentRound, period: Period) -> bool:
    """Return whether checks are running, but have measured nothing since a maintenance ended."""
    is_earlier = period.kind is PeriodKind.SERVING and not latest.requests and latest.at < period.start
    return is_earlier and not readings.is_stale(environment, latest.at, period.end)


def _judge_edge(environment: Environment, latest: RecentRound, now: datetime) -> Measurement | HealthWarning | None:
    if not latest.edge_failure or readings.is_stale(environment, latest.at, now):
        return None
    text = EdgeFailure(latest.edge_failure).describe()
    if latest.edge_failure in EDGE_OUTAGES:
        return Measurement(1, 0, text, latest.at, metric=CERTIFICATE, source=SourceKind.EDGE)
    return HealthWarning(WarningKind.UNREACHABLE, text)


def _find_unclear_page(environment: Environment, errors: CurrentErrors, now: datetime) -> HealthWarning | None:
    """Return a warning for a page that can neither pass nor fail. New required text has a warning of its own."""
    reasons = [
        reason for path, reason in errors.unclear_paths.items() if path not in environment.monitoring.unconfirmed_paths
    ]
    if not reasons or readings.is_stale(environment, errors.total.measured_at, now):
        return None
    return HealthWarning(WarningKind.PAGE_UNCLEAR, reasons[0].rstrip("."))


def _is_starting(environment: Environment, errors: CurrentErrors, period: Period, now: datetime) -> bool:
    """Return whether the latest check failed because the live release had not started yet."""
    checked_at = errors.total.measured_at
    if not errors.total.failure_count or not environment.live_since or readings.is_stale(environment, checked_at, now):
        return False
    return errors.is_starting or environment.live_since <= checked_at < period.start


def _measure_errors(
    environment: Environment, errors: CurrentErrors, now: datetime, *, count_requests: bool
) -> Measurement:
    total, threshold = errors.total, environment.error_threshold_percent
    sample_size = f"{total.description}, " if count_requests else ""
    text = f"{format_percent(total.percent)} error rate ({sample_size}threshold {threshold:g}%)"
    if errors.failing_paths and total.percent <= threshold:
        paths = sorted(path or "The public URL" for path in errors.failing_paths)
        subject = ", ".join(paths) if len(paths) <= MAX_NAMED_PATHS else f"{len(paths)} paths"
        text = f"{subject} {pluralise(len(paths), 'is', 'are')} failing"
    is_stale = readings.is_stale(environment, total.measured_at, now)
    return Measurement(
        total.percent,
        threshold,
        text,
        total.measured_at,
        is_stale,
        ERROR_RATE,
        bool(errors.failing_paths),
        is_recovery_unconfirmed=errors.is_recovery_unconfirmed,
        source=SourceKind.SYNTHETIC,
    )


def _iter_host_findings(environments: Collection[Environment], now: datetime) -> Iterator[HealthFinding]:
    """Yield what each host reports against its live release. Running processes alone do not prove health."""
    loaded = [environment for environment in environments if "host_report" not in environment.get_deferred_fields()]
    # Long lists defer the report because it is large, so load only those that list a process or a fault.
    deferred_ids = {environment.pk for environment in environments} - {environment.pk for environment in loaded}
    if deferred_ids:
        loaded += _fetch_host_reports(list(deferred_ids))
    for environment in loaded:
        if finding := _judge_host_report(environment, now):
            yield environment.pk, finding


@compiled_query
def _fetch_host_reports(environment_ids: list[UUID]) -> QuerySet[Environment]:
    has_process = Q(host_report__has_key="processes") & ~Q(host_report__processes={})
    has_fault = Q(host_report__has_any_keys=["live_problem", "restarted_at"])
    reporting = Environment.objects.filter(match_ids("pk", environment_ids), has_process | has_fault)
    return reporting.only("host_report", *PERIOD_FIELDS)  # `live_problem` reads whether the release has started


def _judge_host_report(environment: Environment, now: datetime) -> Measurement | HealthWarning | None:
    host = environment.host_state
    crashing = host.crashing_processes
    names = crashing or sorted(host.recent_restarts)
    if not (names or environment.live_problem or environment.live_transition):
        return None
    if host.reported_at is None or host.predates(environment.live_since):
        return None
    subject = ", ".join(names) if len(names) <= MAX_NAMED_PROCESSES else f"{len(names)} processes"
    if not host.is_current(now):
        text = f"The host has not reported since {subject} crashed"
        return HealthWarning(WarningKind.UNCONFIRMED, text) if crashing else None
    if crashing:
        text = f"{subject} {pluralise(len(names), 'is', 'are')} crashing"
        return Measurement(len(names), 0, text, host.reported_at, metric=PROCESSES, source=SourceKind.HOST)
    if not names and environment.live_transition:
        return HealthWarning(WarningKind.HOST_TRANSITION, environment.live_transition.rstrip("."))
    return HealthWarning(WarningKind.UNSTABLE, environment.live_problem.rstrip(".") or f"{subject} restarted recently")


def _iter_page_warnings(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, HealthWarning]]:
    for environment_id, changes in get_current_changes(environments).items():
        yield environment_id, _build_page_warning(change.path for change in changes)


def _build_page_warning(paths: Iterable[str]) -> HealthWarning:
    return HealthWarning(WarningKind.PAGE_CHANGED, f"A different page is served at {', '.join(paths)}")


def _iter_text_warnings(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, HealthWarning]]:
    for environment in environments:
        paths = environment.monitoring.unconfirmed_paths
        if paths and environment.public_url:
            text = f"The required text has not been found on {', '.join(paths)} yet"
            yield environment.pk, HealthWarning(WarningKind.TEXT_NOT_FOUND, text)


def get_health(environment: Environment, now: datetime | None = None) -> Health:
    return get_health_by_environment([environment], now)[environment.pk]


def get_recovery_health(environment: Environment, now: datetime | None = None) -> Health:
    """Like `get_health`, but warn of a changed page from a release's first check. Use it to confirm a recovery."""
    now = now or timezone.now()
    health = get_health(environment, now)
    if not health.fresh or health.has_warning(WarningKind.PAGE_CHANGED):
        return health
    since = max(get_current_period(environment, now).start, now - MAX_WINDOW)
    changes = find_round_changes(environment, environment.probe_rounds.filter(at__gte=since))
    return replace(health, warnings=(*health.warnings, _build_page_warning(changes))) if changes else health
