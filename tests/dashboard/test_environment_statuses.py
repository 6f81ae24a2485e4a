"""Which of its four values each of an environment's statuses has, and why."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.dashboard.environment_statuses import get_health_status
from apps.dashboard.overview import Overview
from apps.deployments.models import Deployment, Environment
from apps.health.status import ERROR_RATE, Health, HealthWarning, Measurement, SourceKind
from apps.health.warning_kinds import WarningKind
from apps.readiness.models import EnvironmentReadiness
from apps.readiness.results import NO_TARGET_CODE, CheckName, ReadinessState
from apps.releases.targets.eligibility import FAULTY_STATUSES
from tests.readiness.reporting.conftest import build_failure

PASSING = Measurement(0, 1, "0% error rate", timezone.now(), metric=ERROR_RATE, source=SourceKind.SYNTHETIC)
FAILING = replace(PASSING, value=34.7)
STARTING = HealthWarning(WarningKind.DEPLOYING, "Starting")
ALERT = HealthWarning(WarningKind.ALERT_FIRING, "Alert")
RESTART = HealthWarning(WarningKind.UNSTABLE, "Restarted")


@pytest.mark.parametrize(
    ("health", "state", "reason"),
    [
        (Health((PASSING,)), "healthy", "0% errors"),
        (Health((FAILING,)), "unhealthy", "34.7% errors"),
        (Health((replace(FAILING, source=SourceKind.MONITORING, text="Slow"),)), "unhealthy", "Slow"),
        (Health((replace(PASSING, has_failing_path=True, text="/a is failing"),)), "unhealthy", "/a is failing"),
        (Health((FAILING,), warnings=(STARTING,)), "deploying", "Checks are failing"),
        (Health((PASSING,), warnings=(STARTING, ALERT)), "unhealthy", "Alert"),
        (Health((PASSING,), warnings=(RESTART,)), "unknown", "Restarted"),
        (Health((replace(PASSING, stale=True),)), "unknown", "No recent data"),
        (Health(is_paused=True), "unknown", "Checks paused"),
        (None, "unknown", "Requires internal access"),
    ],
)
def test_health_has_its_main_reason(health, state, reason):
    status = get_health_status(Environment(), health)
    assert (status.state, status.reason) == (state, reason)


@pytest.mark.parametrize("kind", WarningKind)
def test_warning_rules_out_healthy(kind):
    health = Health((PASSING,), warnings=(HealthWarning(kind, "Reason"),))
    assert get_health_status(Environment(), health).state != "healthy"


@pytest.mark.parametrize("fault", FAULTY_STATUSES)
def test_only_a_known_bad_release_is_unhealthy_while_checks_pass(fault):
    status = get_health_status(Environment(), Health((PASSING,)), fault)
    assert status.state == ("unhealthy" if fault == "known_bad" else "unknown")


@pytest.mark.parametrize(
    ("fields", "state"),
    [
        ({"stuck_reason": "The image is missing."}, "deploying"),
        ({"host_report": {"live_problem": "A container stopped."}}, "unknown"),
        ({"host_report": {"dependencies": [{"name": "db", "problem": "has exited"}]}}, "unknown"),
        ({"host_report": {"dependencies": [{"name": "db", "problem": ""}]}}, "healthy"),
        ({"live": Deployment(good=False)}, "unhealthy"),
        ({"live": Deployment(verification_state="inconclusive", adverse_evidence_at=timezone.now())}, "unknown"),
        ({"live": Deployment(verification_state="inconclusive")}, "healthy"),
        ({"live": Deployment(verification_state="failed", good=True)}, "healthy"),
    ],
)
def test_stored_evidence_counts_while_checks_pass(fields, state):
    assert get_health_status(Environment(**fields), Health((PASSING,))).state == state


def test_rollback_reason_is_the_worst_problem_or_the_target(regions, store_check):
    eu, us, _ = regions
    store_check(eu)
    store_check(us, build_failure(message="The token was rejected. It has expired."))

    rows = Overview(eu.organisation_id, FULL_VISIBILITY).environment_rows

    assert {row.environment.name: (row.rollback_status.state, row.rollback_status.reason) for row in rows} == {
        "eu": ("ready", "To v3.7.1"),
        "us": ("not_ready", "The token was rejected"),
        "ap": ("unknown", "Not checked yet"),
    }


@pytest.mark.parametrize("kind", WarningKind)
def test_only_a_long_reason_is_summarised_in_a_table(kind):
    short, long = (
        get_health_status(Environment(), Health((PASSING,), warnings=(HealthWarning(kind, text),)))
        for text in ("Reason", "A very long reason " * 3)
    )
    assert short.brief.reason == "Reason"
    assert (long.brief.reason, long.brief.detail) == (kind.traits.summary, long.reason)


def test_healthy_environment_has_no_reason_in_a_table():
    status = get_health_status(Environment(live=Deployment(verification_state="pending")), Health((PASSING,)))
    assert (status.reason, status.brief.reason) == ("0% errors, still verifying", "")


@pytest.mark.parametrize("message", ["No earlier known good deployment found.", "No older target after the rollback."])
def test_missing_target_is_summarised_in_a_table(regions, store_check, message):
    eu, _, _ = regions
    store_check(eu, build_failure(CheckName.TARGET, ReadinessState.NOT_READY, f"{NO_TARGET_CODE}:1", message))

    [row] = Overview(eu.organisation_id, FULL_VISIBILITY).load_rows([eu])

    assert row.rollback_status.brief.reason == "No rollback target"


def test_environment_that_lost_its_target_is_not_ready_while_the_recheck_is_pending(regions, store_check):
    eu, _, _ = regions
    store_check(eu)
    eu.deployments.update(good=False)
    EnvironmentReadiness.objects.update(first_requested_at=timezone.now())

    [row] = Overview(eu.organisation_id, FULL_VISIBILITY).load_rows([eu])

    assert (row.rollback_status.state, row.rollback_status.reason) == ("unknown", "No target")


@pytest.mark.parametrize(("minutes", "state"), [(-1, "ready"), (1, "unknown")])
def test_check_from_before_the_live_release_does_not_cover_its_target(regions, store_check, minutes, state):
    eu, _, _ = regions
    store_check(eu)
    EnvironmentReadiness.objects.update(first_requested_at=timezone.now())
    checked_at = EnvironmentReadiness.objects.get(environment=eu).checked_at
    Environment.objects.update(live_since=checked_at + timedelta(minutes=minutes))

    [row] = Overview(eu.organisation_id, FULL_VISIBILITY).load_rows([eu])

    assert row.rollback_status.state == row.readiness.state == state
    assert [check.state for check in row.readiness.checks if check.name == "target"] == [state]
    assert ("v3.7.1" in row.rollback_status.reason) == (state == "ready")
