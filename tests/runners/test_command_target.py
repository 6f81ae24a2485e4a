"""Commands on a runner: the allowlist, the secrets and the backup are enforced there."""

import json
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.runner.targets.base import ConfigurationError
from rollback_portal.runner.targets.command import parse_target
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind
from rollback_portal.sdk.runners import Job, JobKind, JobResult, JobStatus
from tests.runners.in_process import InProcessRunner

PROVIDER = get_provider("command")
PASSWORD = "runner-only-password"
CALL = ActionCall("run", {"command": "down", "arguments": {"migration": "0041"}})
TOOL = """
import os, sys
print(*sys.argv[1:], file=open("calls", "a"))
print(os.environ["DATABASE_URL"], "Cannot find a migration matching" if "0099" in sys.argv else "OK")
sys.exit("0099" in sys.argv or (sys.argv[1] == "dump" and os.path.exists("disk-full")))
"""
CONFIGURATION = """
[command.shop]
directory = "{directory}"
secret_files = {{ DATABASE_URL = "{directory}/database-url" }}
[command.shop.commands.dump]
argv = ["{directory}/tool", "dump"]
[command.shop.commands.status]
argv = ["{directory}/tool", "status", "postgresql://shop:{password}@db/shop"]
reads = true
[command.shop.commands.down]
tool = "django"
argv = ["{directory}/tool", "migrate", "shop", "{{migration}}"]
arguments = {{ migration = "[a-z0-9]+" }}
copy_first = "dump"
timeout_seconds = 600
"""


@pytest.fixture
def attempt_context() -> AttemptContext:
    """A first attempt whose deadline exceeds the runner's overhead, so that commands get time to run."""
    return AttemptContext("idem-1", "attempt-1", "rp-marker-1", "Rolling back", deadline_seconds=120.0)


@pytest.fixture
def runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> InProcessRunner:
    """A runner with the group `shop`, on an installation without COMMANDS_FILE."""
    monkeypatch.delenv("COMMANDS_FILE", raising=False)
    (tmp_path / "tool").write_text(f"#!{sys.executable} -IS\n{TOOL}")
    (tmp_path / "tool").chmod(0o755)
    (tmp_path / "database-url").write_text(f"postgresql://shop:{PASSWORD}@db/shop\n")
    (tmp_path / "calls").touch()
    channel = InProcessRunner(tmp_path)
    channel.configure(CONFIGURATION.format(directory=tmp_path, password=PASSWORD))
    return channel


@pytest.fixture
def access(runner: InProcessRunner) -> ConnectionConfig:
    """A connection without credentials."""
    return ConnectionConfig("", {"place": "shop"}, {}, runner=runner)


def plan(access: ConnectionConfig, call: ActionCall = CALL) -> ActionCall:
    return replace(call, parameters={**call.parameters, **PROVIDER.resolve_parameters(access, call).parameters})


def list_calls(runner: InProcessRunner) -> list[str]:
    return (runner.directory / "calls").read_text().splitlines()


def test_backup_and_command_run_and_no_secret_crosses(
    runner: InProcessRunner, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    access = replace(access, credentials={"key": "left-over-key", "environment": {"DATABASE_URL": "left-over-url"}})
    assert {finding.level for finding in PROVIDER.check_connection(access)} == {"ok"}
    assert PROVIDER.apply(access, plan(access), attempt_context).kind is OutcomeKind.SUCCEEDED
    assert list_calls(runner) == ["dump", "migrate shop 0041"]
    assert PROVIDER.run_check(access, ActionCall("read", {"command": "status", "contains": "OK"})).passed is True
    assert PASSWORD not in repr((runner.results, runner.get_status()))
    assert "left-over" not in repr(runner.jobs)


def test_plan_comes_from_inventory_while_runner_is_offline(
    runner: InProcessRunner, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    runner.unavailable_reason = "The runner is offline."
    preview = PROVIDER.preview_data_loss(access, CALL)
    assert preview is not None
    assert (preview.loses.endswith("tool migrate shop 0041)."), preview.refusals) == (True, ())
    assert preview.safety_copy.startswith("“dump” runs first")
    assert PROVIDER.call_seconds(access, CALL) > 600 + 15
    assert PROVIDER.apply(access, plan(access), attempt_context).kind is OutcomeKind.NOT_SENT
    assert PROVIDER.check_connection(access)[0].level == "error"


@pytest.mark.parametrize("arguments", [{"migration": "1; id"}, {"migration": "zero"}, {}, {"migration": "1", "x": "1"}])
def test_invalid_arguments_block_the_plan_and_the_backup(
    arguments: dict[str, str], runner: InProcessRunner, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    call = ActionCall("run", {"command": "down", "arguments": arguments})
    preview = PROVIDER.preview_data_loss(access, call)
    assert preview is not None
    assert preview.refusals
    assert PROVIDER.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert list_calls(runner) == []


@pytest.mark.parametrize("is_inventory_stale", [False, True])
@pytest.mark.parametrize(
    ("old", "new"), [('"migrate", "shop"', '"migrate", "auth"'), ('"dump"]', '"skip"]'), ('copy_first = "dump"', "")]
)
def test_command_that_changed_after_planning_does_not_run(
    old: str,
    new: str,
    is_inventory_stale: bool,
    runner: InProcessRunner,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    call, old_status = plan(access), runner.get_status()
    runner.configure((runner.directory / "runner.toml").read_text().replace(old, new))
    if is_inventory_stale:
        monkeypatch.setattr(runner, "get_status", lambda: old_status)
    assert PROVIDER.apply(access, call, attempt_context).kind is OutcomeKind.REJECTED
    assert list_calls(runner) == []


def test_failed_backup_or_freeze_during_backup_stops_the_command(
    runner: InProcessRunner, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    frozen_after_backup = replace(attempt_context, permit=lambda: not list_calls(runner))
    assert PROVIDER.apply(access, plan(access), frozen_after_backup).kind is OutcomeKind.NOT_SENT
    (runner.directory / "disk-full").touch()
    assert PROVIDER.apply(access, plan(access), attempt_context).kind is OutcomeKind.REJECTED
    assert list_calls(runner) == ["dump", "dump"]


def test_portal_can_neither_skip_nor_reuse_the_backup(
    runner: InProcessRunner, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    PROVIDER.apply(access, plan(access), attempt_context)
    job = runner.jobs[-1]
    for forged_job in (job, replace(job, arguments={**job.arguments, "backup_receipt": ""})):
        assert runner.run(forged_job, attempt_context).status is JobStatus.REJECTED
    read_job = Job(JobKind.COMMAND, "shop", "read", CALL.parameters, read_only=True)
    assert runner.run(read_job).status is JobStatus.REJECTED
    assert list_calls(runner) == ["dump", "migrate shop 0041"]


def test_exit_is_classified_by_tool(access: ConnectionConfig, attempt_context: AttemptContext) -> None:
    call = ActionCall("run", {"command": "down", "arguments": {"migration": "0099"}})
    outcome = PROVIDER.apply(access, plan(access, call), attempt_context)
    assert (outcome.kind, outcome.evidence["exit_code"]) == (OutcomeKind.REJECTED, 1)


@pytest.mark.parametrize("status", [JobStatus.SILENT, JobStatus.TIMED_OUT, JobStatus.STOPPED, JobStatus.FINISHED])
def test_started_command_without_exit_code_is_unknown(
    status: JobStatus,
    runner: InProcessRunner,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(runner, "run", lambda job, attempt: JobResult(status))
    outcome = PROVIDER.apply(access, ActionCall("run", {"command": "dump"}), attempt_context)
    assert (outcome.kind, outcome.needs_operator, outcome.retryable) == (OutcomeKind.AMBIGUOUS, True, False)
    assert PROVIDER.run_check(access, ActionCall("read", {"command": "status"})).passed is None


@pytest.mark.parametrize(
    "command",
    [
        *({"argv": ["/bin/sh", "-c", "id"]}, {"argv": "/bin/true"}, {"argv": ["/bin/true"], "reads": "no"}, "true"),
        *({"argv": ["/bin/echo", "{x}"], "arguments": {"x": "("}}, {"argv": ["/bin/true"], "copy_first": "none"}),
    ],
    ids=json.dumps,
)
def test_invalid_command_is_a_configuration_error(command: Any) -> None:
    with pytest.raises(ConfigurationError):
        parse_target("shop", {"directory": "/", "commands": {"down": command}})
