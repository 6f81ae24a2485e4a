"""A runner's result that no worker waited for settles its attempt, and continues the run only where that is safe."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from datetime import timedelta

import pytest
from django.db import DatabaseError
from django.urls import reverse
from django.utils import timezone

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Ballot, cast_vote
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import freeze_all
from apps.deployments.models import SOURCE_HOST, Environment, EnvironmentConnection, Freeze
from apps.providers.models import JobState, Runner, RunnerJob
from apps.providers.runners import exchange, is_result_expected, messages
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import late_results, loop, restore_guard, worker
from apps.rollbacks.interventions import requests as interventions
from apps.rollbacks.interventions.failure_summary import MAY_CONTINUE_NOTICE, PAUSED_NOTICE, load_summary
from apps.rollbacks.lease import lease
from apps.rollbacks.models import Rollback, Worker
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.adapters.command.provider import CommandRunner
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.runners import JobResult, JobStatus
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import run_cli
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.time_travel import backdate_rows, backdate_run
from tests.runners.records import create_enrolled_runner, create_script_connection
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli"]

PLAYBOOK = ONLY_HOSTING + "  - {name: Announce, use: chat.post, with: {text: Rolled back}}\n"
SUCCESS = JobResult(JobStatus.FINISHED, exit_code=0)
FAILURE = JobResult(JobStatus.FINISHED, exit_code=1)
SILENCE = JobResult(JobStatus.SILENT, "The runner stopped responding.")


class WorkerKilledError(BaseException):
    pass


@dataclass
class Host:
    """Stands in for the channel to a runner whose jobs outlast the worker's wait."""

    scenario: Scenario
    runner: Runner
    current: str
    requested: str = ""
    kills_worker: bool = False
    is_offline: bool = False

    def run_job(self, job, attempt=None):
        if job.read_only:
            releases = [self.scenario.bad, self.scenario.good]
            listed = [{"reference": release.reference, "available": True} for release in releases]
            return replace(SUCCESS, data={"current": self.current, "detail": "Running.", "releases": listed})
        if self.is_offline:
            return JobResult(JobStatus.NOT_STARTED)
        self.requested = job.arguments["release"]
        earlier = timezone.now() - timedelta(minutes=1)
        RunnerJob.objects.create(
            organisation=self.runner.organisation, runner=self.runner, attempt_id=attempt.attempt_id, kind=job.kind,
            target=job.target, operation=job.operation, read_only=False, timeout_seconds=600,
            state=JobState.STARTED if self.kills_worker else JobState.SILENT,
            expires_at=earlier, started_at=earlier, last_contact_at=earlier,
        )  # fmt: skip
        if self.kills_worker:
            raise WorkerKilledError
        return SILENCE

    def start(self, playbook=PLAYBOOK, *, kills_worker=False):
        self.kills_worker = kills_worker
        run = self.scenario.approve(self.scenario.propose(playbook))
        with suppress(WorkerKilledError):
            return self.scenario.run(run)
        Rollback.objects.update(lease_owner="", lease_expires_at=None)
        loop.advance(run.pk)
        run.refresh_from_db()
        return run

    def report(self, run, result=SUCCESS):
        """Store the oldest open job's result, and let the engine react."""
        if result == SUCCESS:
            self.current = self.requested
        job = RunnerJob.objects.filter(finished_at=None).earliest("created_at")
        exchange.store_result(job, messages.Result(**asdict(result)))
        with constraints_disabled():  # skip the settle time
            backdate_rows(RunnerJob.objects.filter(pk=job.pk), timedelta(minutes=1))
        late_results.wake_runs()
        run.refresh_from_db()
        if run.wake_at:
            loop.advance(run.pk)
        run.refresh_from_db()


@pytest.fixture
def host(scenario, monkeypatch):
    runner = create_enrolled_runner(scenario.organisation)
    EnvironmentConnection.objects.filter(role="hosting").update(connection=create_script_connection(runner))
    monkeypatch.setattr(Environment, "has_version_check", False)
    host = Host(scenario, runner, scenario.bad.reference)
    monkeypatch.setattr(DatabaseChannel, "run", host.run_job)
    return host


def list_attempt_states(run):
    return list(run.attempts.values_list("state", flat=True))


def decide_with_second_operator(scenario, request_decision, run, **fields):
    operator = PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
    request = request_decision(run, 1, by=scenario.rae, reason="Checked the host", **fields)
    cast_vote(request, Ballot("approve", request.content_hash), by=operator)


@pytest.mark.parametrize(("kills_worker", "waiting_state"), [(True, "running"), (False, "needs_operator")])
def test_late_success_completes_the_run(host, kills_worker, waiting_state):
    run = host.start(kills_worker=kills_worker)
    assert (run.state, late_results.wake_runs()) == (waiting_state, 0)
    host.report(run)
    assert (run.state, list_attempt_states(run)) == ("succeeded", ["reconciled_applied", "succeeded"])
    assert RunnerJob.objects.get().is_late


def test_result_that_the_provider_cannot_classify_makes_the_engine_observe_again(host, monkeypatch):
    run = host.start()
    monkeypatch.setattr(late_results, "collect_outcome", lambda *_: None)  # as for a routed HTTP request
    host.report(run)
    assert run.state == "succeeded"


def test_late_success_completes_an_undo(host, scenario):
    check = "  - {name: Ready, check: {path: /api/health, status: 418, within_seconds: 5}, on_failure: compensate}\n"
    run = host.start(ONLY_HOSTING + check)
    host.report(run)
    assert (scenario.run(run).state, run.compensating) == ("needs_operator", True)
    host.report(run)
    assert (run.state, run.steps.get(position=1).compensated) == ("failed", True)


@pytest.mark.parametrize(
    ("result", "attempt_state", "kind", "effect"),
    [
        (replace(FAILURE, data={"changed": True}), "rejected", "failed", "partial"),
        (JobResult(JobStatus.NOT_STARTED), "not_sent", "failed", "unchanged"),
        (JobResult(JobStatus.REJECTED), "rejected", "failed", "unchanged"),
        (FAILURE, "conflict", "failed", "unknown"),
        (JobResult(JobStatus.INTERRUPTED), "conflict", "unknown", "unknown"),
    ],
)
def test_late_failure_is_reported_once_and_nothing_is_resent(host, result, attempt_state, kind, effect):
    run = host.start()
    host.report(run, replace(result, message="Disk full."))
    summary = load_summary(run)
    assert (run.state, list_attempt_states(run)) == ("needs_operator", [attempt_state])
    assert (summary.kind, summary.changes[0].effect) == (kind, effect)
    assert "Disk full." in summary.error
    assert interventions.retry_may_duplicate(run, summary.step) == (effect != "unchanged")
    assert summary.step.state == ("failed" if effect == "unchanged" else "unknown")
    event_count = Event.objects.count()
    loop.advance(run.pk)
    assert (late_results.wake_runs(), Event.objects.count()) == (0, event_count)


@pytest.mark.parametrize("service_count", [1, 20])
def test_summary_of_a_failure_keeps_the_state_that_was_left_behind(host, service_count):
    cause = "v1.1.0 did not become healthy. Service web is unhealthy."
    state = "The previous containers were not restored, and the edits to the project remain."
    message = " ".join([cause, *["Service web uses shop:v1.1.0 (142d3f448fd4)."] * service_count, state])
    run = host.start()

    host.report(run, replace(FAILURE, message=message, data={"changed": True}))

    error = load_summary(run).error
    assert cause in error
    assert state in error


def start_and_kill_worker(host):
    host.kills_worker = True
    run = host.scenario.approve(host.scenario.propose(ONLY_HOSTING))
    with pytest.raises(WorkerKilledError):
        host.scenario.run(run)
    host.kills_worker = False
    Rollback.objects.update(lease_owner="", lease_expires_at=None)
    return run


@pytest.mark.parametrize("job_state", [None, JobState.QUEUED, JobState.CLAIMED])
def test_job_that_a_dead_worker_never_permitted_is_replaced(host, scenario, job_state):
    run = start_and_kill_worker(host)
    with constraints_disabled():
        if job_state:
            RunnerJob.objects.update(state=job_state, started_at=None, expires_at=timezone.now() + timedelta(hours=1))
        else:
            RunnerJob.objects.all().delete()
    loop.advance(run.pk)
    if job_state:  # the runner may still hold the target for the first job
        assert RunnerJob.objects.get().state == JobState.WITHDRAWN
        assert run.attempts.get().retry_at > RunnerJob.objects.get().expires_at
    host.report(scenario.run(run, seconds=7200))
    assert (run.state, list_attempt_states(run)) == ("succeeded", ["reconciled_not_applied", "reconciled_applied"])


def test_missing_job_proves_nothing_after_a_restore(host):
    run = start_and_kill_worker(host)
    RunnerJob.objects.all().delete()
    restore_guard.halt_as_copy("backup")
    loop.advance(run.pk)
    assert run.attempts.get().state in {"ambiguous", "conflict"}


def test_verification_that_expired_during_an_outage_waits_for_the_runner(host, monkeypatch):
    run = host.start(ONLY_HOSTING, kills_worker=True)
    monkeypatch.setattr(DatabaseChannel, "run", lambda *_: JobResult(JobStatus.NOT_STARTED))
    host.report(run)
    backdate_run(run, timedelta(minutes=20))
    worker.write_heartbeat()
    for uptime_minutes, state in [(-10, "verifying"), (1, "unknown")]:
        Worker.objects.update(started_at=timezone.now() - timedelta(minutes=uptime_minutes))
        loop.advance(run.pk)
        assert run.steps.get().state == state


def test_cancellation_reaches_the_job_of_a_dead_worker(host, scenario):
    run = host.start(kills_worker=True)
    lifecycle.cancel(run, by=scenario.rae, reason="Stop")
    loop.advance(run.pk)
    assert RunnerJob.objects.get().stop_reason
    host.report(run)
    assert (run.state, list_attempt_states(run)) == ("cancelled", ["reconciled_applied"])


def test_cancelled_run_names_the_release_that_the_host_has_reported_since(host, scenario):
    run = host.start()
    lifecycle.cancel(run, by=scenario.rae, reason="Stop")
    ended_at = scenario.run(run).finished_at
    for seconds, desired, version in [(-1, None, ""), (1, scenario.good, ""), (1, None, scenario.bad.version)]:
        seen_at = ended_at + timedelta(seconds=seconds)
        Environment.objects.update(live_source=SOURCE_HOST, live_seen_at=seen_at, desired=desired)
        assert load_summary(Rollback.objects.get()).live_version == version


def pause(scenario, run):
    lifecycle.pause(run, by=scenario.rae, reason="Look first")


def freeze(scenario, run):
    freeze_all(scenario.organisation, by=SYSTEM, stops="rollbacks", reason="Stop")


def expire_approval(scenario, run):
    backdate_run(run, timedelta(days=3))
    with constraints_disabled():
        backdate_rows(ApprovalRequest.objects.all(), timedelta(days=3))


def approve_later_run(scenario, run):
    scenario.approve(scenario.propose(ONLY_HOSTING.replace("only-hosting", "later")))


def deploy_fix(scenario, run):
    Environment.objects.update(live=DeploymentFactory(environment=scenario.environment))


@pytest.mark.parametrize(
    ("intervene", "state"),
    [
        (pause, "paused"),
        (freeze, "running"),
        (expire_approval, "paused"),
        (approve_later_run, "needs_operator"),
        (deploy_fix, "needs_operator"),
    ],
)
def test_late_success_is_recorded_but_the_next_step_waits(host, scenario, intervene, state):
    run = host.start()
    intervene(scenario, run)
    host.report(run)
    assert (run.state, list_attempt_states(run)) == (state, ["reconciled_applied"])


@pytest.mark.parametrize("interface", ["page", "api", "cli"])
@pytest.mark.parametrize("resumes_first", [False, True])
def test_stopped_run_can_be_paused_and_resumed(host, scenario, run_cli, interface, resumes_first):
    run = host.start()

    def request(action):
        if interface == "page":
            browser, url = sign_in(scenario.rae), reverse(f"rollbacks:{action}", args=[run.pk])
            assert url in browser.get(run.get_absolute_url()).text
            assert browser.post(url, {"reason": "Checking"}).status_code == 302
        elif interface == "api":
            url = f"/api/v1/rollbacks/{run.pk}/{action}"
            response = make_api_client(scenario.rae).post(url, {"reason": "Checking"}, content_type="application/json")
            assert response.json()["pause_requested"] == (action == "pause")
        else:
            assert run_cli(scenario.rae, action, run.reference)[0] == 0
        loop.advance(run.pk)
        run.refresh_from_db()

    request("pause")
    assert (run.state, load_summary(run).may_continue) == ("needs_operator", False)
    assert PAUSED_NOTICE in load_summary(run).lines
    if resumes_first:
        request("resume")
        assert (run.state, load_summary(run).may_continue) == ("needs_operator", True)
        host.report(run)
    else:
        host.report(run)
        assert (run.state, list_attempt_states(run)) == ("paused", ["reconciled_applied"])
        request("resume")
    assert (run.state, list_attempt_states(run)) == ("succeeded", ["reconciled_applied", "succeeded"])


def test_stopped_run_says_that_it_may_continue(host, scenario):
    run = host.start()
    summary = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{run.pk}").json()["failure_summary"]
    assert summary["may_continue"]
    assert MAY_CONTINUE_NOTICE in summary["lines"]
    pause_url = reverse("rollbacks:pause", args=[run.pk])
    for url in (run.get_absolute_url(), run.incident.get_absolute_url(), load_summary(run).step_url):
        page = sign_in(scenario.rae).get(url).text
        assert MAY_CONTINUE_NOTICE in page
        assert pause_url in page

    host.report(run, FAILURE)
    assert (run.state, load_summary(run).continuation_notice) == ("needs_operator", "")
    assert pause_url not in sign_in(scenario.rae).get(run.get_absolute_url()).text


@pytest.mark.parametrize("intervene", [approve_later_run, deploy_fix])
def test_run_that_only_an_operator_may_continue_promises_nothing(host, scenario, intervene):
    run = host.start()
    intervene(scenario, run)
    assert not load_summary(Rollback.objects.get(pk=run.pk)).may_continue


def test_resend_on_a_paused_run_waits_for_the_resumption(host, scenario):
    run = host.start()
    pause(scenario, run)
    decide_with_second_operator(scenario, interventions.retry, run)
    assert (scenario.run(run).state, RunnerJob.objects.count()) == ("paused", 1)


def test_resuming_a_stopped_run_does_not_renew_its_approval(host, scenario):
    run = host.start()
    pause(scenario, run)
    expire_approval(scenario, run)
    lifecycle.resume(run, by=scenario.rae, reason="Checked")
    host.report(run)
    assert (run.state, list_attempt_states(run)) == ("paused", ["reconciled_applied"])


def test_stopped_cancellation_cannot_be_paused(host, scenario):
    run = host.start()
    with constraints_disabled():
        Rollback.objects.update(cancel_requested=True)
    with pytest.raises(ApplicationError, match="being cancelled"):
        pause(scenario, run)


def test_after_a_restore_one_operator_continues_without_a_resend(host, scenario):
    run = host.start(kills_worker=True)
    restore_guard.halt_as_copy("backup")
    Environment.objects.update(live=scenario.good)
    with constraints_disabled():
        Freeze.objects.update(lifted_at=timezone.now())
    host.report(run)
    summary = load_summary(run)
    assert (run.state, summary.kind, summary.live_version) == ("needs_operator", "interrupted", scenario.good.version)
    interventions.retry(run, 1, by=scenario.rae, reason="Compared")
    loop.advance(run.pk)
    assert (run.steps.get(position=1).state, RunnerJob.objects.count()) == ("succeeded", 1)


@pytest.mark.parametrize(("is_offline", "state"), [(False, "needs_operator"), (True, "succeeded")])
def test_resend_replaces_the_attempt_only_if_it_reached_the_runner(host, scenario, is_offline, state):
    run = host.start()
    host.is_offline = is_offline
    decide_with_second_operator(scenario, interventions.retry, run)
    assert scenario.run(run).state == "needs_operator"
    host.report(run)
    assert run.state == state


def test_step_that_was_marked_as_done_is_left_alone(host, scenario):
    run = host.start(ONLY_HOSTING + "  - {name: Drain the queue, human: Wait until it is empty.}\n")
    decide_with_second_operator(scenario, interventions.request_adoption, run, evidence="Log")
    host.report(scenario.run(run))
    assert (run.state, list_attempt_states(run)) == ("needs_operator", ["conflict"])


def test_database_reopens_no_attempt_without_a_result(host):
    run = host.start()
    with pytest.raises(DatabaseError) as raised, lease.fenced(lease.acquire(run.pk)):
        run.attempts.update(state="ambiguous")
    assert raised.value.__cause__.sqlstate == "RG006"


@pytest.mark.parametrize(
    ("silent_seconds", "timeout_seconds", "takeover_seconds", "is_expected"),
    [(1, 600, None, True), (60, 600, None, False), (60, 600, 1, True), (60, 600, 40, False), (1, 60, None, False)],
)
def test_wait_ends_with_silence_or_the_time_limit(silent_seconds, timeout_seconds, takeover_seconds, is_expected):
    now = timezone.now()
    job = RunnerJob(
        runner=Runner(),
        state=JobState.STARTED,
        started_at=now - timedelta(minutes=2),
        last_contact_at=now - timedelta(seconds=silent_seconds),
        timeout_seconds=timeout_seconds,
    )
    taken_over_at = now - timedelta(seconds=takeover_seconds) if takeover_seconds else None
    assert is_result_expected(job, now, taken_over_at) == is_expected


@pytest.mark.parametrize(
    ("operation", "result", "kind"),
    [
        ("run", replace(SUCCESS, data={"exit_kind": "succeeded"}), "succeeded"),
        ("backup", replace(SUCCESS, data={"exit_kind": "succeeded"}), "rejected"),
        ("run", replace(FAILURE, data={"exit_kind": "rejected"}), "rejected"),
        ("run", JobResult(JobStatus.TIMED_OUT), "ambiguous"),
        ("run", JobResult(JobStatus.NOT_STARTED), "not_sent"),
    ],
)
def test_only_the_commands_own_job_proves_its_success(operation, result, kind):
    assert CommandRunner().classify_job_result(ActionCall("run", {"command": "down"}), operation, result).kind == kind
