"""A team whose environments are hosted through a real runner process, for tests of readiness."""

from __future__ import annotations

from dataclasses import dataclass

from django.test import Client

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.playbooks import lifecycle as playbooks
from apps.providers.models import Connection, Runner
from apps.providers.runners import lifecycle as runners
from apps.readiness.evaluation import evaluate
from apps.readiness.results import CheckResult
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client

PLAYBOOK = """
version: 1
slug: only-hosting
name: Only hosting
approvals: {all_of: [technical-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


@dataclass
class RunnerTeam:
    """Each service is named after its runner target. `variables` enrol the runner's process."""

    organisation: Organisation
    runner: Runner
    variables: dict[str, str]
    requester: Client
    approver: Client

    @classmethod
    def create(cls, portal_url: str, *services: str) -> RunnerTeam:
        organisation = OrganisationFactory()
        for slug in services:
            EnvironmentFactory(service=ServiceFactory(organisation=organisation, slug=slug), public_url="")
        runner, token = runners.create_runner(organisation, by=SYSTEM, name="web-1", environments=["production"])
        playbooks.publish(playbooks.create_draft(organisation, by=SYSTEM, content=PLAYBOOK), by=SYSTEM, comment="New")
        requester, approver, _ = (
            make_api_client(PersonFactory(organisation=organisation, roles=roles))
            for roles in (["admin", "incident-commander"], ["technical-lead"], ["technical-lead"])
        )
        variables = {"PORTAL_URL": portal_url, "RUNNER_ENROLMENT_TOKEN": token}
        return cls(organisation, runner, variables, requester, approver)

    def connect(self, provider: str, service: str = "shop") -> Connection:
        connection = ConnectionFactory(
            organisation=self.organisation, provider=provider, settings={"target": service}, runner=self.runner.pk
        )
        environment = Environment.objects.get(service__slug=service)
        environment.connections.create(organisation=self.organisation, role="hosting", connection=connection)
        return connection

    def post(self, path: str, body: dict, client: Client | None = None):
        return (client or self.requester).post(f"/api/v1{path}", body, content_type="application/json")

    def register(self, version: str, **fields: object) -> None:
        release = {"reference": version, "version": version, "migrations": [], "playbook": "only-hosting", **fields}
        response = self.post("/deployments", {"service": "shop", "environment": "production", **release})
        assert response.status_code == 201, response.text

    def propose(self, **fields: object):
        incident = {"service": "shop", "environment": "production", "title": "Checkout fails", "severity": "P1"}
        incident_id = self.post("/incidents", incident).json()["id"]
        return self.post(f"/incidents/{incident_id}/rollbacks", {"playbook": "only-hosting", **fields})

    def list_problems(self, service: str = "shop", *, is_requested: bool = True) -> list[CheckResult]:
        results = evaluate(Environment.objects.get(service__slug=service), is_requested=is_requested)
        assert "runner" in [result.name for result in results]
        return [result for result in results if result.state != "ready"]

    def list_check_errors(self, connection: Connection) -> list[str]:
        findings = self.post(f"/connections/{connection.pk}/checks", {}).json()["findings"]
        return [finding["code"] for finding in findings if finding["level"] == "error"]
