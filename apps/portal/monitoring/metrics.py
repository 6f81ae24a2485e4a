"""Prometheus metrics at `/metrics`: whether rollbacks can run, and the backlog of rollbacks, approvals and messages.

Values are read from Postgres and cover all organisations, so they are for the operator only and require METRICS_TOKEN.
`pipelines/alerts.yml` contains matching alert rules.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError
from django.db.models import CharField, Count, F, Min, OuterRef, Q, QuerySet, Subquery, UUIDField
from django.db.models.functions import Cast, Coalesce
from django.http import Http404, HttpRequest, HttpResponse
from django.utils.crypto import constant_time_compare
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from apps.accounts.permissions import FULL_VISIBILITY
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.checks.probe import IS_CONTINUOUS, get_due_probes
from apps.checks.probe_interval import measure_intervals
from apps.core.clock import database_now
from apps.core.database_errors import log_database_error
from apps.deployments.models import Environment
from apps.notifications.models import Notification
from apps.portal.http import server_errors
from apps.portal.monitoring import disk, gauges
from apps.portal.monitoring.engine_status import EngineStatus
from apps.portal.monitoring.gauges import Gauge
from apps.portal.monitoring.health import check_health, get_broker_status
from apps.providers.models import RunnerState
from apps.providers.runners.outages import get_runners_in_use
from apps.readiness.current import get_readiness_by_environment
from apps.readiness.results import ReadinessState
from apps.rollbacks import events
from apps.rollbacks.engine import task_health
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import ACTIVE_STATES, RollbackState
from apps.timeline.anchors import writer
from apps.timeline.audit import daily_check
from apps.timeline.models import Event, FailedEvent
from rollback_portal.distribution import VERSION

logger = logging.getLogger(__name__)


@login_not_required
def metrics(request: HttpRequest) -> HttpResponse:
    """Serve the metrics in the requested format. Return 404 if METRICS_TOKEN is unset or does not match."""
    token = request.headers.get("Authorization", "").removeprefix("Bearer ").strip()
    if not settings.METRICS_TOKEN or not constant_time_compare(token, settings.METRICS_TOKEN):
        raise Http404
    encode, content_type = choose_encoder(request.headers.get("Accept", ""))
    registry = CollectorRegistry()
    registry.register(PortalCollector())
    return HttpResponse(encode(registry), content_type=content_type)


class PortalCollector(Collector):
    """Reads all metrics on every scrape. If Postgres is down, reports that and omits the database metrics."""

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics. Runs about twenty queries, each over open or active rows only."""
        yield gauges.INFO.build_by_label({VERSION: 1})
        free_space = disk.get_free_bytes()
        if free_space is not None:
            yield gauges.DISK_FREE.build(free_space)
        yield from server_errors.SERVER_ERRORS.collect()
        yield from server_errors.WRITE_ERRORS.collect()

        report = check_health()
        blockers = report.list_blockers()
        yield gauges.READY.build(0 if blockers else 1)
        blocker_samples = dict.fromkeys(blockers, 1.0)
        yield gauges.BLOCKER.build_by_label(blocker_samples)

        is_database_up = report.database != "down"
        database_metrics: list[Metric] = []
        if report.engine:  # set only if the database is reachable, migrated and has this process's keys
            yield from _collect_engine_gauges(report.engine)
            try:
                database_metrics = list(_collect_database_metrics())
            except DatabaseError as error:
                log_database_error(logger, error, "Collecting metrics")
                is_database_up = False
        yield gauges.DATABASE_UP.build(int(is_database_up))
        yield from database_metrics

    def describe(self) -> Iterator[Metric]:
        """Describe nothing, so that registering the collector runs no queries."""
        return iter(())


def _collect_engine_gauges(engine: EngineStatus) -> Iterator[Metric]:
    yield gauges.WORKERS.build(len(engine.workers))
    yield gauges.HEALTHY_WORKERS.build(engine.healthy_worker_count)
    age_seconds = engine.self_test_age_seconds
    if age_seconds is not None:
        yield gauges.SELF_TEST_AGE.build(age_seconds)
    freeze_counts: dict[str, float] = {"restore": engine.restore_freeze_count, "user": engine.user_freeze_count}
    yield gauges.FREEZES.build_by_label(freeze_counts)
    failed_events = FailedEvent.objects.values_list("handler").annotate(Count("pk"))
    failure_counts = {**task_health.count_failures(engine.workers), **dict(failed_events)}
    yield gauges.TASK_FAILURES.build_by_label(failure_counts)


def _collect_database_metrics() -> Iterator[Metric]:
    now = database_now()
    yield gauges.BROKER_UP.build(int(get_broker_status() == "up"))
    yield from _collect_rollback_gauges(now)
    yield _build_runner_gauge(now)
    yield from _collect_readiness_gauges(now)
    open_requests = ApprovalRequest.objects.filter(state=ApprovalState.OPEN)
    yield from _collect_backlog_gauges(
        gauges.REQUESTS,
        gauges.OLDEST_REQUEST,
        open_requests,
        since="requested_at",
        now=now,
        parent_field="joint_id",  # requests that are decided together count once
    )
    due_notifications = Notification.objects.filter(state__in=["waiting", "sending"], next_attempt_at__lte=now)
    yield from _collect_backlog_gauges(
        gauges.MESSAGES,
        gauges.OLDEST_MESSAGE,
        due_notifications,
        since="next_attempt_at",
        now=now,
    )
    yield from _collect_probe_gauges(now)
    yield from _collect_audit_log_and_backup_gauges(now)


def _collect_probe_gauges(now: datetime) -> Iterator[Metric]:
    """Yield gauges for how far the synthetic checks are behind schedule."""
    # A paused check keeps its old due time, so it would look hours late when it resumes.
    oldest_probe_due_at = get_due_probes(now).filter(IS_CONTINUOUS).aggregate(at=Min("next_at"))["at"]
    yield gauges.PROBE_DELAY.build_age(oldest_probe_due_at, now)
    slowdowns = [
        rate.actual_seconds / rate.configured_seconds
        for rate in measure_intervals().values()
        if not rate.is_on_schedule
    ]
    yield gauges.SLOW_PROBES.build(len(slowdowns))
    yield gauges.PROBE_SLOWDOWN.build(max(slowdowns, default=1.0))


def _collect_audit_log_and_backup_gauges(now: datetime) -> Iterator[Metric]:
    # An entry is anchored once a signed checkpoint on disk covers it.
    with suppress(OSError):  # omit the metric if the anchor file is unreadable; `doctor` reports that
        unanchored_since = writer.find_oldest_unanchored_at()
        yield gauges.UNANCHORED_AGE.build_age(unanchored_since, now)
    with suppress(FileNotFoundError, ValueError):  # a damaged file counts as no backup until the next one
        backed_up_at = datetime.fromisoformat(settings.LAST_BACKUP_FILE.read_text().strip())
        yield gauges.BACKUP_AGE.build_age(backed_up_at, now)
    if report := daily_check.load_latest_report():
        is_intact = 0 if report.faults else 1
        yield gauges.AUDIT_LOG_INTACT.build(is_intact)


def _build_runner_gauge(now: datetime) -> Metric:
    """Return a gauge that is 1 for each online runner in use, and 0 for the others in use."""
    metric = gauges.RUNNER_UP.build()
    for runner in get_runners_in_use().select_related("organisation").defer("inventory"):
        is_online = runner.get_state(now) == RunnerState.ONLINE
        metric.add_metric([runner.organisation.slug, runner.name, str(runner.pk)], int(is_online))
    return metric


def _collect_readiness_gauges(now: datetime) -> Iterator[Metric]:
    """Yield each active environment's readiness state and the age of its last check.

    Readiness is whether the environment could be rolled back now.
    Every state has a series, so that a query can select one state without handling absent series.
    """
    states = gauges.READINESS.build()
    ages = gauges.READINESS_AGE.build()
    environments = Environment.objects.active().select_related("organisation", "service")
    environments = environments.only("name", "kind", "archived_at", "live_since", "organisation__slug", "service__slug")
    readiness_by_id = get_readiness_by_environment(environments, FULL_VISIBILITY)
    for environment in environments:
        readiness = readiness_by_id[environment.pk]
        production = "true" if environment.is_production else "false"
        label_values = [environment.organisation.slug, environment.service.slug, environment.name, production]
        for state in ReadinessState.values:
            states.add_metric([*label_values, state], int(state == readiness.state))
        if readiness.checked_at:
            age = now - readiness.checked_at
            ages.add_metric(label_values, max(0.0, age.total_seconds()))
    yield states
    yield ages


def _collect_rollback_gauges(now: datetime) -> Iterator[Metric]:
    """Return the count and oldest age of unfinished rollbacks by state.

    A rollback of several environments is a group of runs that start in numbered stages.
    """
    runs = Rollback.objects.filter(state__in=[*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL])
    # Runs that wait for a later stage of a group that has started are not a backlog.
    has_group_started = Q(group__current_stage__gt=0)
    is_in_later_stage = Q(group__current_stage__lt=F("group_stage"))
    runs = runs.exclude(has_group_started, is_in_later_stage)
    stage_starts = Event.objects.filter(
        incident=OuterRef("incident"),
        kind=events.GROUP_STAGE_STARTED.name,
        subject_id=Cast(OuterRef("group_id"), CharField()),
    )
    latest_stage_started_at = Subquery(stage_starts.order_by("-pk").values("occurred_at")[:1])
    # Measure age from when the run could begin: the start of its stage, else its approval, else its proposal.
    waiting_since = Coalesce(latest_stage_started_at, "approved_at", "proposed_at")
    return _collect_backlog_gauges(
        gauges.ROLLBACKS,
        gauges.OLDEST_ROLLBACK,
        runs,
        since=waiting_since,
        now=now,
        parent_field="group_id",  # a group's runs count once per state
    )


def _collect_backlog_gauges(
    count_gauge: Gauge,
    age_gauge: Gauge,
    rows: QuerySet,
    since: str | Coalesce,
    now: datetime,  # type: ignore[type-arg]
    parent_field: str = "",
) -> Iterator[Metric]:
    """Yield the row count and the age of the oldest row, both grouped by the field that the gauges' label names.

    `since` is the field or expression that a row's age is measured from. Rows with the same `parent_field` count once.
    """
    if parent_field:
        parent_or_own_id = Coalesce(parent_field, "pk", output_field=UUIDField())
        count_expression = Count(parent_or_own_id, distinct=True)
    else:
        count_expression = Count("pk")
    groups = rows.order_by().values_list(*count_gauge.labels).annotate(count=count_expression, oldest=Min(since))

    counts: dict[str, float] = {}
    ages: dict[str, float] = {}
    for label_value, count, oldest_at in groups:
        counts[label_value] = count
        ages[label_value] = max(0.0, (now - oldest_at).total_seconds())
    yield count_gauge.build_by_label(counts)
    yield age_gauge.build_by_label(ages)
