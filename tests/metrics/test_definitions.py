"""Metric definitions: the timestamps that each metric spans, and which cases are excluded."""

from __future__ import annotations

from datetime import UTC, date, datetime

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.accounts.permissions import FULL_VISIBILITY, Visibility
from apps.core.exceptions import InvalidInputError
from apps.deployments.services import lifecycle
from apps.detection.models import IncidentDetection
from apps.metrics.aggregation import select_cases
from apps.metrics.definitions import METRICS_BY_NAME
from apps.metrics.report import build_report
from apps.metrics.selection import Selection, resolve_period
from apps.rollbacks.models import FollowUpStage
from apps.timeline.audit_log import SYSTEM

MAY, JUNE = datetime(2026, 5, 12, 8, tzinfo=UTC), datetime(2026, 6, 3, 8, tzinfo=UTC)


def build_filter(history, **filters):
    """Select May and June 2026 for the history's organisation."""
    visibility = filters.pop("visibility", FULL_VISIBILITY)
    return Selection(history.organisation, visibility, date(2026, 5, 1), date(2026, 6, 30), **filters)


def summarise(metrics):
    """Return {metric name: (value, number of cases)}. Durations are medians in minutes; rates are percentages."""
    return {metric.metric.name: (metric.value, metric.stats.cases) for metric in metrics}


def test_each_metric_spans_its_defined_timestamps(history):
    # Minutes to detect, decide, recover and close, for three incidents in May.
    for noticed, decided, took, lasted in ((2, 1, 3, 10), (4, 3, 5, 20), (9, 8, 7, 60)):
        history.rollback(history.incident(MAY, noticed, lasted), decided, took)
    june_incident = history.incident(JUNE, noticed=1, lasted=8)
    history.rollback(june_incident, decided=1, took=2, state="failed")
    history.rollback(june_incident, decided=4, took=3)
    metrics_report = build_report(build_filter(history))
    # Each value is (median minutes or percentage, number of cases). The keys are time to detect ("notice"), decide,
    # recover and close, then the success, false positive and data loss rates, and affected users.
    assert summarise(metrics_report.months[0].metrics) == {
        "notice": (4, 3),
        "decide": (3, 3),
        "recover": (5, 3),
        "close": (20, 3),
        "success": (100, 3),
        "false": (None, 0),
        "loss": (0, 3),
        "affected": (None, 0),
    }
    # Of June's two rollbacks, only the first counts as the decision and only the second as the recovery.
    assert summarise(metrics_report.months[1].metrics) == {
        "notice": (1, 1),
        "decide": (1, 1),
        "recover": (3, 1),
        "close": (8, 1),
        "success": (50, 2),
        "false": (None, 0),
        "loss": (0, 2),
        "affected": (None, 0),
    }
    assert summarise(metrics_report.overall)["success"] == (80, 5)


def test_cases_without_data_are_excluded_from_metric(history):
    history.incident(MAY, noticed=0, lasted=None)  # no start time given, and unresolved
    cancelled_incident = history.incident(MAY)
    history.rollback(cancelled_incident, state="cancelled", took=None)
    never_sent = history.rollback(history.incident(MAY), state="cancelled")
    type(never_sent).objects.filter(pk=never_sent.pk).update(first_call_at=None)
    # Each value is (median minutes or percentage, number of cases). The first incident has no time to detect ("notice")
    # or close, and only the rollback that sent a request counts in the success and data loss rates.
    assert summarise(build_report(build_filter(history)).overall) == {
        "notice": (2, 2),
        "decide": (1, 2),
        "recover": (None, 0),
        "close": (12, 2),
        "success": (0, 1),
        "false": (None, 0),
        "loss": (0, 1),
        "affected": (None, 0),
    }


def test_rollback_with_failed_monitoring_stage_is_unsuccessful(history):
    for state in ("failed", "passed"):
        run = history.rollback(history.incident(MAY))
        FollowUpStage.objects.create(
            organisation=history.organisation,
            rollback=run,
            position=1,
            title="After",
            begins_at=MAY,
            ends_at=JUNE,
            state=state,
        )
    # One of the two rollbacks counts as successful: (50%, 2 cases).
    assert summarise(build_report(build_filter(history)).overall)["success"] == (50, 2)


def test_false_positive_rate_counts_only_reviewed_alerts(history):
    # confirmed: True is a real incident, False a false positive and None not yet reviewed.
    for confirmed in (True, False, None):
        incident = history.incident(MAY)
        IncidentDetection.objects.create(
            organisation=history.organisation,
            incident=incident,
            description="Errors",
            severity="P1",
            confirmed=confirmed,
        )
    # One of the two reviewed alerts was a false positive: (50%, 2 cases).
    assert summarise(build_report(build_filter(history)).overall)["false"] == (50, 2)
    assert [
        case.detection.confirmed
        for case in select_cases(build_filter(history), METRICS_BY_NAME["false"], missed_target=5)
    ] == [False]


def test_data_loss_and_affected_users_are_counted(history):
    for share in (5.0, 20.0, 80.0):
        incident = history.incident(MAY)
        type(incident).objects.filter(pk=incident.pk).update(affected_users_percent=share)
    history.rollback(incident, approval_request=history.create_approval("Orders since noon are gone."))
    history.rollback(history.incident(MAY))
    metrics = {metric.metric.name: metric for metric in build_report(build_filter(history)).overall}
    # One of two rollbacks lost data (50%), which misses the target; the median of affected users is 20%.
    assert (metrics["loss"].value, metrics["loss"].state, metrics["affected"].value) == (50, "missed", 20)
    # For this metric, the measurement is the percentage of affected users; two cases exceed the 10% target.
    assert {
        case.measurement for case in select_cases(build_filter(history), METRICS_BY_NAME["affected"], missed_target=10)
    } == {20, 80}


def test_non_production_incidents_are_counted_separately(history):
    staging = lifecycle.create_environment(history.environment.service, by=SYSTEM, name="staging", kind="staging")
    history.incident(MAY, noticed=3)
    history.for_environment(staging).incident(MAY, noticed=7)
    # "notice" is (median minutes to detect, number of cases).
    assert summarise(build_report(build_filter(history)).overall)["notice"] == (3, 1)
    assert summarise(build_report(build_filter(history, is_non_production=True)).overall)["notice"] == (7, 1)


def test_report_can_be_filtered_and_grouped(history):
    history.rollback(history.incident(MAY, noticed=3, severity="P0"), playbook="git-revert")
    history.rollback(history.incident(MAY, noticed=5))
    history.incident(MAY, noticed=7)
    # "notice" is (median minutes to detect, number of cases). The default playbook is "back-again".
    assert summarise(build_report(build_filter(history, severity="P0")).overall)["notice"] == (3, 1)
    assert summarise(build_report(build_filter(history, playbook="back-again")).overall)["notice"] == (5, 1)
    assert summarise(build_report(build_filter(history, service="another")).overall)["notice"] == (None, 0)
    by_playbook = build_report(build_filter(history), "playbook").rows
    # The first metric is the time to detect, in minutes.
    assert [(row.label, row.metrics[0].value) for row in by_playbook] == [
        ("No rollback", 7),
        ("back-again", 5),
        ("git-revert", 3),
    ]
    assert [row.group for row in build_report(build_filter(history), "severity").rows] == ["P0", "P1"]


def test_report_excludes_services_hidden_from_viewer(history):
    history.rollback(history.incident(MAY))
    assert build_report(build_filter(history, visibility=Visibility())).is_empty
    visibility = Visibility(services=frozenset({history.environment.service_id}))
    assert not build_report(build_filter(history, visibility=visibility)).is_empty


def test_months_use_organisation_time_zone(history):
    history.organisation.time_zone = "Australia/Melbourne"
    history.incident(datetime(2026, 5, 31, 15, tzinfo=UTC))  # 1 June there
    months = build_report(build_filter(history)).months
    assert [(row.label, row.cases) for row in months] == [("May 2026", 0), ("Jun 2026", 1)]


def test_incident_declared_after_its_end_counts_when_it_ended_and_has_no_time_to_detect(history):
    history.incident(JUNE, noticed=(JUNE - MAY).total_seconds() / 60, lasted=30)
    may, june = build_report(build_filter(history)).months
    assert summarise(may.metrics)["close"] == (30, 1)
    assert summarise(may.metrics)["notice"] == (None, 0)
    assert june.cases == 0


def test_playbook_target_overrides_default(history):
    """Detection in 8 minutes misses the default target of 5 minutes but meets the playbook's target of 10."""
    history.rollback(history.incident(MAY, noticed=8))
    # The first two metrics are the time to detect and the time to decide.
    assert [metric.state for metric in build_report(build_filter(history)).overall][:2] == ["missed", "met"]
    playbook_metrics = build_report(build_filter(history, playbook="back-again")).overall
    assert [(metric.target.value, metric.target.source, metric.state) for metric in playbook_metrics][:1] == [
        (10, "Back again", "met")
    ]


def test_drill_down_lists_counted_cases(history):
    slow, quick = history.incident(MAY, noticed=9), history.incident(MAY, noticed=1)
    failed = history.rollback(slow, state="failed")
    history.rollback(quick)
    # "notice" is the time to detect. The targets below are 5 minutes and a 95% success rate.
    notice, success = METRICS_BY_NAME["notice"], METRICS_BY_NAME["success"]
    assert set(select_cases(build_filter(history), notice)) == {slow, quick}
    assert list(select_cases(build_filter(history), notice, missed_target=5)) == [slow]
    assert list(select_cases(build_filter(history), success, missed_target=95)) == [failed]


def test_query_count_is_constant(history):
    def queries():
        with CaptureQueriesContext(connection) as captured:
            build_report(build_filter(history), "service")
        return len(captured)

    history.rollback(history.incident(MAY))
    before = queries()
    for _ in range(20):
        history.rollback(history.incident(JUNE))
    assert queries() == before <= 8


def test_invalid_period_is_rejected():
    today = date(2026, 6, 15)
    # The default period is the last twelve calendar months.
    assert resolve_period(None, None, today) == (date(2025, 7, 1), today)
    # A reversed range, a start too far in the past and an end too far in the future.
    for since, until in ((today, date(2026, 6, 1)), (date(1, 1, 1), None), (None, date(9999, 12, 31))):
        with pytest.raises(InvalidInputError):
            resolve_period(since, until, today)


def test_negative_durations_are_excluded(history):
    """Negative durations occur when a clock is set back."""
    history.rollback(history.incident(MAY, noticed=2, lasted=-170), decided=1, took=-180)
    metrics = summarise(build_report(build_filter(history)).overall)
    # Each is (value, number of cases): both durations have no cases, but the rollback still counts as a success.
    assert (metrics["recover"], metrics["close"], metrics["success"]) == ((None, 0), (None, 0), (100, 1))
