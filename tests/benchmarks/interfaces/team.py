"""A running portal, an organisation in it, and its users' browser, API client and CLI."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from string import ascii_lowercase
from typing import Any
from urllib.parse import urljoin

import httpx
from django.conf import settings

from apps.accounts.models import Person
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Revision
from apps.timeline.audit_log import SYSTEM
from rollback_portal.simulators import Simulators
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.benchmarks.coordinated import Company
from tests.benchmarks.stack import BenchmarkStack
from tests.editor_pages import read_post_forms
from tests.support.clients import sign_in

TIMEOUT_SECONDS = 60
PYTHON = os.path.realpath(sys.executable)  # outside the virtual environment
# All teams share the simulators, where each environment needs its own project.
PROJECT_NAMES: Iterator[str] = ("region" + "".join(letters) for letters in product(ascii_lowercase, repeat=2))


@dataclass(frozen=True)
class Portal:
    stack: BenchmarkStack
    simulators: Simulators
    port: int

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def cli_path(self) -> Path:
        return self.stack.data_dir.root / "rollback-portal.pyz"

    def connect(self, path: str = "", **options: Any) -> httpx.Client:
        """Return an HTTP client that follows redirects, and raises an exception for an error response."""
        return httpx.Client(
            base_url=self.url + path,
            follow_redirects=True,
            event_hooks={"response": [_raise_if_error]},
            timeout=TIMEOUT_SECONDS,
            trust_env=False,
            verify=False,  # plain HTTP, so do not load the CA certificates for each client
            **options,
        )

    def manage(self, *arguments: object) -> str:
        """Run a server command."""
        return run_program(sys.executable, "manage.py", *arguments, env=self.stack.env)


class User:
    """One person's interfaces to the portal. Each raises an exception if the portal reports an error."""

    def __init__(self, portal: Portal, person: Person) -> None:
        self.portal, self.person = portal, person
        self.token = TokenFactory(person=person)
        self.api = portal.connect("/api/v1", headers=self.token.header)
        cookies = {name: cookie.value for name, cookie in sign_in(person, SERVER_NAME="localhost").cookies.items()}
        self.browser = portal.connect(cookies=cookies, headers={"X-CSRFToken": cookies[settings.CSRF_COOKIE_NAME]})

    def submit_form(self, url: str, field: str, **values: str) -> httpx.Response:
        """Open a page, and submit its first form that has `field`."""
        page = self.browser.get(url)
        form = next(form for form in read_post_forms(page.text) if f'name="{field}"' in form.html)
        return self.browser.post(urljoin(str(page.url), form.action), data=form.data | values)

    def run_cli(self, *arguments: object) -> str:
        env = {"PORTAL_URL": self.portal.url, "PORTAL_TOKEN": self.token.secret}
        return run_program(PYTHON, self.portal.cli_path, *arguments, env=env)


class Team(Company):
    """An organisation with a commander, who proposes, a technical lead, who approves, and an administrator."""

    def __init__(self, portal: Portal) -> None:
        super().__init__(portal.simulators)
        self.portal, self.names = portal, PROJECT_NAMES
        self.commander, self.lead = User(portal, self.requester), User(portal, self.approver)
        self.admin = User(portal, PersonFactory(organisation=self.organisation, roles=["admin"]))
        self.directory = portal.stack.data_dir.root / self.organisation.slug
        self.directory.mkdir()

    def publish(self, playbook: str) -> Revision:
        draft = playbooks.create_draft(self.organisation, by=SYSTEM, content=playbook)
        playbooks.publish(draft, by=SYSTEM, comment="For a benchmark")
        return Revision.objects.get(pk=draft.pk)


def run_program(*arguments: object, env: dict[str, str] | None = None) -> str:
    """Return the program's standard output. Raises AssertionError unless it exits with 0."""
    command = [str(argument) for argument in arguments]
    result = subprocess.run(
        command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def _raise_if_error(response: httpx.Response) -> None:
    assert not response.is_error, f"{response.url} returned {response.status_code}: {response.read()[:1000]!r}"
