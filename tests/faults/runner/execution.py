"""One rollback with its own service, runner process and proxy, and the faults that affect only that runner."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from rollback_portal.runner import protocol
from rollback_portal.sdk.shared.hosting.actions import ROLLBACK
from tests.faults.clients import Clients
from tests.faults.rig import ORGANISATIONS, Rig
from tests.faults.runner.checker import PERMIT_CACHE_SECONDS, RunEvidence
from tests.faults.runner.proxy import Point, RunnerProxy
from tests.faults.runner.site import BAD_RELEASE, GOOD_RELEASE, Site
from tests.faults.watching import IDLE_STATES
from tests.runners.processes import RunnerProcess
from tests.support.waiting import wait_until

ORGANISATION = ORGANISATIONS[0]
OUTAGE_SECONDS, POLL_SECONDS = 3.0, 0.1
# A step that cannot read the live release, as under a narrowed allowlist, verifies until its own timeout.
TIMEOUT_SECONDS = ROLLBACK.timeout_seconds + 60.0
STEP_SQL = """SELECT r.state, s.state, concat_ws(' ', s.message, r.reason) FROM rollbacks_rollback r
  JOIN rollbacks_step s ON s.rollback_id = r.id WHERE r.id = %s"""
ATTEMPTS_SQL = """SELECT extract(epoch FROM intended_at)::float, state FROM rollbacks_attempt
  WHERE rollback_id = %s ORDER BY number"""


@dataclass(frozen=True)
class Case:
    """Where to hold the job, which runner fault to inject there, and whether an operator retries an escalated step."""

    point: Point
    fault: RunnerFault | None = None
    retries: bool = False


class RunnerExecution:
    """Drives one case. Its methods raise TimeoutError if the system does not get as far as expected."""

    def __init__(self, rig: Rig, clients: Clients, name: str, case: Case, enrolment_token: str) -> None:
        self.rig, self.clients, self.name, self.case = rig, clients, name, case
        self.evidence = RunEvidence(f"{name} ({case.fault.__name__ if case.fault else 'no fault'} at {case.point})")
        self.site = Site(rig.folder / "witness" / name)
        self.proxy = RunnerProxy(rig.web_ports.values(), case.point)
        variables = {
            "PORTAL_URL": f"http://127.0.0.1:{self.proxy.server_port}",
            "RUNNER_ENROLMENT_TOKEN": enrolment_token,
        }
        self.runner = RunnerProcess(self.site.directory, self.site.build_configuration(), variables)
        self.proposal: dict[str, Any] = {}

    def close(self) -> None:
        """Stop the runner and the proxy."""
        self.runner.kill()
        self.proxy.close()

    def propose(self, incident_id: str) -> None:
        """Propose the rollback and give the first of its two approvals."""
        body = {"playbook": "hosting", "target": GOOD_RELEASE}
        self.proposal = self.post("propose", "commander", f"/incidents/{incident_id}/rollbacks", body)
        self._approve("founder")

    def advance_to_point(self) -> None:
        """Give the last approval, and wait until the job is held."""
        is_held_by_script = self.case.point is Point.RUNNING
        if is_held_by_script:
            self.site.hold_path.touch()
        self.evidence.approved_at = time.time()
        self._approve("success")
        wait_until(
            self.site.read_executions if is_held_by_script else self.proxy.reached.is_set,
            description="the job's point",
            timeout=TIMEOUT_SECONDS,
            interval=POLL_SECONDS,
        )

    def inject_fault(self) -> None:
        if self.case.fault:
            self.case.fault(self)

    def release(self) -> None:
        """Let the held job continue."""
        self.site.hold_path.unlink(missing_ok=True)
        self.proxy.released.set()

    def finish(self) -> None:
        """Release the job, wait for the run to settle, and act as the operator."""
        self.release()
        self._wait_until_settled()
        if self.case.retries and self.evidence.run_state == "needs_operator":
            self._retry_step()
            self._wait_until_settled()
        if self.case.fault is plant_double_execution:
            self.proxy.forges_grants = True
            replay_without_journal(self)
            wait_until(
                lambda: len(self.site.read_executions()) > 1,
                description="the planted execution",
                timeout=TIMEOUT_SECONDS,
                interval=POLL_SECONDS,
            )

    def collect_evidence(self) -> RunEvidence:
        """Add the execution log and the portal's final report to the evidence."""
        self._read_report()
        self.evidence.executions = self.site.read_executions()
        self.evidence.grant_request_times = self.proxy.grant_request_times
        return self.evidence

    def post(self, operation: str, role: str, path: str, body: dict[str, Any]) -> Any:
        """Call the API as the user with this role, and return the response's body."""
        response = self.clients.post(operation, self.rig.people[ORGANISATION][role], path, body)
        assert response.type == "ok", f"{operation} in {self.name}: {response}"
        return response.body

    def _approve(self, role: str) -> None:
        body = {"decision": "approve", "plan_hash": self.proposal["plan_hash"]}
        self.post("approve", role, f"/rollbacks/{self.proposal['id']}/approvals", body)

    def _retry_step(self) -> None:
        """Retry the step. If the job may have run, a second operator has to approve that."""
        retried_at, path = time.time(), f"/rollbacks/{self.proposal['id']}/steps/1/retry"
        if approval_id := self.post("retry", "commander", path, {"reason": "Fault campaign"}).get("approval"):
            retried_at = time.time()
            self.post("approve_retry", "lead", f"/approvals/{approval_id}/votes", {"decision": "approve"})
        self.evidence.retry_times.append(retried_at)

    def _wait_until_settled(self) -> None:
        def is_settled() -> bool:
            self._read_report()
            is_held_by_freeze = self.case.fault is freeze and self.evidence.attempts[-1][1] == "not_sent"
            return is_held_by_freeze or self.evidence.run_state in IDLE_STATES

        wait_until(is_settled, description="the run to settle", timeout=TIMEOUT_SECONDS, interval=POLL_SECONDS)

    def _read_report(self) -> None:
        """Read the run's state, and keep what the step reports whenever the run is idle."""
        read_at = time.time()
        with self.rig.connect_database() as connection:
            [(run_state, step_state, message)] = connection.execute(STEP_SQL, [self.proposal["id"]]).fetchall()
            self.evidence.attempts = connection.execute(ATTEMPTS_SQL, [self.proposal["id"]]).fetchall()
        self.evidence.run_state = run_state
        if run_state in IDLE_STATES:
            self.evidence.step_reports.append((read_at, step_state, message))


def kill_runner(execution: RunnerExecution) -> None:
    """Kill the runner with SIGKILL and restart it."""
    execution.runner.restart()


def cut_connection(execution: RunnerExecution) -> None:
    """Drop the held message, and refuse the runner's connections for a few seconds."""
    execution.proxy.cut(OUTAGE_SECONDS)


def replay(execution: RunnerExecution) -> None:
    """Deliver the job twice more, with altered copies: one with a stale signature, and two outside the allowlist."""
    key = bytes.fromhex(json.loads((execution.runner.state_directory / "identity.json").read_text())["signing_key"])
    message = next(iter(execution.proxy.jobs.values()))
    envelope = protocol.verify(message, key)
    read_only_job = replace(envelope.job, arguments={"release": BAD_RELEASE}, read_only=True)  # would need no grant
    unlisted_job = replace(envelope.job, arguments={"release": f"{GOOD_RELEASE}; true"})
    altered_messages = [
        {**message, "payload": message["payload"].replace(GOOD_RELEASE, BAD_RELEASE)},
        protocol.sign(replace(envelope, id="read-only", job=read_only_job), key),
        protocol.sign(replace(envelope, id="unlisted", job=unlisted_job), key),
    ]
    execution.proxy.inject_jobs([*altered_messages, message, message])
    wait_until(
        lambda: "delivered before" in execution.runner.log,
        description="the replayed job",
        timeout=TIMEOUT_SECONDS,
        interval=POLL_SECONDS,
    )


def replay_without_journal(execution: RunnerExecution) -> None:
    """Deliver the job to a runner that has the same identity but no journal, as a cloned server would."""
    execution.runner.kill()
    shutil.rmtree(execution.runner.state_directory / "journal")
    execution.proxy.inject_jobs(list(execution.proxy.jobs.values()))
    execution.runner.start()


def revoke(execution: RunnerExecution) -> None:
    result_path = execution.site.directory / "revocation.json"
    execution.rig.zygote.call("tests.faults.runner.seed:revoke_runner", result_path, name=execution.name)


def freeze(execution: RunnerExecution) -> None:
    """Freeze the environment, and wait until the worker's cached permission has expired."""
    scope = {"scope": "environment", "service": execution.name, "environment": "production"}
    execution.post("freeze", "founder", "/freezes", {"stops": "rollbacks", "reason": "Fault campaign", **scope})
    execution.evidence.frozen_at = time.time()
    time.sleep(PERMIT_CACHE_SECONDS)


def narrow_allowlist(execution: RunnerExecution) -> None:
    """Restart the runner with a configuration that no longer allows the approved release."""
    execution.runner.kill()
    execution.runner.config_path.write_text(execution.site.build_configuration(release_pattern=BAD_RELEASE))
    execution.evidence.disallowed_at = time.time()
    execution.runner.start()


def plant_double_execution(execution: RunnerExecution) -> None:
    """Test the checker: once the run has settled, `finish` replays the job with no journal and a forged grant."""


RunnerFault = Callable[[RunnerExecution], None]
RUNNER_FAULTS = (kill_runner, cut_connection, replay, replay_without_journal, revoke, freeze, narrow_allowlist)
