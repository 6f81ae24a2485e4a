"""Builds rollbacks for benchmarks: a team, a playbook of no-op steps, and one environment per run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from apps.accounts.models import Organisation, Person
from apps.approvals.requests.ballot import Ballot
from apps.incidents import lifecycle as incidents
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Revision
from apps.providers.models import Connection
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

PLAYBOOK = """
version: 1
slug: {slug}
name: Nothing {slug}
approvals: {{all_of: [founder], due_minutes: 30}}
steps:
{steps}
"""


@dataclass
class Team:
    """`rae` proposes and `ava` (founder) approves; the steps use `connection`."""

    organisation: Organisation
    rae: Person
    ava: Person
    connection: Connection

    @classmethod
    def make(cls) -> Team:
        """Create a team whose hosting connection uses the no-op provider."""
        organisation = OrganisationFactory()
        rae = PersonFactory(organisation=organisation, name="Rae", roles=["incident-commander"])
        ava = PersonFactory(organisation=organisation, name="Ava", roles=["founder"])
        return cls(organisation, rae, ava, ConnectionFactory(organisation=organisation, provider="noop"))

    def playbook(self, steps: int, action: str = "nothing") -> Revision:
        """Publish a playbook with `steps` no-op steps."""
        line = "  - {{name: Step {n}, use: hosting.{action}, with: {{what: thing {n}}}}}"
        lines = "\n".join(line.format(n=n, action=action) for n in range(1, steps + 1))
        return self.publish(f"{action}-{steps}", lines)

    def publish(self, slug: str, steps: str) -> Revision:
        """Publish a playbook whose steps are given as YAML lines."""
        text = PLAYBOOK.format(slug=slug, steps=steps)
        draft = playbooks.create_draft(self.organisation, by=SYSTEM, content=text)
        playbooks.publish(draft, by=SYSTEM, comment="For a benchmark")
        return Revision.objects.get(pk=draft.pk)

    def propose(self, revision: Revision, references: Sequence[str] = (), **environment_fields: Any) -> Rollback:
        """Propose a rollback in a new environment with a bad release. `environment_fields` goes to the environment.

        `references` names the good and the bad release, for a provider that lists its own.
        """
        good_fields, bad_fields = [{"reference": reference} for reference in references] or ({}, {})
        environment_fields.setdefault("connections", {"hosting": self.connection})
        environment = EnvironmentFactory(service=ServiceFactory(organisation=self.organisation), **environment_fields)
        good_release = DeploymentFactory(environment=environment, hours_ago=96, good=True, **good_fields)
        DeploymentFactory(environment=environment, **bad_fields)
        environment.refresh_from_db()
        incident = incidents.declare(
            self.organisation,
            by=self.rae,
            title="It is slow",
            severity="P2",
            service=environment.service,
            environment=environment,
        )
        proposal_input, draft = proposals.prepare(
            incident, by=self.rae, revision=revision, target=good_release, inputs={}
        )
        return proposals.propose(proposal_input, draft)

    def approve(self, rollback: Rollback) -> None:
        """Give the one required approval."""
        approval_request = rollback.approval_request
        lifecycle.vote_on_run(
            rollback,
            Ballot(
                "approve",
                rollback.plan_hash,
                accepts=approval_request.losses,
                confirm=approval_request.confirmation_text,
            ),
            by=self.ava,
        )
