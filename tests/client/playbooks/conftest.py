"""Fixtures for the `playbook` subcommands: Git checkouts, and a CLI that talks to the real API in process."""

from __future__ import annotations

import json
import os
import subprocess
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.playbooks.editor import drafts
from apps.playbooks.models import Playbook, Revision
from rollback_portal.client import command_line
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.client.support.command_line import InProcessOpener
from tests.db_snapshots import shared_rows
from tests.playbooks.conftest import ivo, mallory, mavericks, rae

__all__ = ["ivo", "mallory", "mavericks", "rae"]
REMOTE_URL = "https://deploy:s3cret@github.com/acme/operations.git"
WEB = """\
# Roll back the café's web tier.
version: 1
slug: web
name: Web rollback
summary: Restores the last release.
approvals: {any_of: [incident-commander], due_minutes: 5}
steps:
  - name: Roll back  # the only change
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: Check the public URL
    check: {path: /, status: 200, within_seconds: 180}
"""
RENAMED = WEB.replace("Web rollback", "Web tier rollback")
SLOWER = WEB.replace("within_seconds: 180", "within_seconds: 240")
API = WEB.replace("slug: web", "slug: api").replace("Web rollback", "API rollback")


@dataclass(frozen=True)
class Result:
    """The exit code and output of a command."""

    code: int
    stdout: str
    stderr: str

    @property
    def files(self) -> list[dict[str, Any]]:
        return json.loads(self.stdout)["files"]


RunPlaybook = Callable[..., Result]


def git(*arguments: str, directory: Path | str = ".") -> str:
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    command = ["git", *identity, "-C", str(directory), *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def write(text: str | bytes, name: str = "web.yaml") -> Path:
    path = Path("playbooks", name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(text.encode() if isinstance(text, str) else text)
    return path


def commit(text: str | None = None, name: str = "web.yaml") -> str:
    """Commit everything, after writing `text` if it is given. Return the commit."""
    if text is not None:
        write(text, name)
    git("add", "-A")
    git("commit", "-qm", "Change playbooks", "--allow-empty")
    return git("rev-parse", "HEAD")


def edit_in_browser(content: str, by: Person) -> Revision:
    """Save the playbook `web` as the editor does."""
    playbook = Playbook.objects.get(slug="web")
    drafts.save(playbook, by=by, base=drafts.get_content(playbook), content=content)
    return playbook.revisions.latest("number")


def list_contents() -> list[str]:
    return list(Revision.objects.filter(playbook__slug="web").order_by("number").values_list("content", flat=True))


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Work in an empty folder, isolated from any CI job or Git configuration that runs the tests."""
    for name in list(os.environ):
        if name.startswith(("GITHUB_", "CI_", "GIT_")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path))
    path = tmp_path / "work"
    path.mkdir()
    monkeypatch.chdir(path)
    return path


@pytest.fixture
def repository(folder: Path) -> Path:
    """Make the working folder a Git repository whose remote URL has credentials."""
    git("init", "-q", "-b", "main")
    git("remote", "add", "origin", REMOTE_URL)
    return folder


@pytest.fixture
@shared_rows()
def bot(mavericks: Any, ivo: Person) -> Person:
    """Return the user whose token the pipeline has. With a second commander, the examples have no warnings."""
    PersonFactory(organisation=mavericks, roles=["incident-commander"])
    return PersonFactory(organisation=mavericks, name="Pipeline", roles=["reliability-partner"])


@pytest.fixture
def playbook(bot: Person, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> RunPlaybook:
    """Run `rollback-portal playbook …`, by default with the pipeline's token."""
    monkeypatch.setattr(urllib.request, "build_opener", lambda *_: InProcessOpener())
    monkeypatch.setenv("PORTAL_URL", "https://portal.example")
    default_token = TokenFactory(person=bot, scopes=["admin"])

    def run(*arguments: str, token: Any = default_token) -> Result:
        monkeypatch.setenv("PORTAL_TOKEN", token.secret)
        return Result(command_line.main(["playbook", *arguments]), *capsys.readouterr())

    return run
