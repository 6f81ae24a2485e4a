"""Whether a rollback helped, and what that unblocks."""

from datetime import timedelta

import pytest
from django.db import transaction

from apps.core.clock import database_now, frozen_at
from apps.deployments import events as deployment_events
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.deployments.services import lifecycle
from apps.health.conditions.store import end_condition, open_condition
from apps.health.models import HOST_SOURCE, ConditionEnding, ConditionKind, ReleaseObservation, VerificationSample
from apps.health.path_types import PathState
from apps.health.run_outcome import OutcomeVerdict, PathOutcome, PathReading, RunOutcome
from apps.incidents.models import Incident
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.marking import mark_unfit
from apps.releases.tracking.merging import merge_deployments
from apps.releases.verdicts import get_verdict
from apps.releases.verification.decision import Evidence, decide
from apps.releases.verification.interference import load_incident_context
from apps.rollbacks.outcomes import effectiveness
from apps.rollbacks.planning.undo import can_undo
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.runner.network.edge_failures import EdgeFailure
from tests.deployments.factories import DeploymentFactory
from tests.detection.support.failed_verification import add_person
from tests.health.support.evidence import report_worker
from tests.incidents.support.suspects import get_recent_changes
from tests.rollbacks.support.outcomes import DOWN, FAULTY, HEALTHY, assess_at, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.support.clients import sign_in
from tests.support.targets import may_be_default


@pytest.fixture
def run(scenario):
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


def probe(run, start, end, *, failing=""):
    store_rounds(run, start, end, {path: 500 if path == failing else 200 for path in ("/", "/cart")})


def assess(run, minutes=20):
    with frozen_at(run.approved_at + timedelta(minutes=minutes)):
        effectiveness.assess_due()
    return effectiveness.has_helped(run)


def passes_gate(scenario, version="v2.31.0"):
    return evaluate_gate(scenario.environment.service, scenario.environment, version).passes


def test_rollback_that_did_not_help_unblocks_only_what_it_replaced(scenario, run):
    probe(run, -120, 400, failing="/")
    probe(run, 400, 600)  # someone has fixed the real cause
    assert assess(run, minutes=2) is None
    assert not passes_gate(scenario)

    assert assess(run) is False
    assess(run)

    scenario.bad.refresh_from_db()
    assert get_verdict(scenario.bad) is None
    assert passes_gate(scenario)
    assert not passes_gate(scenario, "v2.32.0")
    assert Event.objects.filter(kind=deployment_events.ROLLBACK_MARK_WITHDRAWN.name).count() == 1
    assert get_recent_changes(scenario.incident).caution.concern == "investigate"
    feed = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).text.partition('id="timeline"')[2]
    assert "did not help" in feed
    for page in (run, scenario.incident):
        assert f"{run.reference} did not help" in sign_in(scenario.rae).get(page.get_absolute_url()).text


def test_incident_has_one_notice_that_the_rollback_did_not_help(scenario, run):
    probe(run, -120, 400, failing="/")
    assert assess(run) is False
    page = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).text
    assert page.count("data-effect=") == 1


def test_configuration_that_an_ineffective_rollback_kept_is_blamed_next(scenario, run):
    probe(run, -120, 400, failing="/")
    assert assess(run) is False
    deployments = scenario.environment.deployments
    deployments.update(configuration="bad")  # the target now reports the configuration that it runs with
    deployments.filter(pk=scenario.bad.pk).update(env_changes=[{"name": "ALLOWED_HOSTS", "change": "changed"}])
    older = DeploymentFactory(environment=scenario.environment, version="v2.29.0", hours_ago=300)
    incident = Incident.objects.get(pk=scenario.incident.pk)

    recent = get_recent_changes(incident)

    assert "A change to ALLOWED_HOSTS was reported." in [change.text for change in recent.changes]
    assert recent.caution.concern == "restore_configuration"
    assert not may_be_default(incident, older)


def test_exemption_from_the_pin_survives_a_merge(scenario, run):
    probe(run, -120, 400, failing="/")
    assert assess(run) is False
    survivor = DeploymentFactory(environment=scenario.environment, version="v2.31.0", reference="other", hours_ago=300)
    with transaction.atomic():
        assert merge_deployments(survivor, scenario.bad)
    assert passes_gate(scenario)


def test_same_failure_after_a_schema_warning_unblocks_nothing(scenario):
    migration = {"id": "0018_parts", "kind": "destructive", "reversible": True}
    scenario.environment.deployments.filter(pk=scenario.bad.pk).update(migrations=[migration])
    scenario.incident = Incident.objects.get(pk=scenario.incident.pk)
    run = scenario.run(scenario.approve(scenario.propose()))
    probe(run, -120, 400, failing="/")
    assert assess_at(run, 400).outcome.is_unknown
    assert not passes_gate(scenario)


def test_expired_certificate_leaves_the_outcome_unknown(scenario, run):
    probe(run, -120, 400, failing="/")
    later_rounds = scenario.environment.probe_rounds.filter(at__gte=run.approved_at)
    later_rounds.update(requests=0, failures=0, paths={}, edge_failure=EdgeFailure.CERTIFICATE_EXPIRED)
    assert assess(run) is None
    run.refresh_from_db()
    assert EdgeFailure.CERTIFICATE_EXPIRED.describe() in run.outcome.reason


def test_known_bad_mark_stands(scenario, run):
    mark_unfit(scenario.bad, by=add_person(scenario.environment, "admin"), reason="It corrupts carts.")
    probe(run, -120, 400, failing="/")
    assert assess(run) is False
    assert not passes_gate(scenario)


@pytest.mark.parametrize(
    ("before", "after", "helped"), [("/", "", True), ("/", "/cart", False), ("", "/", False), ("/", None, None)]
)
def test_release_stays_blocked_unless_the_same_failure_continues(scenario, run, before, after, helped):
    probe(run, -120, 0, failing=before)
    if after is not None:
        probe(run, 10, 400, failing=after)
    assert assess(run) is helped
    assert effectiveness.find_effectiveness_event(run)
    assert not passes_gate(scenario)


def test_slow_start_of_the_target_is_not_the_same_failure(scenario, run):
    probe(run, -120, 120, failing="/")
    probe(run, 120, 400)
    assert assess(run) is True


def test_failure_after_a_change_to_the_monitoring_unblocks_nothing(scenario, run):
    lifecycle.change_environment(scenario.environment, by=SYSTEM, public_url=f"{scenario.environment.public_url}/x")
    probe(run, -120, 400, failing="/")
    assert assess(run) is None
    assert not passes_gate(scenario)


def observe(run, deployment, minutes, failing):
    """Store a five-minute observation that finished `minutes` after the run's approval. `failing` lists paths."""
    end = run.approved_at + timedelta(minutes=minutes)
    start = end - timedelta(minutes=5)
    observation = ReleaseObservation.objects.create(
        organisation=run.organisation,
        live_period=deployment.live_periods.latest("started_at"),
        created_at=start,
        started_at=start,
        ends_at=end,
        finished_at=end,
        state="inconclusive" if failing else "verified",
        found_regression=bool(failing),
        symptoms=[{"source": PUBLIC_URL_SOURCE, "path": path, "kind": "errors"} for path in failing],
    )
    VerificationSample.objects.bulk_create(
        VerificationSample(
            organisation=run.organisation,
            observation=observation,
            path=path,
            measured_at=start + timedelta(seconds=seconds),
            requests=5,
            failures=5 * (path in failing),
        )
        for seconds in range(10, 300, 10)
        for path in ("/", "/cart")
    )


@pytest.mark.parametrize(
    ("before", "after", "helped"),
    [
        pytest.param({-1: ["/"]}, {6: ["/", "/cart"]}, False, id="same"),
        pytest.param({-1: ["/"]}, {18: ["/"]}, None, id="late"),
        pytest.param({-600: ["/"]}, {6: ["/"]}, None, id="old"),
        pytest.param({-9: ["/"], -1: []}, {6: ["/"]}, None, id="recovered"),
        pytest.param({-1: ["/", "/cart"]}, {6: ["/cart"]}, None, id="other path"),
    ],
)
def test_only_the_same_regression_shows_that_it_did_not_help(scenario, run, before, after, helped):
    for deployment, observations in ((scenario.bad, before), (scenario.good, after)):
        for minutes, failing in observations.items():
            observe(run, deployment, minutes, failing)
    assert assess(run) is helped
    assert passes_gate(scenario) is (helped is False)


def fail_replaced_release(run, **symptom):
    store_rounds(run, -120, 0, HEALTHY)
    observe(run, run.previous, -1, ["/"])
    ReleaseObservation.objects.filter(found_regression=True).update(symptoms=[symptom])
    VerificationSample.objects.update(failures=0, latency_ms=1500)


def report_restarts(run, seconds, count):
    ago = (database_now() - run.approved_at).total_seconds() - seconds
    report_worker(Environment.objects.get(pk=run.environment_id), is_crashing=False, restarts=count, ago=ago)


@pytest.mark.core
@pytest.mark.parametrize(("latency_ms", "verdict"), [(110, "better"), (1400, "unknown")])
def test_rollback_of_a_slow_release_is_judged_by_latency(run, latency_ms, verdict):
    fail_replaced_release(run, source=PUBLIC_URL_SOURCE, path="/", kind="latency", baseline_latency_ms=40)
    store_rounds(run, 10, 100, HEALTHY, latency_ms=latency_ms)
    assert bool(assess_at(run, 100).outcome) is (verdict == "better")
    store_rounds(run, 100, 400, HEALTHY, latency_ms=latency_ms)
    outcome = assess_at(run, 400).outcome
    assert (outcome.verdict, outcome.figures) == (verdict, f"Latency on /: 1,500 ms → {latency_ms:,} ms.")


@pytest.mark.parametrize(("restarts", "kinds"), [(0, ["rollback.helped"]), (4, [])])
def test_rollback_of_a_crash_loop_waits_for_the_host(run, restarts, kinds):
    fail_replaced_release(run, source=HOST_SOURCE, path="", kind="other")
    store_rounds(run, 10, 110, HEALTHY)
    report_restarts(run, 30, 0)
    assert assess_at(run, 100).outcome is None
    report_restarts(run, 105, restarts)
    assess_at(run, 110)
    assert [event.kind for event in Event.objects.filter(kind__in=effectiveness.RESULT_KINDS)] == kinds


@pytest.mark.parametrize(("restarts", "helped"), [(1, None), (3, False)])
def test_target_that_keeps_restarting_is_not_a_slow_start(run, restarts, helped):
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 10, 120, DOWN)
    report_restarts(run, 30, 0)
    report_restarts(run, 110, restarts)
    assert assess(run, minutes=2) is helped


def test_late_downtime_is_worse_only_once_no_deployment_explains_it(run):
    store_rounds(run, -120, 200, HEALTHY)
    store_rounds(run, 200, 270, DOWN)
    assert not assess_at(run, 230).is_still_worse
    assert assess_at(run, 270).is_still_worse


@pytest.mark.parametrize("was_verified", [True, False])
def test_outage_after_the_target_was_verified_is_not_the_rollbacks_fault(run, was_verified):
    store_rounds(run, -120, 200, HEALTHY)
    assert assess_at(run, 195).outcome.is_unknown
    if was_verified:
        observe(run, run.target, 3, [])
    store_rounds(run, 200, 270, DOWN)

    assert assess_at(run, 270).is_still_worse is not was_verified


@pytest.mark.parametrize(
    ("failing", "text"), [(["/cart"], "began before this release"), (["/", "/cart"], "but / worked until this release")]
)
def test_verification_of_the_target_names_the_paths_that_it_broke(run, failing, text):
    store_rounds(run, -120, 0, FAULTY)
    observe(run, run.target, 6, failing)
    observation = ReleaseObservation.objects.get(found_regression=True)
    incidents = load_incident_context(observation, observation.window)
    evidence = Evidence(observation.window, list(observation.samples.order_by("measured_at")), 1, incidents=incidents)
    assert text in decide(evidence, observation.finished_at).reason


def fail_every_third_round(run, start, end):
    store_rounds(run, start, end, HEALTHY)
    times = [run.approved_at + timedelta(seconds=seconds) for seconds in range(start, end, 30)]
    run.environment.probe_rounds.filter(at__in=times).update(
        failures=1,
        paths={path: {"requests": 1, "failures": int(status != 200)} for path, status in FAULTY.items()},
        responses={path: {"status": status} for path, status in FAULTY.items()},
    )


def test_higher_error_rate_is_worse_until_it_falls_back(scenario, run):
    Environment.objects.filter(pk=run.environment_id).update(probe_settings={"paths": list(FAULTY)})
    fail_every_third_round(run, -150, 0)
    store_rounds(run, 10, 200, FAULTY)
    assert assess_at(run, 85).outcome is None
    assert can_undo(assess_at(run, 200))
    assert not passes_gate(scenario)

    fail_every_third_round(run, 200, 520)
    assert not assess_at(run, 520).is_still_worse


def test_lower_error_rate_helps_only_in_part(scenario, run):
    store_rounds(run, -150, 0, FAULTY)
    fail_every_third_round(run, 10, 400)
    assert assess(run) is None
    assert effectiveness.find_effectiveness_event(run).kind == "rollback.partly_helped"
    assert not passes_gate(scenario)


def test_verification_samples_show_a_fault_that_the_rounds_missed(run):
    store_rounds(run, -150, 0, FAULTY)
    store_rounds(run, 10, 100, HEALTHY)
    observe(run, run.target, 5, ["/cart"])
    VerificationSample.objects.filter(path="/cart").update(failures=2, status=500)
    assert assess_at(run, 100).outcome is None


@pytest.mark.parametrize(
    ("latency_ms", "kind"),
    [(6000, "rollback.outcome_worsened"), (1600, "rollback.found_ineffective"), (500, "rollback.partly_helped")],
)
def test_regression_in_both_releases_is_compared_by_size(run, latency_ms, kind):
    observe(run, run.target, 6, ["/"])
    fail_replaced_release(run, source=PUBLIC_URL_SOURCE, path="/", kind="latency", baseline_latency_ms=40)
    VerificationSample.objects.filter(measured_at__gt=run.approved_at).update(latency_ms=latency_ms)
    store_rounds(run, 10, 400, HEALTHY, latency_ms=latency_ms)
    failed_at = run.approved_at + timedelta(minutes=6)
    condition = open_condition(run.environment, ConditionKind.VERIFICATION, "", failed_at)
    condition.figures = {"version": run.target.version}
    condition.save()
    assert assess_at(run, 400).is_still_worse is (latency_ms == 6000)
    assert effectiveness.find_effectiveness_event(run).kind == kind

    end_condition(condition, failed_at + timedelta(minutes=2), ConditionEnding.RECOVERED)
    assert not assess_at(run, 500).is_still_worse


@pytest.mark.parametrize(("verdict", "paths"), [("worse", ["/"]), ("unknown", ["/", "/api"])])
def test_path_without_a_result_is_listed_only_if_the_outcome_is_unknown(verdict, paths):
    passing, failing = PathReading(PathState.PASSING, 200), PathReading(PathState.FAILING, 500)
    rows = (PathOutcome("/", passing, failing), PathOutcome("/api", passing, PathReading()))
    assert [row.path for row in RunOutcome(OutcomeVerdict(verdict), "", rows).compared_paths] == paths


def test_rounds_without_paths_do_not_hide_a_measured_recovery(run):
    store_rounds(run, -120, 0, FAULTY)
    earlier_rounds = run.environment.probe_rounds.filter(at__lt=run.approved_at - timedelta(seconds=60))
    earlier_rounds.update(paths={}, responses={})
    store_rounds(run, 20, 400, HEALTHY)
    outcome = assess_at(run, 400).outcome
    assert (outcome.verdict, outcome.figures) == ("better", "Errors: 50% → 0%.")
