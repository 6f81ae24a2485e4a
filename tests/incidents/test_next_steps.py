"""The table of next steps, in both directions: no step without evidence, and none missing with it."""

from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext

from apps.deployments.models import Dependency, Deployment, Environment
from apps.detection.monitors.trigger import get_period_key
from apps.health.conditions import Sighting, record_conditions
from apps.health.models import Condition
from apps.health.periods import get_current_period
from apps.incidents import lifecycle
from apps.incidents.impact import add_environments
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.releases.tracking.live_release import set_live
from apps.rollbacks.diagnosis import Advice, diagnose, load_reports, load_states
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.health.support.evidence import deploy, fail_verification, record_rounds, seconds_ago
from tests.incidents.factories import IncidentFactory, create_live_deployment
from tests.incidents.support.suspects import start_story
from tests.support.conditions import record_stored_facts

pytestmark = pytest.mark.core

HELPED = {"verdict": "better", "reason": "The errors stopped.", "paths": [], "has_ended": False, "is_repaired": False}
FAILED_CHECKS = {"status": 500, "requests": 5, "failures": 5, "is_repeated": True}
WORSE = HELPED | {"verdict": "worse"}


@pytest.fixture
def story(environment, monkeypatch):
    """v2 replaced the known-good v1 an hour ago, and a P2 incident is open."""
    monkeypatch.setattr("apps.rollbacks.diagnosis.table.describe_condition", lambda row, **_: f"{row.kind} fails.")
    create_live_deployment(environment, "v0", 60 * 24 * 901, good=True)
    story = start_story(environment)
    story.history.revision("back-again")
    Deployment.objects.filter(version="v1").update(good=True, verification_state="verified")
    Incident.objects.update(severity="P2")
    Condition.objects.all().delete()
    story.reload()
    return story


def open_condition(environment, kind, ago=3000, **figures):
    release = {"version": "v2"}
    period = get_period_key(get_current_period(environment, seconds_ago(0)))
    defaults = {
        "checks": FAILED_CHECKS,
        "verification": release,
        "rollout": release,
        "smoke_test": release | {"is_regression": True},
        "trigger": {"name": "Errors", "period": period},
        "dependency": {"name": "orders"},
    }
    sighting = Sighting("/", seconds_ago(ago), defaults.get(kind, {}) | figures)
    record_conditions(environment, kind, [sighting], seconds_ago(0))


def read_report(story):
    """Return the panel's report, after checking that a list and the incident have the same one."""
    report = diagnose(Environment.objects.get(pk=story.environment.pk)).report
    listed = load_reports(Environment.objects.all())[story.environment.pk]
    of_incident = diagnose(Environment.objects.get(pk=story.environment.pk), story.reload()).report
    for other in (listed, of_incident):
        assert (other.observed, other.changed, other.done) == (report.observed, report.changed, report.done)
        assert summarise(other.next_step) == summarise(report.next_step)
    return report


def summarise(step):
    return step and (step.rule, step.evidence, step.run_id)


def read_title(story):
    step = read_report(story).next_step
    return step and step.title


def test_outage_and_incident_are_no_evidence_against_a_release(story):
    open_condition(story.environment, "checks")
    report = read_report(story)
    assert (len(report.observed), report.changed[-1].text, report.next_step) == (1, "v2 was reported live.", None)


def test_checks_that_last_failed_before_the_release_are_not_stated_until_they_fail_again(story):
    open_condition(story.environment, "checks")
    Condition.objects.update(last_seen_at=story.environment.live_since - timedelta(seconds=1))
    assert read_report(story).observed == ()

    open_condition(story.environment, "checks")
    assert len(read_report(story).observed) == 1


@pytest.mark.parametrize("kind", ["verification", "smoke_test", "trigger"])
def test_fault_of_the_live_release_is_rolled_back_unless_a_dependency_fails(story, kind):
    open_condition(story.environment, kind)
    step = read_report(story).next_step
    assert (step.advice, step.title, step.evidence.text) == (Advice.ROLL_BACK, "Roll back to v1", f"{kind} fails.")

    open_condition(story.environment, "certificate" if kind == "trigger" else "dependency")
    assert read_title(story) is None


def test_trigger_and_report_from_an_outage_of_a_dependency_are_no_evidence_once_it_has_ended(story):
    Incident.objects.update(severity="P1")
    open_condition(story.environment, "dependency", ago=3595)
    Condition.objects.update(until=seconds_ago(2000))
    open_condition(story.environment, "trigger")
    assert read_title(story) is None

    Condition.objects.filter(kind="trigger").update(since=seconds_ago(100))
    assert read_title(story) == "Roll back to v1"


def test_condition_that_was_not_seen_lately_is_not_ongoing(story):
    open_condition(story.environment, "checks")
    assert read_report(story).observed[0].is_ongoing
    seen_at = seconds_ago(2900)
    Condition.objects.update(last_seen_at=seen_at)
    assert [(row.at, row.is_ongoing) for row in read_report(story).observed] == [(seen_at, False)]


@pytest.mark.parametrize(
    ("kind", "figures"),
    [
        ("trigger", {"is_warning": True}),
        ("smoke_test", {"is_regression": False}),
    ],
)
def test_signal_that_may_not_be_about_the_release_is_no_evidence_against_it(story, kind, figures):
    open_condition(story.environment, kind, **figures)
    assert read_title(story) is None


def test_trigger_whose_window_includes_an_earlier_release_counts_only_for_a_new_failure(story):
    open_condition(story.environment, "trigger", covers_only_live_release=False)
    assert read_title(story) == "Roll back to v1"

    story.deploy("v3", ago=200)
    open_condition(story.environment, "trigger", covers_only_live_release=False)
    assert read_title(story) is None


def test_failing_upstream_service_is_stated_in_place_of_a_step(story):
    environment = story.environment
    organisation = environment.organisation
    upstream = ServiceFactory(organisation=organisation, name="Ledger")
    Dependency.objects.create(organisation=organisation, service=environment.service, internal_service=upstream)
    IncidentFactory(environment=EnvironmentFactory(service=upstream, name=environment.name))
    open_condition(environment, "verification")
    report = read_report(story)
    assert (report.observed[-1].text, report.next_step) == ("An upstream service has an open incident.", None)


def test_marks_of_people_are_evidence(story):
    lifecycle.identify(story.incident, by=SYSTEM, suspect=story.get("v2"))
    assert read_report(story).next_step.text == "v2 was identified as the cause. Roll back to v1."

    Incident.objects.update(suspect=None)
    Deployment.objects.filter(version="v2").update(good=False)
    assert read_report(story).next_step.text == "v2 was marked as known bad. Roll back to v1."


def test_urgent_report_is_evidence_only_soon_after_a_release(story):
    Incident.objects.update(severity="P1")
    assert read_title(story) == "Roll back to v1"
    Incident.objects.update(detected=True)
    assert read_title(story) is None
    Incident.objects.update(privacy_at_risk=True)
    assert read_title(story) == "Roll back to v1"
    Environment.objects.update(live_since=seconds_ago(2 * 86400))
    assert read_title(story) is None


def test_report_is_no_evidence_against_a_later_release(story):
    Incident.objects.update(severity="P0")
    story.deploy("v3", ago=1000)
    assert read_title(story) is None


def test_evidence_does_not_describe_an_incident_of_another_environment(story):
    other = EnvironmentFactory(service=story.environment.service, name="eu")
    deploy(other, "v2", ago=3600)
    add_environments(story.incident, [other], by=SYSTEM)
    Incident.objects.update(severity="P0", privacy_at_risk=True)
    step = load_reports(Environment.objects.all())[other.pk].next_step
    assert step.evidence.text == "A serious problem was reported within a day of v2 going live."


def test_without_a_fitting_target_the_step_is_a_fix(story):
    Deployment.objects.filter(version__in=["v0", "v1"]).update(good=False)
    open_condition(story.environment, "verification")
    assert read_title(story) == "Deploy a fix"


def test_stuck_rollout_is_rolled_back_to_the_release_that_serves(story):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    story.register("v3", ago=700)
    story.report_rollout("v1", "v3", "The image cannot be pulled.")
    open_condition(story.environment, "rollout", ago=100)
    assert read_title(story) == "Roll back to v1"
    record_recoveries()
    assert read_title(story) == "Roll back to v1"


def test_later_release_gets_its_own_remedy_before_the_incident_has_recorded_its_failure(story):
    story.deploy("v3", ago=2000, commit="abc1234")
    story.verify(ago=1900)
    story.deploy("v3", ago=100, commit="abc1234", reference="dpl_4", env_changes=["DATABASE_PATH"])
    fail_verification(story.environment)
    assert read_title(story) == "Restore the previous configuration"
    record_recoveries()
    assert read_title(story) == "Restore the previous configuration"


def test_rollback_that_helped_is_followed_by_resolving_and_then_by_the_fix(story):
    open_condition(story.environment, "checks", ago=3590)
    run = story.roll_back("v2", "v1", ago=3400)
    Deployment.objects.filter(version="v2").update(rolled_back_by=run.reference, rolled_back_for_incident=True)
    assert read_title(story) is None

    Condition.objects.update(until=seconds_ago(3300), figures=FAILED_CHECKS | {"ending": "removed"})
    assert read_title(story) is None

    Condition.objects.update(figures=FAILED_CHECKS | {"ending": "recovered"})
    report = read_report(story)
    assert (report.next_step.title, [action.run_id for action in report.done]) == ("Resolve the incident", [run.pk])
    assert "v1 was reported live again." not in [change.text for change in report.changed]

    lifecycle.resolve(story.incident, by=SYSTEM, anyway=True)
    assert read_title(story) == "Deploy the fix"
    story.deploy("v3", ago=10)
    assert read_title(story) is None


def test_restored_release_is_rolled_back_only_if_a_person_blames_it(story):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    story.environment.refresh_from_db()
    open_condition(story.environment, "trigger", ago=100)
    assert read_title(story) is None

    lifecycle.identify(story.reload(), by=SYSTEM, suspect=story.get("v1"))
    assert read_title(story) == "Roll back to v0"


@pytest.mark.parametrize(("is_changed", "advice"), [(True, Advice.RESTORE_CONFIGURATION), (False, None)])
def test_variable_that_is_changed_after_a_rollback_is_restored_if_it_fails(story, is_changed, advice):
    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    Incident.objects.update(state="resolved", resolved_at=seconds_ago(3000))
    again, restored = story.deploy("v1-again", ago=200), story.get("v1")
    same_release = {"version": "v1", "release": restored.release, "commit": restored.commit}
    Deployment.objects.update(configuration="a")
    change = {"is_configuration_change": is_changed, "configuration": "b" if is_changed else "a"}
    Deployment.objects.filter(pk=again.pk).update(**same_release, **change)
    story.environment.refresh_from_db()
    story.fail()
    step = diagnose(story.environment).report.next_step
    assert (step and step.advice) == advice


def test_open_run_comes_first_except_the_one_that_made_things_worse(story):
    run = story.roll_back("v2", "v1", ago=3400)
    open_condition(story.environment, "checks")
    Rollback.objects.update(state="needs_operator", finished_at=None)
    assert read_title(story) == f"Open {run.reference}"

    Rollback.objects.update(stored_outcome=WORSE | {"assessed_after_seconds": 70})
    evidence = read_report(story).next_step.evidence
    assert evidence.text == f"{run.reference} made things worse."
    assert evidence.at == Rollback.objects.get().approved_at + timedelta(seconds=70)


@pytest.mark.parametrize(("status", "delay_seconds"), [(None, 0), (502, 200)])
def test_failure_is_dated_by_its_latest_status_only_if_that_is_stated(story, status, delay_seconds):
    open_condition(story.environment, "checks", status=status, status_delay_seconds=200)
    [observation] = read_report(story).observed
    assert observation.at == Condition.objects.get().since + timedelta(seconds=delay_seconds)


def test_undo_claims_no_fault_in_a_release_that_never_failed(story):
    run = story.roll_back("v2", "v1", ago=3400, stored_outcome=WORSE | {"has_ended": True})
    Deployment.objects.filter(version="v2").update(rolled_back_by=run.reference)
    story.roll_back("v1", "v2", ago=3000, undoes_id=run.pk, stored_outcome=HELPED)
    record_rounds(story.environment, "." * 5)
    assert read_title(story) is None

    Deployment.objects.filter(version="v2").update(verification_state="failed")
    record_stored_facts()
    assert read_title(story) == "Deploy a fix"


def test_earlier_runs_are_reported_without_loading_their_details(story):
    def count_queries():
        environments = list(Environment.objects.all())
        with CaptureQueriesContext(connection) as queries:
            report = load_reports(environments)[story.environment.pk]
        return len(report.done), len(queries)

    story.roll_back("v2", "v1", ago=3400, stored_outcome=HELPED)
    done_count, query_count = count_queries()
    story.roll_back("v1", "v0", ago=3000, stored_outcome=HELPED)

    assert count_queries() == (done_count + 1, query_count)
    last, earlier = load_states([story.environment])[story.environment.pk].approved_runs
    assert (Rollback.target.is_cached(last), Rollback.target.is_cached(earlier)) == (True, False)


def test_reports_take_the_same_number_of_queries_for_any_number_of_environments(story):
    def count_queries():
        environments = list(Environment.objects.all())
        with CaptureQueriesContext(connection) as queries:
            assert all(report.next_step for report in load_reports(environments).values())
        return len(queries)

    open_condition(story.environment, "verification")
    count = count_queries()
    for index in range(3):
        other = EnvironmentFactory(service=story.environment.service, name=f"region-{index}")
        deploy(other, "v2", ago=3600)
        add_environments(story.incident, [other], by=SYSTEM)
        open_condition(other, "verification")
    assert count_queries() == count


def test_history_attributes_an_earlier_switch_to_its_run(story):
    run = story.roll_back("v2", "v1", ago=3400)
    Rollback.objects.update(finished_at=seconds_ago(3390))
    lifecycle.resolve(story.incident, by=SYSTEM, anyway=True)
    story.deploy("v3", ago=3000)
    set_live(story.environment, story.get("v1"), since=seconds_ago(10), source="host", verifies=False)

    own_switch, _, external_switch = [change.text for change in read_report(story).changed[-3:]]

    assert own_switch.startswith(run.reference)
    assert external_switch == "v1 was reported live again."


def test_release_that_predates_monitoring_is_described_so_after_it_returns(story):
    first = story.get("v2")
    discovered_at = first.deployed_at + timedelta(minutes=6)
    Deployment.objects.filter(pk=first.pk).update(discovered=True, created_at=discovered_at)
    first.live_periods.update(started_at=first.deployed_at)
    story.deploy("v3", ago=1000)
    story.roll_back("v3", "v2", ago=500)

    changes = {change.text: change.at for change in read_report(story).changed}

    assert changes["v2 was already live when monitoring began."] == discovered_at
    assert "v2 was reported live." not in changes
