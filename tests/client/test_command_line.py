"""The command line for a portal elsewhere, spoken with the API itself; only the wire between them is left out."""

from __future__ import annotations

import io
import json
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from email.message import Message
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlsplit

import pytest
from django.test import Client

from apps.accounts.models import Person
from apps.deployments import lifecycle
from apps.deployments.models import Deployment
from apps.rollbacks.models import Rollback
from rollback_portal.client import command_line, terminal, watching
from rollback_portal.instance.data_dir import ROOT
from tests.accounts.factories import TokenFactory
from tests.rollbacks.conftest import ONLY_HOSTING, stage

__all__ = ["stage"]
Say = Callable[..., tuple[int, str, str]]


class Wire:
    """Hands requests to the product as urllib would send them."""

    def open(self, request: urllib.request.Request, timeout: float) -> io.BytesIO:
        parts = urlsplit(request.full_url)
        answer = Client().generic(
            request.get_method(),
            f"{parts.path}?{parts.query}",
            request.data or b"",
            content_type="application/json",
            headers=dict(request.header_items()),
        )
        if answer.status_code >= 400:
            body = io.BytesIO(answer.content)
            raise HTTPError(request.full_url, answer.status_code, answer.reason_phrase, Message(), body)
        return io.BytesIO(answer.content)


@pytest.fixture
def say(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Say:
    """Run a command line as a person; returns its exit code, stdout and stderr."""
    monkeypatch.setattr(urllib.request, "build_opener", lambda *_: Wire())
    monkeypatch.setenv("PORTAL_URL", "https://portal.example")

    def run(person: Person, *arguments: str, scopes: tuple[str, ...] = ("write", "approve")) -> tuple[int, str, str]:
        monkeypatch.setenv("PORTAL_TOKEN", TokenFactory(person=person, scopes=scopes).secret)
        code = command_line.main(arguments)
        return code, *capsys.readouterr()

    return run


def test_from_an_incident_to_a_rollback_that_two_have_approved(stage: Any, say: Say) -> None:
    Deployment.objects.filter(pk=stage.bad.pk).update(losses=["Share links made since then stop opening."])
    stage.publish(ONLY_HOSTING)
    assert "INC-1  P1  investigating  portal production" in say(stage.rae, "incidents")[1]
    code, told, _ = say(stage.rae, "propose", "--playbook", "only-hosting")
    assert (code, told.splitlines()[0][:53]) == (0, "RB-1  Roll back portal production to v2.30.4: 0 of 2 ")
    rollback = Rollback.objects.get()

    code, _, why = say(stage.ava, "approve")
    assert code == command_line.MISUSED
    assert "   1  Put the previous version back" in why
    assert "--accept 'Share links made since then stop opening.'" in why
    losses = [word for loss in rollback.question.losses for word in ("--accept", loss)]
    accepted = (*losses, "--confirm", rollback.question.confirm)
    code, told, _ = say(stage.ava, "approve", *accepted)
    assert (code, "1 of 2 approved, missing client-success-lead" in told) == (0, True)
    code, told, _ = say(stage.cleo, "approve", "RB-1", *accepted, "--json")
    assert (code, json.loads(told)["state"]) == (0, "queued")


def test_what_the_portal_refuses_is_said_in_its_words(stage: Any, say: Say) -> None:
    rollback = stage.propose(ONLY_HOSTING)
    code, _, why = say(stage.rae, "approve", "RB-1", "--reject", "--note", "No")
    assert (code, "own request" in why) == (command_line.REFUSED, True)
    code, told, why = say(stage.ava, "approve", "RB-1", "--reject", "--json", scopes=("read",))
    assert (code, json.loads(told)["code"]) == (command_line.REFUSED, "scope_missing")
    assert "Make a token on https://portal.example/profile/" in why
    code, _, why = say(stage.ava, "approve", "--plan", "0" * 64)
    assert (code, f"it is {rollback.plan_hash} now" in why) == (command_line.MISUSED, True)


def test_the_exit_code_says_how_a_rollback_ended(stage: Any, say: Say) -> None:
    stage.propose(ONLY_HOSTING)
    assert "Your vote counts: rejected." in say(stage.ava, "approve", "--reject")[1]
    code, told, _ = say(stage.rae, "watch", "rb-1")
    assert (code, "RB-1  Roll back portal production to v2.30.4: rejected" in told) == (command_line.NO, True)


def test_a_job_learns_whether_to_go_on_and_registers_its_deployment_once(stage: Any, say: Say) -> None:
    assert say(stage.rae, "gate", "v2.32.0")[:2] == (command_line.DONE, "v2.32.0 of portal may go to production.\n")
    register = ("register", "v2.32.0", "--reference", "dpl_9", "--environment", "production")
    assert [say(stage.rae, *register)[:2] for _ in range(2)] == [(0, "v2.32.0 is registered as dpl_9.\n")] * 2
    lifecycle.freeze(stage.organisation, by=stage.rae, stops="deployments", scope="organisation", reason="Wait")
    code, told, _ = say(stage.rae, "gate", "v2.32.0")
    assert (code, told.splitlines()[0]) == (command_line.NO, "v2.32.0 of portal may not go to production.")


def test_an_incident_needs_no_more_than_what_is_broken_and_how_bad(stage: Any, say: Say) -> None:
    assert say(stage.rae, "declare", "Uploads fail")[0] == command_line.MISUSED
    code, told, _ = say(stage.rae, "declare", "Uploads fail", "--severity", "p2")
    assert (code, told.splitlines()[0]) == (0, "INC-2  P2  Uploads fail")
    code, _, why = say(stage.rae, "propose", "--playbook", "only-hosting")
    assert (code, "INC-1  P1  Share links fail" in why) == (command_line.MISUSED, True)


def test_no_title_steers_the_terminal() -> None:
    assert terminal.plain("Uploads\x1b[2J fail\r") == "Uploads [2J fail "


def test_how_it_stands_is_written_anew_below_what_happens(monkeypatch: pytest.MonkeyPatch) -> None:
    shown = io.StringIO()
    monkeypatch.setattr(shown, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stdout", shown)
    screen = watching.Screen(as_json=False)
    screen.show([], ["RB-1 running", "  1  Flags off"])
    screen.show([{"occurred_at": "2020-08-18T14:02:17Z", "text": "Step 1 is done"}], ["RB-1 succeeded"])
    first, second = shown.getvalue().split("\x1b[3A\x1b[J")
    assert first == "\nRB-1 running\n  1  Flags off\n"
    assert second.endswith("Step 1 is done\n\nRB-1 succeeded\n")


def test_it_needs_no_package_and_says_what_is_missing() -> None:
    command = [sys.executable, "-S", "-m", "rollback_portal.client", "incidents"]
    done = subprocess.run(command, cwd=ROOT, env={}, capture_output=True, text=True)
    assert (done.returncode, "Set PORTAL_URL and PORTAL_TOKEN." in done.stderr) == (command_line.MISUSED, True)
