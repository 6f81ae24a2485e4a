"""Jobs from the portal to a real runner process and back, including a whole approved rollback."""

from __future__ import annotations

import json
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest

from apps.approvals.requests.ballot import Ballot
from apps.core.wakeups import Channel, listener
from apps.deployments.freezes.lifecycle import freeze_all
from apps.deployments.models import Environment
from apps.incidents import lifecycle as incidents
from apps.providers.connections.credentials import load_config
from apps.providers.models import Runner, RunnerJob
from apps.providers.runners import job_waiter, jobs, lifecycle, long_polls
from apps.providers.runners.channel import DatabaseChannel
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.distribution import VERSION
from rollback_portal.sdk.contract import AttemptContext, CallProgress
from rollback_portal.sdk.runners import Job, JobKind, JobResult, JobStatus, RunnerChannel
from rollback_portal.sdk.shared import runner_hosting
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.runners.processes import REPOSITORY, RunnerProcess
from tests.support.clients import make_api_client
from tests.support.waiting import wait_until

ROLLBACK = Job(JobKind.SCRIPT, "shop", "rollback", {"release": "v1"}, timeout_seconds=60)
SWITCH = 'echo "$0" >> runs; echo "Switching to $0"; while [ -e hold ]; do sleep 0.05; done; echo "$0" > current'
INSTANT_ROLLBACK = (REPOSITORY / "playbooks/instant-rollback.yaml").read_text().replace("slug: instant", "slug: test")


class Progress(CallProgress):
    def __init__(self) -> None:
        self.lines: list[str] = []
        self.stop_reason = ""

    def report(self, line: str) -> None:
        self.lines.append(line)

    def get_stop_reason(self) -> str:
        return self.stop_reason


@dataclass
class Host:
    """A server whose rollback command logs each run, and waits while the file `hold` exists."""

    directory: Path
    runner: Runner
    process: RunnerProcess
    connection: Any
    channel: RunnerChannel
    progress: Progress
    executor: ThreadPoolExecutor

    @property
    def runs(self) -> list[str]:
        return (self.directory / "runs").read_text().split()

    def roll_back(self, permit: Callable[[], bool] = lambda: True) -> JobResult:
        return self.channel.run(ROLLBACK, AttemptContext("key", str(uuid4()), "", "", 60, permit, self.progress))

    def start_held_rollback(self) -> Future[JobResult]:
        (self.directory / "hold").touch()
        future = self.executor.submit(self.roll_back)
        wait_until(lambda: "Switching to v1" in self.progress.lines, description=lambda: self.process.log, timeout=30)
        return future

    def release(self) -> None:
        (self.directory / "hold").unlink(missing_ok=True)


@pytest.fixture
def host(start_runner: Any, tmp_path: Path) -> Iterator[Host]:
    (tmp_path / "current").write_text("v2\n")
    (tmp_path / "runs").touch()
    config = f"""
        [script.shop]
        directory = "{tmp_path}"
        list = ["/bin/sh", "-c", "echo v2; echo v1"]
        current = ["/bin/cat", "current"]
        rollback = {json.dumps(["/bin/sh", "-c", SWITCH, "{release}"])}
    """
    organisation = OrganisationFactory()
    runner, process = start_runner(config, organisation)
    settings = {"target": "shop"}
    connection = ConnectionFactory(organisation=organisation, provider="script", settings=settings, runner=runner.pk)
    with ThreadPoolExecutor(1) as executor:
        host = Host(tmp_path, runner, process, connection, load_config(connection).runner, Progress(), executor)
        yield host
        host.release()


@pytest.fixture
def scenario(host: Host, provider_simulators: Any, fast_engine: None) -> Scenario:
    organisation = host.runner.organisation
    rae, ava = (PersonFactory(organisation=organisation, roles=["incident-commander"]) for _ in range(2))
    service = ServiceFactory(organisation=organisation)
    public_url = f"{provider_simulators.get_url('site')}/motion-mavericks"
    environment = EnvironmentFactory(service=service, public_url=public_url, connections={"hosting": host.connection})
    good = DeploymentFactory(environment=environment, reference="v1", version="v1", hours_ago=96, good=True)
    bad = DeploymentFactory(environment=environment, reference="v2", version="v2")
    environment.refresh_from_db()
    incident = incidents.declare(
        organisation, by=rae, title="Down", severity="P1", service=service, environment=environment
    )
    return Scenario(provider_simulators, organisation, rae, ava, ava, ava, environment, good, bad, incident)


def approve_instant_rollback(scenario: Scenario) -> Rollback:
    rollback = scenario.propose(INSTANT_ROLLBACK)
    request = rollback.approval_request
    rollbacks.vote_on_run(
        rollback,
        Ballot("approve", rollback.plan_hash, accepts=request.losses, confirm=request.confirmation_text),
        by=scenario.ava,
    )
    return rollback


def post_all(portal_url: str, path: str, bodies: list[dict[str, Any]], token: str = "none") -> list[httpx.Response]:
    """Send the requests concurrently."""
    url, headers = f"{portal_url}/runner/v1/{path}", {"Authorization": f"Bearer {token}"}
    with httpx.Client(headers=headers, trust_env=False, timeout=15) as client, ThreadPoolExecutor(30) as executor:
        return list(executor.map(lambda body: client.post(url, json=body), bodies))


def test_notifications_alone_carry_reads_and_changes(host, monkeypatch):
    monkeypatch.setattr(job_waiter, "FALLBACK_POLL_SECONDS", 60)
    monkeypatch.setattr(long_polls, "FALLBACK_POLL_SECONDS", 60)
    assert host.channel.run(Job(JobKind.SCRIPT, "shop", "status", read_only=True)).data["current"] == "v2"
    assert not RunnerJob.objects.exists()
    assert host.channel.run(ROLLBACK).status is JobStatus.REJECTED
    assert host.roll_back(permit=lambda: False).status is JobStatus.NOT_STARTED
    assert host.runs == []
    result = host.roll_back()
    assert (result.status, result.exit_code, host.runs) == (JobStatus.FINISHED, 0, ["v1"])


def test_cancelling_stops_a_running_job_which_blocks_others_meanwhile(host):
    future = host.start_held_rollback()
    assert host.roll_back().status is JobStatus.NOT_STARTED
    host.progress.stop_reason = "The rollback was cancelled."
    assert (future.result(20).status, host.runs) == (JobStatus.STOPPED, ["v1"])


def test_revocation_leaves_a_running_job_unknown_and_starts_no_other(host):
    future = host.start_held_rollback()
    lifecycle.revoke_runner(host.runner, by=SYSTEM)
    assert future.result(20).status is JobStatus.SILENT
    assert (host.roll_back().status, host.runs) == (JobStatus.NOT_STARTED, ["v1"])


def test_instant_rollback_switches_the_release_after_approval(host, scenario):
    rollback = scenario.run(approve_instant_rollback(scenario))
    assert [step.state for step in rollback.steps.order_by("position")] == ["succeeded"] * 2
    assert (rollback.state, host.runs) == ("succeeded", ["v1"])
    assert Environment.objects.get().live == scenario.good


def test_job_that_is_running_when_its_runner_becomes_outdated_finishes(host, monkeypatch):
    future = host.start_held_rollback()
    monkeypatch.setattr("apps.providers.models.MIN_SUPPORTED_VERSION", "99.0.0")
    host.release()
    assert (future.result(20).status, future.result().exit_code) == (JobStatus.FINISHED, 0)
    assert (host.roll_back().status, host.runs) == (JobStatus.NOT_STARTED, ["v1"])


def test_approved_run_stops_at_an_outdated_runner_and_continues_after_its_upgrade(host, scenario, monkeypatch):
    rollback = approve_instant_rollback(scenario)
    with monkeypatch.context() as portal_upgrade:
        portal_upgrade.setattr("apps.providers.models.MIN_SUPPORTED_VERSION", "99.0.0")
        scenario.run(rollback)
        step = rollback.steps.get(position=1)
        assert (rollback.state, host.runs) == ("needs_operator", [])
        assert "until it is upgraded" in step.message

    body = {"reason": "The runner was upgraded"}
    path = f"/api/v1/rollbacks/{rollback.pk}/steps/1/retry"
    response = make_api_client(scenario.rae).post(path, body, content_type="application/json")
    assert response.status_code < 300, response.text
    scenario.run(rollback, until=lambda run: run.state == "succeeded")
    assert host.runs == ["v1"]


def test_freeze_between_queueing_and_start_runs_nothing(host, scenario, monkeypatch, settings):
    rollback, enqueue = approve_instant_rollback(scenario), DatabaseChannel._enqueue

    def freeze_and_enqueue(channel: DatabaseChannel, row: RunnerJob, job: Job, response_key: str) -> None:
        if not job.read_only:
            freeze_all(scenario.organisation, by=SYSTEM, stops="rollbacks", reason="Stop")
        enqueue(channel, row, job, response_key)

    settings.ENGINE_SEND_WITHIN_SECONDS = 0
    monkeypatch.setattr(DatabaseChannel, "_enqueue", freeze_and_enqueue)
    scenario.run(rollback, until=lambda run: run.attempts.filter(state="not_sent").exists())
    assert (RunnerJob.objects.get().state, host.runs) == ("withdrawn", [])


def test_silent_runner_makes_the_step_unknown_and_its_late_result_reaches_the_timeline(host, scenario, monkeypatch):
    rollback = approve_instant_rollback(scenario)
    (host.directory / "hold").touch()

    def suspend_runner() -> None:
        wait_until(lambda: host.runs, timeout=30)
        host.process.process.send_signal(signal.SIGSTOP)
        monkeypatch.setattr(jobs, "SILENCE_TIMEOUT", timedelta(seconds=0.2))
        monkeypatch.setattr(job_waiter, "READ_PICKUP_TIMEOUT", timedelta())
        monkeypatch.setattr(runner_hosting, "READ_TIMEOUT_SECONDS", 0.1)

    host.executor.submit(suspend_runner)
    scenario.run(rollback)
    assert (rollback.state, rollback.steps.get(position=1).state) == ("needs_operator", "unknown")
    host.release()
    host.process.process.send_signal(signal.SIGCONT)
    late_events = Event.objects.filter(kind="runner.late_result_received", incident_id=scenario.incident.pk)
    wait_until(late_events.exists, description=lambda: host.process.log, timeout=30)
    assert (late_events.get().details["exit_code"], host.runs) == (0, ["v1"])
    assert RunnerJob.objects.get(read_only=False).is_late


def test_only_one_of_concurrent_enrolments_and_claims_succeeds(portal_url):
    post_concurrently = partial(post_all, portal_url)
    runner, token = lifecycle.create_runner(OrganisationFactory(), by=SYSTEM, name="web", environments=["production"])
    enrolments = post_concurrently("enrol", [{"token": token, "protocol": 1}] * 8)
    (token,) = [response.json()["token"] for response in enrolments if response.status_code != 401]
    post_concurrently("poll", [{"protocol": 1}], token)
    settings = {"target": "shop"}
    connection = ConnectionFactory(
        organisation=runner.organisation, provider="script", settings=settings, runner=runner.pk
    )
    with ThreadPoolExecutor(2) as executor:
        result = executor.submit(load_config(connection).runner.run, ROLLBACK, AttemptContext("key", "id", "", ""))
        (poll,) = post_concurrently("poll", [{"protocol": 1, "wait_seconds": 20}], token)
        job_id = json.loads(poll.json()["jobs"][0]["payload"])["id"]
        claims = post_concurrently(f"jobs/{job_id}/start", [{"claim": str(number)} for number in range(8)], token)
        assert sorted(response.json()["granted"] for response in claims) == [False] * 7 + [True]
        seen_at = Runner.objects.get().last_seen_at
        long_poll = executor.submit(post_concurrently, "poll", [{"protocol": 1, "wait_seconds": 20}], token)
        wait_until(lambda: Runner.objects.get().last_seen_at > seen_at, timeout=30)
        lifecycle.revoke_runner(runner, by=SYSTEM)
        assert (long_poll.result(10)[0].json()["jobs"], result.result(10).status) == ([], JobStatus.SILENT)


def test_long_polls_outnumber_threads_and_connections_and_end_at_shutdown(portal_url, monkeypatch):
    monkeypatch.setattr(long_polls, "_closing", threading.Event())
    _, token = lifecycle.create_runner(OrganisationFactory(), by=SYSTEM, name="web", environments=["production"])
    runner, token, _ = lifecycle.enrol(token, hostname="host", version=VERSION)
    with ThreadPoolExecutor(1) as executor:
        polls = executor.submit(post_all, portal_url, "poll", [{"protocol": 1, "wait_seconds": 20}] * 30, token)
        wait_until(lambda: len(listener._callbacks.get((Channel.RUNNER_JOBS, str(runner.pk)), ())) == 30, timeout=30)
        long_polls.end_long_polls()
        assert [response.json()["jobs"] for response in polls.result(10)] == [[]] * 30


def test_user_who_enrols_another_machine_cannot_accept_it_for_an_approved_run(host, scenario):
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin", "incident-commander"])
    rollback = approve_instant_rollback(scenario)
    lifecycle.enrol(lifecycle.renew_enrolment_token(host.runner, by=admin)[1], hostname="other", version=VERSION)
    replacement = find_replacement(rollback, 1)
    assert not replacement.may_accept(admin, rollback)
    assert replacement.may_accept(scenario.ava, rollback)
