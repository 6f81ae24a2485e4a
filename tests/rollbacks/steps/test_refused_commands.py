"""A command that never started has failed without effect. One that started may have had one."""

from __future__ import annotations

import hashlib

import pytest

from apps.approvals.requests import cast_vote
from apps.approvals.requests.ballot import Ballot
from apps.rollbacks.interventions import requests
from apps.rollbacks.interventions.options import list_options
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.scripts_and_commands import approve_as_cto, attach_connection

PLAYBOOK = """
version: 1
slug: down
name: Down
approvals: {all_of: [cto]}
steps:
  - {name: Migrate down, use: database.run, with: {command: down}}
  - {name: Announce, use: chat.post, with: {text: Done}}
"""


def write_script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def rollback(scenario, tmp_path, monkeypatch):
    """An approved run of the command `down`, whose backup command is `dump`."""
    write_script(tmp_path / "down", "echo ran >> runs")
    write_script(tmp_path / "dump", "true")
    allowlist = tmp_path / "commands.toml"
    allowlist.write_text(
        f'[shop]\nkey_sha256 = "{hashlib.sha256(b"the-key-of-the-shop").hexdigest()}"\ndirectory = "{tmp_path}"\n'
        f'[shop.commands.dump]\nargv = ["{tmp_path}/dump"]\n'
        f'[shop.commands.down]\ncopy_first = "dump"\nargv = ["{tmp_path}/down"]\n'
    )
    allowlist.chmod(0o600)
    monkeypatch.setenv("COMMANDS_FILE", str(allowlist))
    connection = ConnectionFactory(
        organisation=scenario.organisation,
        provider="command",
        settings={"place": "shop"},
        credentials={"key": "the-key-of-the-shop"},
    )
    attach_connection(scenario, "database", connection)
    PersonFactory(organisation=scenario.organisation, roles=["cto"], name="Theo")
    return approve_as_cto(scenario, scenario.propose(PLAYBOOK))


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [("dump", "true", "exit 1"), ("commands.toml", '/down"', '/down", "--all"'), ("down", "/bin/sh", "/missing")],
    ids=["failed backup", "changed definition", "cannot start"],
)
def test_command_that_did_not_start_fails_and_one_operator_can_retry(scenario, rollback, tmp_path, name, old, new):
    original = (tmp_path / name).read_text()
    (tmp_path / name).write_text(original.replace(old, new))

    rollback = scenario.run(rollback)

    step = rollback.steps.get(position=1)
    assert (rollback.state, step.state) == ("needs_operator", "failed")
    assert list_options(rollback, step, scenario.rae)[0].is_immediate
    (tmp_path / name).write_text(original)
    requests.retry(rollback, 1, by=scenario.rae, reason="It is repaired")
    assert (scenario.run(rollback).state, (tmp_path / "runs").read_text()) == ("succeeded", "ran\n")


def test_failed_command_needs_a_second_approver(scenario, rollback, tmp_path):
    write_script(tmp_path / "down", "exit 1")

    rollback = scenario.run(rollback)

    assert requests.retry_may_duplicate(rollback, rollback.steps.get(position=1))


def test_skipping_a_later_step_leaves_the_refused_one_waiting(scenario, rollback, tmp_path):
    write_script(tmp_path / "dump", "exit 1")
    rollback = scenario.run(rollback)

    request = requests.request_skip(rollback, 2, by=scenario.rae, reason="It was announced")
    approver = PersonFactory(organisation=scenario.organisation, roles=["cto"])
    cast_vote(request, Ballot("approve", request.content_hash), by=approver)

    assert (scenario.run(rollback).state, rollback.steps.get(position=2).state) == ("needs_operator", "skipped")
