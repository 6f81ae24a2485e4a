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
from apps.rollbacks.diagnosis import StateReport
from apps.rollbacks.models import Rollback
from apps.status_pages.status_page import public_page
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import VERSION
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass
from tests.providers.factories import ConnectionFactory
from tests.story_model import views
from tests.story_model.clock import START
from tests.story_model.markup import Element, parse_html
from tests.story_model.model import Model
from tests.story_model.server import INVENTORY, PUBLIC_URL
from tests.story_model.views import Json, View, Views
from tests.support.clients import make_api_client, sign_in

PRODUCTION = {"service": "shop", "environment": "production"}
ENVIRONMENT_PATH = "/services/shop/environments/production"
INTERNAL_NOTE = "Only responders may read this."
TRIGGERED_PLAYBOOK = """
version: 1
slug: triggered-rollback
name: Triggered rollback
approvals: {any_of: [incident-commander, technical-lead]}
triggers:
  - {text: High error rate, signal: error_rate_percent, above: 5, for_minutes: 1}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
messages:
  - {name: Plan, audience: internal, text: "We will restore {target.version}."}
"""


def to_story_time(timestamp: datetime) -> int:
    return int((timestamp - START).total_seconds())


def parse_story_time(timestamp: str) -> int:
    return to_story_time(datetime.fromisoformat(timestamp))


def get_production() -> Environment:
    return Environment.objects.get(name="production")


def is_proposed_by_portal(run: Rollback) -> bool:
    return hasattr(run, "automatic_proposal")


def is_started_by_portal(run: Rollback) -> bool:
    return run.approval_request.pre_approval_id is not None


@dataclass(frozen=True)
class Overview:
    production: EnvironmentRow
    requests: list[ApprovalRequest]  # those that the approver is asked to decide
    page: str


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
        self.stakeholder_browser = sign_in(
            PersonFactory(organisation=organisation, name="Stakeholder", roles=["stakeholder"]), force=True
        )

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
        self.environment_id = get_production().pk
        names = {self.environment_id: "Shop"}
        self.status_page = public_page.configure(organisation, by=self.owner, open=True, intro="", names=names)
        draft = playbooks.create_draft(organisation, by=SYSTEM, content=TRIGGERED_PLAYBOOK)
        playbooks.publish(draft, by=SYSTEM, comment="First revision")

    def get(self, path: str, **query: Any) -> Any:
        return _parse(self.owner_client.get(f"/api/v1{path}", query))

    def post(self, path: str, client: Client | None = None, **body: Any) -> Any:
        return _parse((client or self.owner_client).post(f"/api/v1{path}", body, content_type="application/json"))

    def patch(self, path: str, **body: Any) -> Any:
        return _parse(self.owner_client.patch(f"/api/v1{path}", body, content_type="application/json"))

    def put(self, path: str, **body: Any) -> Any:
        return _parse(self.owner_client.put(f"/api/v1{path}", body, content_type="application/json"))

    def set_paths(self, paths: list[str]) -> None:
        self.patch(ENVIRONMENT_PATH, monitoring={"paths": paths})

    def pre_approve(self, playbook: str, every_minutes: int) -> None:
        terms = {"days": 7, "every_minutes": every_minutes, "accepts_unknown_migrations": True}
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
        rows = response.context["overview"].environment_rows
        (production,) = (row for row in rows if row.environment.pk == self.environment_id)
        requests = [item.approval_request for item in response.context["pending_items"]]
        return Overview(production, requests, response.text)

    def open_proposal_form(self, incident_id: object) -> View:
        return views.read_proposal_form(_parse_page(self.browser.get(f"/rollbacks/new/?incident={incident_id}")))

    def read_views(self, overview_page: str, report: StateReport, *, checked_since: int) -> Views:
        """Read every view of production, its latest incident and its latest run.

        Readiness results from before `checked_since` are ignored.
        """
        readiness = self.get(f"{ENVIRONMENT_PATH}/readiness")
        is_current = not readiness["recheck_pending"] and parse_story_time(readiness["checked_at"]) > checked_since
        incidents, runs = self._get_all("/incidents", Incident), self._get_all("/rollbacks", Rollback)
        environment_id = str(self.environment_id)
        service_page = _parse_page(self.browser.get("/services/shop/?environment=production"))
        internal = {
            "overview": views.read_overview(parse_html(overview_page), environment_id),
            "service page": views.read_state_panel(service_page),
            "matrix": views.read_matrix(service_page, environment_id),
            "readiness API": views.read_readiness(readiness, is_current=is_current),
            "command": views.read_command_output(readiness),
        }
        for run in runs[-1:]:
            internal["run API"] = views.read_run(run)
            if run["timings"]["approved_at"]:  # until then, its page shows only the plan
                internal["run page"] = views.read_run_page(_parse_page(self.browser.get(run["html_url"])), run)
        external = {}
        for incident in incidents[-1:]:
            page = _parse_page(self.browser.get(incident["html_url"]))
            read_page = views.read_resolved_incident_page if incident["resolved_at"] else views.read_incident_page
            internal["incident page"] = read_page(page)
            internal["incident API"] = views.read_incident(incident)
            if not incident["resolved_at"]:
                internal |= self._read_options(incident, runs)
                external = self._read_status_pages(incident)
        is_cleared = is_current and all(check["state"] in ("ready", "unknown") for check in readiness["checks"])
        return Views(internal, external, readiness["decision"], incidents, runs, report, is_cleared)

    def _get_all(self, path: str, model: type[Incident | Rollback]) -> list[Json]:
        return [self.get(f"{path}/{pk}") for pk in model.objects.order_by("number").values_list("pk", flat=True)]

    def _read_options(self, incident: Json, runs: list[Json]) -> dict[str, View]:
        options = {
            "proposal form": self.open_proposal_form(incident["id"]),
            "advice API": views.read_advice(self.get(f"/incidents/{incident['id']}/advice")),
        }
        if not any(run["incident"] == incident["id"] for run in runs):  # otherwise a template describes the run
            composer = self.browser.post(f"/incidents/{incident['id']}/composer/", {"template": "Plan"})
            options["message template"] = views.read_message_template(_parse_page(composer))
        return options

    def _read_status_pages(self, incident: Json) -> dict[str, str]:
        responses = {
            "stakeholder home": self.stakeholder_browser.get("/"),
            "stakeholder page": self.stakeholder_browser.get(incident["status_url"]),
        }
        if incident["externally_visible"]:
            responses["public page"] = Client().get("/status/shop/")
        return {name: _parse_page(response).text for name, response in responses.items()}


class RefusalError(AssertionError):
    """The API refused something that the model allows."""


def _parse_page(response: Any) -> Element:
    assert response.status_code == 200, f"{response.request['PATH_INFO']} returned {response.status_code}."
    return parse_html(response.text)


def _parse(response: Any) -> Any:
    if response.status_code >= 300:
        raise RefusalError(f"{response.request['PATH_INFO']}: {response.text}")
    return response.json() if response.content else None
