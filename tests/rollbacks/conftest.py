"""Shared rollback scenario: one organisation, a bad release live on the simulators, and users by role."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any
from unittest.mock import patch

import pytest
from django.db import connection

from apps.accounts.models import Organisation, Person
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.deployments.models import Deployment, Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Revision
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import loop, worker
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import HANDLERS
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.fleet import Fleet, build_fleet
from tests.rollbacks.time_travel import fast_forward, sleep_until_due

PLAYBOOK = """
version: 1
slug: portal-release-rollback
name: Portal release rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Clear cached share links, use: cache.delete_prefix, with: {prefix: "share:"}}
  - {name: The portal answers, check: {path: /api/health, status: 200, within_seconds: 60}}
  - name: Tell the team
    use: chat.post
    with: {text: "Rollback of {release.version} due to {incident.title}."}
    on_failure: continue
"""
ONLY_HOSTING = """
version: 1
slug: only-hosting
name: Only hosting
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


@dataclass
class Scenario:
    """Test scenario: `rae` proposes, `ava` (founder) and `cleo` (client success) approve, `mallory` may not."""

    outside: Any  # the provider simulators
    organisation: Organisation
    rae: Person
    ava: Person
    cleo: Person
    mallory: Person
    environment: Environment
    good: Deployment  # v2.30.4, the default rollback target
    bad: Deployment  # v2.31.0, the live release
    incident: Incident
    waits: bool = False  # sleep for real, for tests that inspect transactions

    def publish(self, text: str = PLAYBOOK) -> Revision:
        """Publish a playbook and return its revision."""
        draft = playbooks.create_draft(self.organisation, by=SYSTEM, content=text)
        playbooks.publish(draft, by=SYSTEM, comment="For the test")
        return Revision.objects.get(pk=draft.pk)

    def propose(self, text: str = PLAYBOOK, target: Deployment | None = None, **inputs: Any) -> Rollback:
        """Propose a rollback as rae."""
        revision = self.publish(text)
        proposal_input, draft = proposals.prepare(
            self.incident,
            by=self.rae,
            revision=revision,
            target=target or self.good,
            inputs=inputs,
            reason="Chosen by the test",
        )
        return proposals.propose(proposal_input, draft)

    def start(self, rollback: Rollback) -> Rollback:
        """Start a rollback that needs only rae's own approval."""
        approval_request = rollback.approval_request
        lifecycle.vote_on_run(
            rollback,
            Ballot(
                "approve",
                rollback.plan_hash,
                accepts=approval_request.losses,
                confirm=approval_request.confirmation_text,
            ),
            by=self.rae,
        )
        rollback.refresh_from_db()
        return rollback

    def approve(self, rollback: Rollback) -> Rollback:
        """Approve the rollback as both ava and cleo."""
        rollback.refresh_from_db()
        for person in (self.ava, self.cleo):
            lifecycle.vote_on_run(
                rollback,
                Ballot(
                    "approve",
                    rollback.plan_hash,
                    accepts=list_statements(rollback.approval_request),
                    confirm=rollback.approval_request.confirmation_text,
                ),
                by=person,
            )
        rollback.refresh_from_db()
        return rollback

    def run(self, rollback: Rollback, until: Callable[[Rollback], bool] | None = None, seconds: float = 60) -> Rollback:
        """Advance the run like a polling worker until it stops or, if given, `until` returns True."""
        assert not connection.in_atomic_block, "The engine needs committed rows. Add the transactional_db fixture."
        deadline = time.monotonic() + seconds
        stop_states = {"succeeded", "failed", "cancelled", "needs_operator", "paused", "rejected", "expired"}
        while time.monotonic() < deadline:
            if rollback.pk in worker.list_due_run_ids():
                loop.advance(rollback.pk)
            rollback.refresh_from_db()
            if until(rollback) if until else rollback.state in stop_states:
                return rollback
            # Time skipped by fast-forwarding counts against the timeout.
            deadline -= sleep_until_due(rollback) if self.waits else fast_forward(rollback, self.outside)
        raise AssertionError(
            f"still {rollback.state} after {seconds} s: {[(step.state, step.message) for step in rollback.steps.all()]}"
        )

    def run_first_step(self, rollback: Rollback) -> Rollback:
        return self.run_and_interrupt(rollback, rollback.steps.filter(position=1, state="succeeded").exists)

    def run_and_interrupt(self, rollback: Rollback, when: Callable[[], bool]) -> Rollback:
        """Stop as soon as `when` holds, like a worker that shuts down. Use it to arm a fault in the middle of a run.

        `run` tests `until` only when the engine waits, and on a slow machine a short check ends without a wait.
        """
        with patch.object(loop.shutting_down, "is_set", when):
            return self.run(rollback, until=lambda _: when())


@pytest.fixture(autouse=True)
def _defer_approval_announcements(monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave announcements to `consume_events()`, because most of these tests propose a run and read no message."""
    name = "announce approval requests"
    monkeypatch.setitem(HANDLERS, name, replace(HANDLERS[name], is_eager=False))


@pytest.fixture
def scenario(transactional_db: None, provider_simulators: Any, fast_engine: None) -> Scenario:
    """A service with a bad release live and an open incident."""
    return build_scenario(provider_simulators)


def build_scenario(simulators: Any) -> Scenario:
    simulators.update_settings("vercel", propagation_seconds=0.5, edge_delay_seconds=0.2)
    return Scenario(simulators, *_create_scenario_objects(simulators))


@pytest.fixture
def fleet(transactional_db: None, provider_simulators: Any, fast_engine: None) -> Fleet:
    """Two services in three environments, each with a bad release live, and an open incident."""
    return build_fleet(provider_simulators)


@shared_rows(max_age_seconds=300)
def _create_scenario_objects(outside: Any) -> tuple[Any, ...]:
    """Create the values of all `Scenario` fields except the simulators, in field order."""
    organisation = OrganisationFactory(slug="motion-mavericks")
    if connection.in_atomic_block:  # otherwise a handler creates them after the commit
        create_missing_rules(organisation)
    rae = PersonFactory(organisation=organisation, name="Rae", roles=["incident-commander"])
    ava = PersonFactory(organisation=organisation, name="Ava", roles=["founder"])
    cleo = PersonFactory(organisation=organisation, name="Cleo", roles=["client-success-lead"])
    mallory = PersonFactory(organisation=organisation, name="Mallory", roles=["stakeholder"])
    service = ServiceFactory(organisation=organisation, slug="portal")
    account = outside.account("vercel")
    connections = {
        role: ConnectionFactory(organisation=organisation, simulators=outside, provider=provider)
        for role, provider in {
            "hosting": "vercel",
            "flags": "launchdarkly",
            "cache": "upstash",
            "chat": "slack",
            "paging": "pagerduty",
        }.items()
    }
    environment = EnvironmentFactory(
        service=service,
        public_url=f"{outside.get_url('site')}/motion-mavericks",
        version_endpoint={"path": "/api/health", "header": "x-deployment-id"},
        connections=connections,
    )
    good_release, bad_release = (
        next(deployment for deployment in account["objects"]["deployments"] if deployment["version"] == version)
        for version in ("v2.30.4", "v2.31.0")
    )
    good = DeploymentFactory(
        environment=environment, reference=good_release["id"], version="v2.30.4", hours_ago=96, good=True
    )
    bad = DeploymentFactory(
        environment=environment,
        reference=bad_release["id"],
        version="v2.31.0",
        flags=["new-share-links", "share-signing-v2"],
    )
    environment.refresh_from_db()
    incident = incidents.declare(
        organisation, by=rae, title="Share links fail", severity="P1", service=service, environment=environment
    )
    return (organisation, rae, ava, cleo, mallory, environment, good, bad, incident)


@pytest.fixture
def second_operator(scenario: Scenario) -> Person:
    """A second user who may make decisions about steps."""
    return PersonFactory(organisation=scenario.organisation, name="Second", roles=["technical-lead"])


@pytest.fixture
def stuck_rollback(scenario: Scenario) -> Rollback:
    """A run whose only step needs an operator because production changed after planning."""
    rollback = _approve_hosting_rollback(**vars(scenario))
    deploy_externally(scenario, "v2.29.1")  # restoring shared rows does not change the simulators
    return _run_until_stuck(rollback, **vars(scenario))


@shared_rows()
def _approve_hosting_rollback(**scenario_fields: Any) -> Rollback:
    scenario = Scenario(**scenario_fields)
    return scenario.approve(scenario.propose(ONLY_HOSTING))


@shared_rows()
def _run_until_stuck(rollback: Rollback, **scenario_fields: Any) -> Rollback:
    rollback = Scenario(**scenario_fields).run(rollback)
    assert rollback.state == "needs_operator"
    return rollback


def deploy_externally(scenario: Scenario, version: str) -> None:
    """Switch production to `version` directly at the provider, bypassing the portal."""
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=get_deployment_id(scenario, version))
    scenario.outside.advance(30)


def get_deployment_id(scenario: Scenario, version: str) -> str:
    """Return Vercel's deployment ID for a version."""
    deployments = scenario.outside.describe()["vercel"]["objects"]["deployments"]
    return str(next(deployment["id"] for deployment in deployments if deployment["version"] == version))
