"""The portal as the team uses it: the API, the pages and the inbox."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.test import Client

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.votes import list_statements
from apps.dashboard.environment_rows import EnvironmentRow
from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.playbooks import lifecycle as playbooks
from apps.providers.models import Runner
from apps.providers.runners.lifecycle import create_runner
from apps.rollbacks.models import Rollback
from apps.status_pages.status_page import public_page
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.providers.factories import ConnectionFactory
from tests.story_model.clock import START
from tests.story_model.model import Model
from tests.story_model.server import INVENTORY, PUBLIC_URL
from tests.support.clients import make_api_client, sign_in

PRODUCTION = {"service": "shop", "environment": "production"}
ENVIRONMENT_PATH = "/services/shop/environments/production"
TRIGGERED_PLAYBOOK = """
version: 1
slug: triggered-rollback
name: Triggered rollback
approvals: {any_of: [incident-commander, technical-lead]}
triggers:
  - {text: High error rate, signal: error_rate_percent, above: 5, for_minutes: 1}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def to_story_time(timestamp: datetime) -> int:
    return int((timestamp - START).total_seconds())


def is_proposed_by_portal(run: Rollback) -> bool:
    return hasattr(run, "automatic_proposal")


def is_started_by_portal(run: Rollback) -> bool:
    return run.approval_request.pre_approval_id is not None


@dataclass(frozen=True)
class Overview:
    production: EnvironmentRow
    requests: list[ApprovalRequest]  # those that the approver is asked to decide


class Portal:
    """The owner makes every change. In a team of two, a colleague approves."""

    def __init__(self, model: Model) -> None:
        organisation = OrganisationFactory(
            slug="shop", has_legacy_approval_defaults=False, requires_redeployment_approval=False
        )
        roles = ["admin", "incident-commander"]
        self.owner = self.approver = PersonFactory(organisation=organisation, name="Owner", roles=roles)
        if model.team_size == 1:
            enable_break_glass(organisation, by=self.owner)
        else:
            self.approver = PersonFactory(organisation=organisation, name="Colleague", roles=roles)
        self.owner_client, self.approver_client = make_api_client(self.owner), make_api_client(self.approver)
        self.browser = sign_in(self.approver, force=True)

        runner, _ = create_runner(organisation, by=SYSTEM, name="web-1", environments=["production"])
        # It stays online for the whole story without polling.
        Runner.objects.update(
            inventory=INVENTORY, version=VERSION, enrolled_at=START, last_seen_at=START + timedelta(days=1)
        )
        hosting = ConnectionFactory(
            organisation=organisation, provider="script", settings={"target": "shop"}, runner=runner.pk
        )
        self.post("/services", slug="shop", name="Shop")
        self.post(
            "/services/shop/environments",
            name="production",
            public_url=PUBLIC_URL,
            connections={"hosting": str(hosting.pk)},
            verification_minutes=1,
        )
        self.set_paths(model.paths)
        names = {Environment.objects.get().pk: "Shop"}
        self.status_page = public_page.configure(organisation, by=self.owner, open=True, intro="", names=names)
        draft = playbooks.create_draft(organisation, by=SYSTEM, content=TRIGGERED_PLAYBOOK)
        playbooks.publish(draft, by=SYSTEM, comment="First revision")

    def get(self, path: str, **query: Any) -> Any:
        return _parse(self.owner_client.get(f"/api/v1{path}", query))

    def post(self, path: str, client: Client | None = None, **body: Any) -> Any:
        return _parse((client or self.owner_client).post(f"/api/v1{path}", body, content_type="application/json"))

    def set_paths(self, paths: list[str]) -> None:
        body = {"monitoring": {"paths": paths}}
        _parse(self.owner_client.patch(f"/api/v1{ENVIRONMENT_PATH}", body, content_type="application/json"))

    def pre_approve(self, playbook: str, every_minutes: int) -> None:
        terms = {"days": 7, "every_minutes": every_minutes}
        monitor = self.post("/monitors", playbook=playbook, pre_approval=terms, **PRODUCTION)
        pre_approval = monitor["pre_approval"]
        self.grant(pre_approval["renewal_request"] or pre_approval["approval_request"])

    def grant(self, approval_request_id: str) -> None:
        """Have the colleague approve a request. A lone user's requests need no vote."""
        if self.approver != self.owner:
            self.post(f"/approvals/{approval_request_id}/votes", self.approver_client, decision="approve")

    def approve(self, run: Rollback) -> None:
        self.post(
            f"/rollbacks/{run.pk}/approvals",
            self.approver_client,
            decision="approve",
            plan_hash=run.plan_hash,
            accepts=list_statements(run.approval_request),
            confirm=run.approval_request.confirmation_text,
        )

    def report_smoke_test(self, version: str, exit_codes: list[int]) -> None:
        path = f"/deployments/{Deployment.objects.get(version=version).pk}"
        test = self.post(f"{path}/smoke-tests")
        self.post(f"{path}/smoke-test-results", smoke_test=test["id"], exit_codes=exit_codes, duration_seconds=1)

    def find_open_incident(self) -> Incident | None:
        return Incident.objects.active().order_by("number").last()

    def list_runs(self) -> list[Rollback]:
        runs = Rollback.objects.select_related("previous", "target", "approval_request", "automatic_proposal")
        return list(runs.order_by("number"))

    def list_emails(self) -> list[Notification]:
        emails = Notification.objects.filter(person__isnull=False, state="delivered")
        return list(emails.select_related("person", "approval_request").order_by("created_at"))

    def open_overview(self) -> Overview:
        response = self.browser.get("/")
        assert response.status_code == 200
        (production,) = response.context["overview"].environment_rows
        return Overview(production, [item.approval_request for item in response.context["pending_items"]])


class RefusalError(AssertionError):
    """The API refused something that the model allows."""


def _parse(response: Any) -> Any:
    if response.status_code >= 300:
        raise RefusalError(f"{response.request['PATH_INFO']}: {response.text}")
    return response.json()
