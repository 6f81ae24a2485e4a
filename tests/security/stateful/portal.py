"""The portal as its users reach it: through the REST API, SCIM and MCP, while a worker runs on demand."""

from __future__ import annotations

import json
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import urlsplit

from django.test import Client

from apps.accounts.models import Membership, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.votes import list_statements
from apps.core.exceptions import ApplicationError
from apps.core.periodic_tasks import list_periodic_tasks
from apps.detection.response.loop import respond_to_due_environments
from apps.people.scim import tokens as scim_tokens
from apps.rollbacks.engine.due_query import DueQuery
from tests.accounts.factories import PASSWORD, TokenFactory
from tests.accounts.support.invite_links import get_emailed_path
from tests.assistants.support.client import PROTOCOL_HEADERS
from tests.security.stateful.hosts import Hosts
from tests.security.stateful.objects import MissingObjectError, Objects
from tests.security.stateful.operations import JSON
from tests.support.engine import advance_due

ADMIN_EMAIL, DUPLICATE_EMAIL = "robin@shop.example", "duty@shop.example"
ACTOR_EMAILS = (ADMIN_EMAIL, DUPLICATE_EMAIL, "robin+ops@shop.example", "night@shop.example")
ADMIN = f"<people: {ADMIN_EMAIL}>"
# The periodic tasks that can start, continue or withdraw a run.
TASK_PACKAGES = ("apps.approvals.", "apps.detection.", "apps.drills.unattended.", "apps.rollbacks.")
TASKS = [
    task for task in list_periodic_tasks() if task.due_conditions and task.function.__module__.startswith(TASK_PACKAGES)
]
DUE_TASKS = DueQuery([task.due_conditions for task in TASKS])
MAX_WORKER_ROUNDS = 10


class ServerError(Exception):
    """The portal answered with a 500."""


@dataclass(frozen=True)
class Response:
    status: int
    body: Any

    @property
    def is_success(self) -> bool:
        is_tool_error = isinstance(self.body, dict) and "jsonrpc" in self.body and self.body["result"]["isError"]
        return self.status < HTTPStatus.BAD_REQUEST and not is_tool_error


class Portal:
    """Accounts are identified by their labels. The actor is the one person behind the administrator's account."""

    def __init__(self, hosts: Hosts) -> None:
        self.hosts = hosts
        self.objects = Objects()
        self.objects.refresh()
        self.actor_accounts = [ADMIN]
        self.secrets: dict[tuple[str, bool], str] = {}  # by account, and whether the token is for SCIM
        self.client = Client(raise_request_exception=False)

    def send(self, account: str, method: str, path: str, body: Any = None, media_type: str = JSON) -> Response:
        """Send a request in which objects may be given by label. Raises MissingObjectError or ServerError."""
        is_scim = path.startswith("/scim/")
        text = json.dumps(body) if media_type == JSON and body is not None else body or ""
        response = self.client.generic(
            method,
            self.objects.insert_ids(path),
            self.objects.insert_ids(text),
            media_type,
            headers={**PROTOCOL_HEADERS, "Authorization": f"Bearer {self._get_secret(account, is_scim)}"},
        )
        if response.status_code == HTTPStatus.INTERNAL_SERVER_ERROR:
            raise ServerError(f"{method} {path}") from (response.exc_info[1] if response.exc_info else None)
        if response.status_code == HTTPStatus.UNAUTHORIZED:  # the token was revoked, so create another next time
            self.secrets.pop((account, is_scim), None)
        is_json = "json" in response.get("Content-Type", "") and response.content
        return Response(response.status_code, json.loads(response.content) if is_json else None)

    def post(self, account: str, path: str, **body: Any) -> Response:
        return self.send(account, "POST", f"/api/v1{path}", body)

    def approve(self, account: str, approval_request: ApprovalRequest) -> Response:
        return self.post(
            account,
            f"/approvals/{approval_request.pk}/votes",
            decision="approve",
            plan_hash=approval_request.decision_hash,
            accepts=list_statements(approval_request),
            confirm=approval_request.confirmation_text,
        )

    def list_active_accounts(self) -> list[str]:
        """Return the accounts that can sign in and have a role."""
        people = Person.objects.filter(active=True, membership=Membership.ACCEPTED).exclude(roles=None).order_by("pk")
        return [self.objects.labels[pk] for pk in people.values_list("pk", flat=True)]

    def list_actor_accounts(self) -> list[str]:
        return [account for account in self.list_active_accounts() if account in self.actor_accounts]

    def sign_in(self, account: str) -> Client:
        browser = Client()
        browser.post("/accounts/login/", {"login": self.objects.find_row(account).email, "password": PASSWORD})
        return browser

    def claim_accounts(self) -> None:
        """Give the actor every account with one of their addresses, by accepting its invitation if necessary."""
        for person in Person.objects.filter(user__email__in=ACTOR_EMAILS, active=True).order_by("pk"):
            account = self.objects.labels[person.pk]
            if account in self.actor_accounts:
                continue
            if person.is_invited:
                self.accept_invitation(account, get_emailed_path(person))
            else:
                self.actor_accounts.append(account)

    def accept_invitation(self, account: str, url: str) -> None:
        Client().post(urlsplit(url).path, {"password": PASSWORD})
        self.actor_accounts.append(account)

    def run_worker(self) -> None:
        """Run the due tasks and the engine until no run advances."""
        for _ in range(MAX_WORKER_ROUNDS):
            for task, is_due in zip(TASKS, DUE_TASKS.execute(), strict=True):
                if is_due:
                    task.function()
            respond_to_due_environments()  # a trigger that was just met has woken it
            if not advance_due():
                return

    def _get_secret(self, account: str, is_scim: bool) -> str:
        """Return a token that the account's owner could create in the browser."""
        if (account, is_scim) not in self.secrets:
            person = self.objects.find_row(account)
            if not person.active:
                raise MissingObjectError(account)
            try:
                token = scim_tokens.create_token(by=person) if is_scim else TokenFactory(person=person)
            except ApplicationError as error:
                raise MissingObjectError(f"a token for {account}") from error
            self.secrets[account, is_scim] = token.secret
        return self.secrets[account, is_scim]
