"""A team that operates a Compose project through the portal's API."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass

import pytest
from django.test import Client

from apps.deployments.models import Environment
from apps.playbooks import lifecycle as playbooks
from apps.providers.runners.channel import DatabaseChannel
from apps.releases.tracking import host_polling
from apps.rollbacks.engine import loop
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.compose.replacement import Replacement
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.runners.in_process import InProcessRunner
from tests.runners.records import create_enrolled_runner
from tests.support.clients import make_api_client

PRODUCTION = {"service": "shop", "environment": "production"}
PLAYBOOK = """
version: 1
slug: only-hosting
name: Only hosting
approvals: {all_of: [technical-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def get_commit(version: str) -> str:
    return hashlib.sha1(version.encode()).hexdigest()


def poll() -> Environment:
    """Run a worker's next poll and return the reloaded environment."""
    Environment.objects.update(next_poll_at=None)
    host_polling.poll_due()
    return Environment.objects.get()


@dataclass
class Team:
    """Operates the portal through its API."""

    requester: Client
    approver: Client

    def post(self, path: str, body: dict, client: Client | None = None) -> dict:
        response = (client or self.requester).post(f"/api/v1{path}", body, content_type="application/json")
        assert response.status_code < 300, response.text
        return response.json()

    def passes_gate(self, version: str) -> bool:
        query = {**PRODUCTION, "version": version, "commit": get_commit(version)}
        return self.requester.get("/api/v1/gate", query).json()["pass"]

    def register(self, version: str) -> dict:
        body = {**PRODUCTION, "reference": version, "version": version, "commit": get_commit(version), "migrations": []}
        return self.post("/deployments", body)

    def run_rollback(self, version: str) -> dict:
        incident = self.post("/incidents", {**PRODUCTION, "title": "Checkout fails", "severity": "P1"})
        proposal = {"playbook": "only-hosting", "target": version, "reason": "It served well"}
        run = self.post(f"/incidents/{incident['id']}/rollbacks", proposal)
        vote = {"decision": "approve", "plan_hash": run["plan_hash"], "confirm": "shop", "accepts": run["risks"]}
        self.post(f"/rollbacks/{run['id']}/approvals", vote, self.approver)
        loop.advance(run["id"])
        return self.requester.get(f"/api/v1/rollbacks/{run['id']}").json()

    def roll_back(self, version: str) -> dict:
        run = self.run_rollback(version)
        assert run["state"] == "succeeded", run["steps"]
        return run

    def approve_redeployment(self, version: str) -> None:
        body = {"version": version, "root_cause": "A missing index", "evidence": "A new test"}
        request = self.post("/services/shop/environments/production/redeployments", body)
        self.post(f"/approvals/{request['approval']}/votes", {"decision": "approve"}, self.approver)


@pytest.fixture
def team(project, transactional_db, fast_engine, tmp_path, monkeypatch) -> Team:
    """A team whose production is the project. The portal also polls in the middle of each rollback job."""
    runner = InProcessRunner(tmp_path)
    runner.configure(f"[compose.shop]\n{project.format_settings()}")
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: runner.run(job, attempt))
    verify_containers = Replacement._verify

    def poll_and_verify(rollback, failure):
        assert poll().live_transition, "the runner reports that it is switching"
        return verify_containers(rollback, failure)

    monkeypatch.setattr(Replacement, "_verify", poll_and_verify)
    organisation = OrganisationFactory(slug="acme")
    runner_id = create_enrolled_runner(organisation).pk
    connection = ConnectionFactory(
        organisation=organisation, provider="compose", settings={"target": "shop"}, runner=runner_id
    )
    service = ServiceFactory(organisation=organisation, slug="shop")
    EnvironmentFactory(service=service, connections={"hosting": connection})
    draft = playbooks.create_draft(organisation, by=SYSTEM, content=PLAYBOOK)
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    requester, approver = (
        PersonFactory(organisation=organisation, roles=[role]) for role in ("incident-commander", "technical-lead")
    )
    return Team(make_api_client(requester), make_api_client(approver))
