"""The remote CLI, tested against the real API with an in-process transport."""

from __future__ import annotations

import io
import json
import subprocess
import sys
from typing import Any

import pytest

from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Deployment
from apps.rollbacks.models import Rollback
from rollback_portal.client import command_line, terminal, watching
from rollback_portal.instance.data_dir import ROOT
from tests.client.support.command_line import RunCli, run_cli
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["run_cli", "scenario"]


def test_propose_and_approve_rollback(scenario: Any, run_cli: RunCli) -> None:
    Deployment.objects.filter(pk=scenario.bad.pk).update(losses=["Share links made since then stop opening."])
    scenario.publish(ONLY_HOSTING)
    assert "INC-1  P1  investigating  portal production" in run_cli(scenario.rae, "incidents")[1]
    code, stdout, _ = run_cli(scenario.rae, "propose", "--playbook", "only-hosting")
    assert code == 0
    assert stdout.startswith("RB-1  Roll back portal production to v2.30.4: 0 of 2 ")
    rollback = Rollback.objects.get()

    # Without --accept and --confirm, the CLI prints the plan and the options to add.
    code, _, stderr = run_cli(scenario.ava, "approve", "--yes")
    assert code == command_line.EXIT_USAGE
    assert "   1  Put the previous version back" in stderr
    assert "Steps: Put the previous version back" in stderr  # from the request's facts
    assert "Incident: INC-1  P1  Share links fail\nLive version: v2.31.0" in stderr
    assert "Error rate: unknown" in stderr
    assert "--accept 'Share links made since then stop opening.'" in stderr
    # The playbook needs a founder (Ava) and a client success lead (Cleo).
    losses = [arg for loss in rollback.approval_request.losses for arg in ("--accept", loss)]
    accept_args = (*losses, "--confirm", rollback.approval_request.confirmation_text)
    code, stdout, _ = run_cli(scenario.ava, "approve", "--yes", *accept_args)
    assert (code, "1 of 2 approvals, waiting for Cleo (Client Success Lead), due" in stdout) == (0, True)
    code, stdout, _ = run_cli(scenario.cleo, "approve", "RB-1", *accept_args, "--json")
    assert (code, json.loads(stdout)["state"]) == (0, "queued")


def test_missing_terminal_is_not_consent_to_the_only_pending_request(scenario: Any, run_cli: RunCli) -> None:
    rollback = scenario.propose(ONLY_HOSTING)

    code, _, stderr = run_cli(scenario.ava, "approve")

    assert (code, f"--plan {rollback.plan_hash}" in stderr) == (command_line.EXIT_USAGE, True)
    assert not rollback.approval_request.votes.exists()
    assert run_cli(scenario.ava, "approve", "--plan", rollback.plan_hash)[0] == 0
    assert rollback.approval_request.votes.count() == 1


def test_server_errors_are_shown_with_exit_codes(scenario: Any, run_cli: RunCli) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    code, _, stderr = run_cli(scenario.rae, "approve", "RB-1", "--reject", "--note", "No")
    assert (code, "own request" in stderr) == (command_line.EXIT_REJECTED, True)
    code, stdout, stderr = run_cli(scenario.ava, "approve", "RB-1", "--reject", "--json", scopes=("read",))
    assert (code, json.loads(stdout)["code"]) == (command_line.EXIT_REJECTED, "scope_missing")
    assert "requires the approve scope" in json.loads(stdout)["detail"]
    assert "Create an API token at https://portal.example/profile/" in stderr
    code, _, stderr = run_cli(scenario.ava, "approve", "--plan", "0" * 64)
    assert (code, f"new hash: {rollback.plan_hash}" in stderr) == (command_line.EXIT_USAGE, True)


def test_watch_exit_code_reflects_rollback_outcome(scenario: Any, run_cli: RunCli) -> None:
    scenario.propose(ONLY_HOSTING)
    assert "Decision recorded: rejected." in run_cli(scenario.ava, "approve", "--reject")[1]
    code, stdout, _ = run_cli(scenario.rae, "watch", "rb-1")
    assert (code, "RB-1  Roll back portal production to v2.30.4: rejected" in stdout) == (
        command_line.EXIT_NEGATIVE,
        True,
    )


def test_gate_respects_freeze_and_register_is_idempotent(scenario: Any, run_cli: RunCli) -> None:
    # run_cli() returns (exit code, stdout, stderr).
    assert run_cli(scenario.rae, "gate", "v2.32.0")[:2] == (
        command_line.EXIT_OK,
        "v2.32.0 of portal passes the deploy gate for production.\n",
    )
    register = ("register", "v2.32.0", "--reference", "dpl_9", "--environment", "production")
    for _ in range(2):
        code, stdout, _ = run_cli(scenario.rae, *register)
        assert code == command_line.EXIT_OK
        assert stdout.startswith("Registered v2.32.0 as dpl_9.\n")
    start_freeze(scenario.organisation, by=scenario.rae, stops="deployments", scope="organisation", reason="Wait")
    code, stdout, _ = run_cli(scenario.rae, "gate", "v2.32.0")
    assert (code, stdout.splitlines()[0]) == (
        command_line.EXIT_NEGATIVE,
        "v2.32.0 of portal cannot be deployed to production.",
    )


def test_declare_needs_only_title_and_severity(scenario: Any, run_cli: RunCli) -> None:
    assert run_cli(scenario.rae, "declare", "Uploads fail")[0] == command_line.EXIT_USAGE
    code, stdout, _ = run_cli(scenario.rae, "declare", "Uploads fail", "--severity", "p2")
    assert (code, stdout.splitlines()[0]) == (0, "INC-2  P2  Uploads fail")
    # With two open incidents, `propose` lists them instead of choosing one.
    code, _, stderr = run_cli(scenario.rae, "propose", "--playbook", "only-hosting")
    assert (code, "INC-1  P1  Share links fail" in stderr) == (command_line.EXIT_USAGE, True)


def test_terminal_control_characters_are_stripped() -> None:
    assert terminal.sanitise("Uploads\x1b[2J fail\r") == "Uploads [2J fail "


def test_status_is_redrawn_below_events(monkeypatch: pytest.MonkeyPatch) -> None:
    output = io.StringIO()
    monkeypatch.setattr(output, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stdout", output)
    screen = watching.Screen(as_json=False)
    screen.show([], ["RB-1 running", "  1  Flags off"])
    screen.show([{"occurred_at": "2020-08-18T14:02:17Z", "text": "Step 1 is done"}], ["RB-1 succeeded"])
    # The escape sequence moves the cursor up three lines and clears the rest of the screen.
    first, second = output.getvalue().split("\x1b[3A\x1b[J")
    assert first == "\nRB-1 running\n  1  Flags off\n"
    assert second.endswith("Step 1 is done\n\nRB-1 succeeded\n")


def test_cli_runs_without_dependencies_and_reports_missing_config() -> None:
    command = [sys.executable, "-S", "-m", "rollback_portal.client", "incidents"]
    process = subprocess.run(command, cwd=ROOT, env={}, capture_output=True, text=True)
    assert (process.returncode, "Set PORTAL_URL and PORTAL_TOKEN." in process.stderr) == (command_line.EXIT_USAGE, True)
