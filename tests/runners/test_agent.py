"""The runner process against a scripted portal: nothing runs twice, and nothing outside the allowlist runs."""

import os
import threading

import pytest

from rollback_portal.distribution import VERSION
from rollback_portal.runner.agent.reporting import MAX_MESSAGE_LENGTH, finalise_result
from rollback_portal.runner.agent.service import ExitCode
from rollback_portal.runner.protocol import JobKind, JobResult, JobStatus
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import MAX_STREAMED_BYTES
from tests.descriptors import wait_until_readable
from tests.runners.fake_portal import SECRET, FakePortal, RunnerProcess, build_job

pytestmark = pytest.mark.slow

WAIT_FOR_RELEASE = "echo waiting; until [ -e release ]; do sleep 0.05; done"


@pytest.fixture
def portal():
    with FakePortal() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.set_faults(poll=503)
        server.shutdown()


@pytest.fixture
def agent(tmp_path, portal):
    runner = RunnerProcess(tmp_path, portal)
    runner.start()
    yield runner
    runner.kill()


@pytest.mark.parametrize(("portal_version", "is_reported"), [("", True), ("0.11.0", True), (VERSION, False)])
def test_runner_warns_if_it_is_newer_than_the_portal(tmp_path, portal, capfd, portal_version, is_reported):
    portal.version = portal_version
    runner = RunnerProcess(tmp_path, portal)
    runner.start()
    try:
        portal.wait_for(lambda: len(portal.requests["poll"]) > 1)
    finally:
        runner.kill()
    assert ("newer than the portal" in "".join(capfd.readouterr())) is is_reported


def start_waiting_job(portal, agent, prefix=""):
    agent.set_script(prefix + WAIT_FOR_RELEASE)
    job_id = portal.submit()
    portal.wait_for(lambda: "waiting" in portal.text)
    return job_id


def test_invalid_jobs_never_request_permission(portal, agent):
    forged_id = portal.submit(key=b"another key")
    portal.deliver("not a job")
    cases = [
        {"expires_in": -400},
        {"runner_id": "another"},
        {"read_only": True},
        {"target": "../shop"},
        {"operation": "exec"},
        {"arguments": {"release": "--force"}},
    ]
    job_ids = [portal.submit(**case) for case in cases]
    assert {portal.wait_for_result(job_id)["status"] for job_id in job_ids} == {"rejected"}
    assert (portal.requests["start"], agent.list_runs(), forged_id in portal.results) == ([], [], False)


def test_job_without_permission_does_not_start(portal, agent):
    portal.is_granting = False
    assert (portal.wait_for_result(portal.submit())["status"], agent.list_runs()) == ("not_started", [])


def test_shell_characters_stay_one_argument(portal, agent):
    portal.wait_for_result(portal.submit(arguments={"release": "$(touch injected);x"}))
    assert agent.list_runs() == ["$(touch injected);x"]
    assert not (agent.directory / "injected").exists()


def test_lost_responses_are_retried_without_repeating_the_job(portal, agent):
    agent.set_script('echo "password $PASSWORD"; sleep 0.6')
    portal.set_faults(start="drop", output="drop", result="drop")
    job_id = portal.submit()
    portal.wait_for(lambda: len(portal.requests["result"]) == 2)
    first_start, second_start = portal.requests["start"]
    assert first_start == second_start
    assert (portal.results[job_id]["exit_code"], portal.text, agent.list_runs()) == (0, "password •••\n", ["v1"])


@pytest.mark.parametrize(
    ("endpoint", "status", "runs"),
    [("start", "not_started", []), ("output", "interrupted", ["v1"]), ("result", "finished", ["v1"])],
)
def test_killed_runner_reports_what_it_knows_and_ignores_a_replay(portal, agent, endpoint, status, runs):
    agent.set_script(WAIT_FOR_RELEASE if endpoint == "output" else "")
    portal.set_faults(**{endpoint: "hold"})
    job_id, message = build_job()
    portal.deliver(message)
    portal.wait_for(lambda: portal.requests[endpoint] and agent.list_runs() == runs)
    agent.kill()
    portal.set_faults()
    agent.start()
    result = portal.wait_for_result(job_id)
    assert (result["status"], result["claim"]) == (status, portal.requests["start"][0]["claim"])
    portal.deliver(message)
    portal.wait_for_result(portal.submit(operation="status", arguments={}, read_only=True))
    assert (agent.list_runs(), len(portal.requests["start"])) == (runs, 1)


def test_killed_runner_takes_descendants_that_ignore_sigterm(portal, agent):
    os.mkfifo(agent.directory / "held")
    descriptor = os.open(agent.directory / "held", os.O_RDONLY | os.O_NONBLOCK)
    start_waiting_job(portal, agent, "exec 3> held; (trap '' TERM; sleep 60) & ")
    agent.kill()
    assert wait_until_readable(descriptor, timeout=10)  # the FIFO ends when its last writer dies
    os.close(descriptor)


def test_busy_target_rejects_a_second_job_and_cancelling_stops_the_first(portal, agent):
    job_id = start_waiting_job(portal, agent)
    assert portal.wait_for_result(portal.submit())["status"] == "rejected"
    portal.stop_reason = "Cancelled."
    assert (portal.wait_for_result(job_id)["status"], agent.list_runs()) == ("stopped", ["v1"])


def test_revoked_runner_finishes_its_job_and_exits(portal, agent):
    start_waiting_job(portal, agent)
    portal.set_faults(poll=401, output=401, result=401)
    output_count = len(portal.requests["output"])
    portal.wait_for(lambda: len(portal.requests["output"]) > output_count)
    (agent.directory / "release").touch()
    assert agent.process.wait(30) == ExitCode.UNAUTHORISED
    assert [result["exit_code"] for result in portal.requests["result"]] == [0]


def test_sigterm_lets_the_job_finish_and_keeps_the_lock(portal, agent):
    job_id = start_waiting_job(portal, agent)
    agent.process.terminate()
    assert agent.spawn().wait(30) == ExitCode.INVALID_SETUP
    (agent.directory / "release").touch()
    assert (agent.process.wait(30), portal.results[job_id]["exit_code"]) == (ExitCode.OK, 0)


def test_huge_binary_output_is_bounded_and_keeps_its_end(portal, agent):
    agent.set_script("printf '\\377\\376\\033[31m'; head -c 100000000 /dev/zero | tr '\\0' x; echo \"$PASSWORD end\"")
    result = portal.wait_for_result(portal.submit())
    assert (result["exit_code"], result["output"][-7:]) == (0, "••• end")
    assert len(portal.text.encode()) <= MAX_STREAMED_BYTES
    assert SECRET not in portal.text


def finalise_message(message):
    return finalise_result(JobResult(JobStatus.FINISHED, message), JobKind.COMPOSE, Masker([])).message


def test_message_within_the_limit_is_unchanged():
    message = "x" * MAX_MESSAGE_LENGTH
    assert finalise_message(message) == message


@pytest.mark.parametrize("middle", ["Service web is unhealthy. " * 100, "x" * 2000], ids=["sentences", "one word"])
def test_long_message_keeps_its_start_and_its_end(middle):
    message = finalise_message(f"It failed. {middle}Nothing was restored.")

    assert len(message) <= MAX_MESSAGE_LENGTH
    assert message.startswith("It failed.")
    assert message.endswith("Nothing was restored.")
