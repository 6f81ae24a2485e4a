"""Inserts historical incidents and rollbacks directly, without running their workflows.

Database triggers require an audit event for each change and that rollbacks start unapproved. They are disabled until
the test's transaction is rolled back.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from itertools import count
from typing import Any

from django.db import connection

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks import lifecycle
from apps.playbooks.models import Revision
from apps.rollbacks.models import Plan, Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import create_live_deployment

PLAYBOOK = """
version: 1
slug: {slug}
name: Back again
targets: {{notice_minutes: 10, decide_minutes: 3}}
steps: [{{name: Put it back, human: By hand.}}]
"""
PLAN = b'{"losses":[],"previous":null,"steps":[],"target":null}'
HASH = sha256(PLAN).hexdigest()
AUDIT_TRIGGERS = {"incidents_incident": "incident_is_recorded", "rollbacks_rollback": "rollback_is_recorded"}


@dataclass
class HistoryBuilder:
    """Builds an environment's history with `incident()` and `rollback()`."""

    environment: Environment
    numbers: Any = field(default_factory=lambda: count(1))

    def __post_init__(self) -> None:
        """Disable the triggers and create the rows that every rollback references."""
        with connection.cursor() as cursor:
            cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
            for table, trigger in (*AUDIT_TRIGGERS.items(), ("rollbacks_rollback", "rollback_transition_is_valid")):
                cursor.execute(f'ALTER TABLE "{table}" DISABLE TRIGGER "{trigger}"')
        self.organisation = self.environment.organisation
        self.requester: Person = PersonFactory(organisation=self.organisation)
        self.target = create_live_deployment(self.environment, "v1", 60 * 24 * 900)
        self.plan = Plan.objects.create(organisation=self.organisation, canonical=PLAN)
        self.approval_request = self.create_approval()
        self.revisions: dict[str, Revision] = {}

    def create_approval(self, *losses: str) -> ApprovalRequest:
        """Create a granted approval request that lists these data loss warnings."""
        return ApprovalRequest.objects.create(
            organisation=self.organisation,
            kind="past",
            title="Past",
            url="/",
            subject_kind="past",
            subject_id="1",
            requester=self.requester,
            content_hash=HASH,
            state="granted",
            losses=list(losses),
            requested_at=datetime(2026, 1, 1, tzinfo=UTC),
            expires_at=datetime(2026, 1, 1, 1, tzinfo=UTC),
        )

    def incident(
        self, timestamp: datetime, noticed: float = 2, lasted: float | None = 12, **overrides: Any
    ) -> Incident:
        """Create an incident declared at `timestamp`, `noticed` minutes after it started.

        It is resolved `lasted` minutes after it started, or stays open if `lasted` is None.
        """
        started_at = timestamp - timedelta(minutes=noticed)
        resolved = started_at + timedelta(minutes=lasted) if lasted is not None else None
        new_incident = Incident.objects.create(
            organisation=self.organisation,
            number=next(self.numbers),
            title="Past",
            severity=overrides.get("severity", "P1"),
            service_id=self.environment.service_id,
            environment=self.environment,
            started_at=started_at,
            state="resolved" if resolved else "investigating",
            resolved_at=resolved,
        )
        Incident.objects.filter(pk=new_incident.pk).update(declared_at=timestamp)
        new_incident.declared_at = timestamp
        return new_incident

    def rollback(
        self,
        incident: Incident,
        decided: float = 1,
        took: float | None = 4,
        state: str = "succeeded",
        playbook: str = "back-again",
        approval_request: ApprovalRequest | None = None,
        operation: str = "roll_back",
    ) -> Rollback:
        """Create a rollback that is approved `decided` minutes after the declaration and runs for `took` minutes."""
        approved_at = incident.declared_at + timedelta(minutes=decided)
        return Rollback.objects.create(
            organisation=self.organisation,
            number=next(self.numbers),
            incident=incident,
            state=state,
            service_id=self.environment.service_id,
            environment=self.environment,
            revision=self.revision(playbook),
            target=self.target,
            requester=self.requester,
            plan=self.plan,
            plan_hash=HASH,
            effects=[{"operation": operation, "value": "v1", "positions": [1], "items": [], "outcome": "done"}],
            approval_request=approval_request or self.approval_request,
            proposed_at=incident.declared_at,
            approved_at=approved_at,
            first_call_at=approved_at,
            finished_at=approved_at + timedelta(minutes=took) if took else None,
        )

    def revision(self, slug: str) -> Revision:
        """Return the published revision of a playbook, creating it on first use."""
        if slug not in self.revisions:
            draft = lifecycle.create_draft(self.organisation, by=SYSTEM, content=PLAYBOOK.format(slug=slug))
            lifecycle.publish(draft, by=SYSTEM, comment="For the test")
            self.revisions[slug] = Revision.objects.get(pk=draft.pk)
        return self.revisions[slug]

    def for_environment(self, environment: Environment) -> HistoryBuilder:
        """Return a copy of this builder for another environment of the organisation."""
        clone = object.__new__(HistoryBuilder)
        clone.__dict__ = {**self.__dict__, "environment": environment}
        return clone
