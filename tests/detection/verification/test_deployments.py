"""A deployment's downtime counts for neither release, and a release's own failures still count."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Environment
from apps.health.definition import get_warm_up_end
from apps.health.models import ProbeRound
from apps.health.period_boundaries import record_start_ups
from apps.health.periods import get_current_period, get_current_periods, list_periods
from apps.health.window import Window
from apps.notifications.models import Notification
from apps.paging.state_text import refresh_state_text
from apps.releases.api.schemas import EnvironmentRollout
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report, apply_url_report
from apps.releases.tracking.reverification import verify_again
from rollback_portal.sdk.capabilities.hosting import LiveRelease
from tests.deployments.factories import DeploymentFactory
from tests.detection.support.messages import queue_messages
from tests.support.clients import sign_in
from tests.support.targets import get_default_target

JOB = {"waiting_reason": "Job migrate is running.", "problem": "Service web has not started."}
FAILED_JOB = JOB | {"stuck_reason": "Job migrate has exited with code 1."}


@pytest.fixture(autouse=True)
def _fake_clock(team, monkeypatch):
    team.now = timezone.now()
    monkeypatch.setattr(timezone, "now", lambda: team.now)


@pytest.fixture
def good(team):
    """A release that is marked as good, and has just been registered."""
    return DeploymentFactory(environment=team.environment, reference="v1", version="v1", good=True)


def run_hosted(team, reference, seconds, step=15, **fields):
    """Let the host report a release before each sample, and return the live deployment."""
    for _ in range(0, seconds, step):
        report = HostReport("Compose", team.now, {}, LiveRelease(reference, "", **fields), requested_at=team.now)
        team.environment = apply_host_report(team.environment, report)
        team.run(team.environment.live, step, step)
    return team.environment.live


def get_service_page(team):
    return sign_in(team.admin).get(reverse("releases:service", args=[team.environment.service.slug])).text


@pytest.mark.core
def test_window_starts_after_the_migration_job(team, good, django_assert_num_queries):
    start = team.now
    run_hosted(team, "v1", 60)
    team.site.status = 502
    release = run_hosted(team, "v2", 600, step=60, **JOB)

    assert release.verification.state == "pending"
    assert JOB["waiting_reason"] in release.verification.reason
    assert f'data-deploying="{release.pk}"' in get_service_page(team)
    assert get_warm_up_end(team.environment) > team.now
    assert (team.environment.live_problem, team.environment.stuck_reason) == ("", "")
    deferred = list(Environment.objects.only("name"))
    with django_assert_num_queries(1):
        assert get_current_periods(deferred, team.now)[team.environment.pk].detail == JOB["waiting_reason"]

    team.site.status = 200
    assert run_hosted(team, "v2", 150).verification.state == "verified"
    assert get_eligibility(good).is_known_good
    periods = list_periods(team.environment, start - timedelta(minutes=1), team.now)
    assert [(period.kind, period.deployment_id, (period.end - start).seconds) for period in periods] == [
        ("not_observed", None, 0),
        ("serving", good.pk, 45),
        ("deploying", release.pk, 660),
        ("serving", release.pk, 810),
    ]


def test_release_that_returns_errors_after_its_job_fails(team):
    team.site.status = 502
    run_hosted(team, "v1", 120, step=60, **JOB)

    assert run_hosted(team, "v1", 105).verification.state == "failed"


@pytest.mark.parametrize(("reference", "fields"), [("v2", JOB), ("v2", FAILED_JOB), ("", {})])
def test_stuck_rollout_is_reported_once_and_can_be_rolled_back(team, good, reference, fields, monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    run_hosted(team, "v1", 30)
    release = run_hosted(team, "v2", 15, **JOB)
    run_hosted(team, reference, 1500, step=300, **fields)
    for _ in range(2):
        queue_messages(team.environment, team.now)

    email = Notification.objects.get(person=team.admin)
    assert "Job migrate" in email.text
    assert "Job migrate" in EnvironmentRollout.from_environment(team.environment).stuck_reason
    assert f'data-stuck="{release.pk}"' in get_service_page(team)
    assert get_current_period(team.environment, team.now).is_stalled
    assert get_warm_up_end(team.environment) is None, "triggers count the downtime"
    assert get_default_target(team.environment, before=team.now) == good

    run_hosted(team, "v3", 15)
    assert not get_eligibility(release).is_eligible, "it never served"


def test_report_of_a_stuck_rollout_asks_for_nothing_once_the_same_release_starts(team, good, monkeypatch):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    run_hosted(team, "v1", 30)
    run_hosted(team, "v2", 30, **FAILED_JOB)
    queue_messages(team.environment, team.now)
    email = Notification.objects.get(person=team.admin)
    ongoing_marks = ["\nNext step: "]
    assert [mark for mark in ongoing_marks if mark in email.text] == ongoing_marks

    run_hosted(team, "v2", 15)
    refresh_state_text(email)
    assert [mark for mark in ongoing_marks if mark in email.text] == []


def test_verified_release_that_waits_to_restart_has_an_outage(team):
    run_hosted(team, "v1", 150)
    run_hosted(team, "v1", 15, **JOB)

    assert get_current_period(team.environment, team.now).kind == "serving"
    assert team.environment.live_problem == JOB["problem"]


@pytest.mark.parametrize(("seconds", "state"), [(10, "pending"), (40, "pending"), (90, "failed")])
def test_errors_after_the_last_sighting_leave_the_release_as_the_target(team, good, seconds, state):
    run_hosted(team, "v1", 45)
    team.site.status = 500
    assert team.run(good, seconds, step=5).state == state

    assert run_hosted(team, "v2", 90).verification.state == "failed"
    assert team.run(good, 0).state == "inconclusive"
    assert get_default_target(team.environment, before=team.now) == good


def test_suspicion_from_after_the_last_sighting_is_withdrawn(team, good, monkeypatch):
    monkeypatch.setattr(Window, "extend", lambda window, now: None)  # a longer window would confirm the failure
    run_hosted(team, "v1", 105)
    team.site.status = 502
    assert team.run(good, 25, step=5).state == "inconclusive"
    assert get_eligibility(good).status == "possibly_faulty"

    run_hosted(team, "v2", 15)

    assert get_eligibility(good).is_known_good


@pytest.mark.parametrize(("seconds", "status"), [(15, "possibly_faulty"), (60, "verification_failed")])
def test_release_that_was_seen_failing_is_still_blamed(team, good, seconds, status):
    run_hosted(team, "v1", 45)
    team.site.status = 500
    run_hosted(team, "v1", seconds, step=5)
    run_hosted(team, "v2", 30)

    assert get_eligibility(good).status == status


@pytest.mark.parametrize(
    ("healthy_seconds", "failing_seconds", "is_known_good"),
    [(45, 15, True), (45, 60, True), (45, 180, False), (0, 60, False)],
)
def test_late_registration_explains_only_recent_errors(team, good, healthy_seconds, failing_seconds, is_known_good):
    team.run(good, healthy_seconds)
    team.site.status = 500
    team.run(good, failing_seconds)
    team.run(team.deploy("v2"), 30)

    assert get_eligibility(good).is_known_good is is_known_good


@pytest.mark.core
@pytest.mark.parametrize(("status", "is_known_good"), [(502, True), (500, False)])
def test_long_gap_between_reported_versions_explains_only_downtime(team, good, status, is_known_good):
    def report(version):
        for _ in range(3):
            apply_url_report(Environment.objects.get(), version, team.now)
            team.run(good, 15)

    report("v1")
    team.site.status = status
    team.run(good, 240)
    team.site.status = 200
    report("v2")

    assert get_eligibility(good).is_known_good is is_known_good


@pytest.mark.parametrize(
    ("failures", "serving_after"), [([2, 2, 0, 2, 0], 20), ([0, 2, 0], 0), ([1, 0], 0), ([2] * 8 + [0], 0)]
)
def test_only_a_brief_outage_from_the_start_is_part_of_the_deployment(team, good, failures, serving_after):
    for failure_count in failures:
        probe_round = ProbeRound(
            organisation=good.organisation,
            environment=Environment.objects.get(),
            at=team.now,
            requests=2,
            failures=failure_count,
        )
        record_start_ups([probe_round])
        probe_round.save()
        team.now += timedelta(seconds=10)

    period = list_periods(Environment.objects.get(), good.deployed_at, team.now)[-1]
    assert (period.kind, period.start) == ("serving", good.deployed_at + timedelta(seconds=serving_after))


def test_overview_explains_a_bad_release_during_another_attempt(team):
    team.site.status = 500
    release = run_hosted(team, "v1", 90)
    verify_again(release, by=team.admin)

    browser = sign_in(team.admin)
    assert "failed verification" in browser.get("/", follow=True).text
    assert "data-failed-attempt" in browser.get(f"/services/{release.service.slug}/").text


STARTING = {"problem": "Service web has not passed its health check yet.", "is_starting": True}


@pytest.mark.parametrize(("problem", "state"), [("", "verified"), ("Service web is unhealthy.", "inconclusive")])
def test_verdict_waits_for_the_first_health_check(team, good, problem, state):
    run_hosted(team, "v1", 60)
    verification = run_hosted(team, "v2", 210, **STARTING).verification
    assert (verification.state, STARTING["problem"] in verification.reason) == ("pending", True)

    assert run_hosted(team, "v2", 30, problem=problem).verification.state == state


def test_failing_checks_count_before_the_first_health_check(team, good):
    run_hosted(team, "v1", 60)
    team.site.status = 500
    assert run_hosted(team, "v2", 120, **STARTING).verification.state == "failed"
