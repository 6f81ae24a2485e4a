"""How a pipeline's smoke test changes the verdict, the rollback target and the environment's decision."""

from datetime import timedelta

import pytest
from django.template.loader import render_to_string

from apps.core.clock import frozen_at
from apps.detection.failed_releases.failed_verifications import find_first_live_failure
from apps.health.models import Failure, ReleaseObservation
from apps.health.regressions import have_symptoms_ended
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.notifications import personal_messages
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases import dependencies
from apps.releases.marking import mark_good
from apps.releases.targets import get_eligibility
from apps.rollbacks.outcomes.regression_comparison import judge_regressions
from apps.status_pages.models import Component, Maintenance
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.messages import list_message_kinds, queue_messages
from tests.detection.support.response import respond
from tests.detection.support.smoke_tests import finish, report, start
from tests.incidents.factories import IncidentFactory
from tests.support.targets import get_default_target

pytestmark = pytest.mark.core


@pytest.fixture
def release(team, verified_release):
    """v2, which replaces a release whose test passed."""
    report(team, verified_release, 0)
    return team.deploy("v2")


def test_failure_fails_a_release_whose_pages_work(team, verified_release, release):
    assert report(team, release, 1, 1) == "verification_failed"
    with frozen_at(team.now):
        assert respond(team.environment).reason == "smoke_test"
    assert team.run(release).state == "failed"
    context = {"deployment": release, "target": verified_release, "tests": None, "label": "", "is_panel_body": False}
    assert "fails on v2 and passed on v1" in render_to_string("deployments/_smoke_tests.html", context)

    fix = team.deploy("v3")
    team.environment.refresh_from_db()
    assert get_default_target(team.environment, query_host=False) == verified_release
    failure = ReleaseObservation.objects.get(state="failed")
    assert have_symptoms_ended(failure, team.environment, team.now) is None
    report(team, fix, 0)
    assert have_symptoms_ended(failure, team.environment, team.now)


def test_coverage_says_that_background_jobs_are_not_checked(team):
    team.configure(has_workers=True)
    release = team.deploy("v1")
    assert team.run(release).coverage == "1 path; background jobs not checked, no API and no sign-in"

    report(team, release, 0)

    assert release.verification.coverage == "1 path and smoke test; background jobs not checked directly"
    assert "background jobs not checked directly" in release.verification.reason


def test_pass_after_the_verdict_only_adds_to_the_coverage(team, verified_release):
    report(team, verified_release, 1, 0)

    assert "smoke test" in verified_release.verification.coverage
    assert ReleaseObservation.objects.count() == 1


@pytest.mark.parametrize(("name", "status"), [("", "verification_failed"), ("new", "possibly_faulty")])
def test_failure_after_the_verdict_stands_until_a_rerun_passes(team, verified_release, name, status):
    report(team, verified_release, 0)

    assert report(team, verified_release, 1, name=name) == status
    assert report(team, verified_release, None, name=name) == status
    assert report(team, verified_release, 0, name="other") == status
    assert report(team, verified_release, 0, name=name) not in (status, "verified")
    assert team.run(verified_release).state == "verified"


def test_killed_pipeline_delays_the_verdict_only_until_its_deadline(team, release):
    start(team, release)

    assert team.run(release).state == "pending"
    assert team.run(release, 45).state == "inconclusive"
    assert not get_eligibility(release).is_excluded
    report(team, release, 0)
    assert release.verification.state == "pending"


@pytest.mark.parametrize("exit_codes", [(0, 1), (1, 0)])
def test_parallel_pass_does_not_hide_a_failure(team, release, exit_codes):
    for test, exit_code in zip([start(team, release), start(team, release)], exit_codes, strict=True):
        finish(team, test, exit_code)

    assert get_eligibility(release).status == "verification_failed"


def test_measured_failure_takes_precedence_and_outlasts_a_rerun(team, release):
    report(team, release, 1)
    team.site.status = 500
    team.run(release, 75)
    team.environment.refresh_from_db()

    assert not find_first_live_failure(team.environment).is_smoke_test
    assert report(team, release, 0) == "verification_failed"
    assert release.has_failed_verification


def test_accepted_failure_ends_the_comparison_with_older_passes(team, release):
    report(team, release, 1)
    fix = team.deploy("v3")
    assert report(team, fix, 1) == "verification_failed"
    mark_good(fix, by=team.admin, reason="The test is out of date")

    assert report(team, team.deploy("v4"), 1) == "possibly_faulty"


@pytest.mark.parametrize("change", ["rollback", "archive"])
def test_result_is_discarded_if_the_release_does_not_stay_live(team, verified_release, release, change):
    test = start(team, release)
    if change == "rollback":
        team.put_live_again(verified_release)
    else:
        team.configure(archived_at=team.now)

    assert finish(team, test, 1).state == "discarded"
    assert team.list_events(release) == []


@pytest.mark.parametrize("cause", ["dependency", "incident"])
def test_failure_with_another_cause_is_not_held_against_the_release(team, release, monkeypatch, cause):
    if cause == "dependency":
        outage = dependencies.DependencyFailure("the database", team.now, problem="is down")
        monkeypatch.setattr(dependencies, "list_failures", lambda *args: [outage])
    else:
        IncidentFactory(environment=team.environment, started_at=team.now - timedelta(seconds=5))

    assert finish(team, start(team, release), 1).state == "failed"
    assert not get_eligibility(release).is_excluded


def test_without_a_public_url_it_fails_and_clears_but_never_verifies(team, release):
    team.configure(public_url="")

    assert report(team, release, 1) == "verification_failed"
    report(team, release, 0)
    assert team.run(release, 15).state == "inconclusive"
    assert not get_eligibility(release).is_excluded


def test_failure_whose_retry_did_not_finish_casts_doubt(team, release):
    assert report(team, release, 1, None) == "possibly_faulty"


def test_maintenance_during_the_wait_for_a_test_does_not_fail_the_release(team, release):
    team.run(release, 105)
    test = start(team, release)
    assert team.run(release, 30).state == "pending"
    organisation = team.environment.organisation
    maintenance = Maintenance.objects.create(
        organisation=organisation, title="Upgrade", starts_at=team.now, ends_at=team.now + timedelta(minutes=1)
    )
    component = Component.objects.create(organisation=organisation, environment=team.environment, name="Shop")
    maintenance.components.create(organisation=organisation, component=component)
    team.site.status = 503
    assert team.run(release, 60).state == "pending"
    team.site.status = 200

    finish(team, test, 0)
    assert team.run(release, 15).state == "verified"


def test_failure_on_the_restored_release_too_leaves_the_outcome_unknown(team, verified_release, release):
    report(team, release, 1)
    team.put_live_again(verified_release)
    report(team, verified_release, 1)
    before, after = ReleaseObservation.objects.filter(state="failed").order_by("finished_at")

    outcome = judge_regressions(RunOutcome(OutcomeVerdict.UNKNOWN, ""), before, after, "v1")
    assert (outcome.verdict, outcome.has_regression) == (OutcomeVerdict.UNKNOWN, False)


def test_rerun_reopens_the_gate_and_restores_the_default_target(team, release):
    next_environment = EnvironmentFactory(service=release.service, name="eu", requires_verification_in=team.environment)

    def ask_gate():
        return evaluate_gate(release.service, next_environment, "v2").requirement.state

    report(team, release, 1)
    assert ask_gate() == "failed"
    report(team, release, 0)
    assert ask_gate() == "pending"
    team.run(release)
    assert ask_gate() == "verified"

    team.deploy("v3")
    team.environment.refresh_from_db()
    assert get_default_target(team.environment, query_host=False) == release


def test_without_a_public_url_people_are_told_once_every_failed_test_passes(team, monkeypatch):
    monkeypatch.setattr(personal_messages, "is_email_configured", lambda: True)
    team.configure(public_url="")
    release = team.deploy("v1")
    for name in ("sign-in", "checkout"):
        report(team, release, 0, name=name)
        report(team, release, 1, name=name)
    queue_messages(team.environment, team.now)

    for name, ending in [("checkout", ""), ("sign-in", "smoke_test_passed")]:
        report(team, release, 0, name=name)
        team.run(release, 15)
        queue_messages(team.environment, team.now)
        assert Failure.objects.get().ending == ending
    assert list_message_kinds(person=team.admin) == ["verification-failed", "failure-ended"]


def test_pass_does_not_end_a_failure_that_the_portal_measured_too(team, release):
    report(team, release, 1)
    queue_messages(team.environment, team.now)
    team.site.status = 500
    team.run(release, 75)
    team.configure(public_url="")
    fix = team.deploy("v3")

    report(team, fix, 0)
    team.run(fix, 15)
    queue_messages(team.environment, team.now)
    assert Failure.objects.get().ended_at is None
