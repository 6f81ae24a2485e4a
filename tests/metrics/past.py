"""A past to count: incidents and rollbacks as they would stand there after months, written without living through them.

The database demands that every change is recorded, and that a rollback is born unapproved. Here nothing happens, so
these triggers are off until the test's own transaction is rolled back.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from itertools import count
from typing import Any

from django.db import connection

from apps.accounts.models import Person
from apps.approvals.models import Question
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks import lifecycle
from apps.playbooks.models import Revision
from apps.rollbacks.models import Plan, Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import released

PLAYBOOK = """
version: 1
slug: {slug}
name: Back again
targets: {{notice_minutes: 10, decide_minutes: 3}}
steps: [{{name: Put it back, human: By hand.}}]
"""
PLAN = b"{}"
HASH = sha256(PLAN).hexdigest()
OFF = {"incidents_incident": "incident_is_recorded", "rollbacks_rollback": "rollback_is_recorded"}


@dataclass
class Past:
    """What happened in an environment: `incident()` and `rollback()` write it down."""

    environment: Environment
    numbers: Any = field(default_factory=lambda: count(1))

    def __post_init__(self) -> None:
        """Switch the triggers off, and make what every rollback points at."""
        with connection.cursor() as cursor:
            cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")
            for table, trigger in (*OFF.items(), ("rollbacks_rollback", "rollback_moves")):
                cursor.execute(f'ALTER TABLE "{table}" DISABLE TRIGGER "{trigger}"')
        self.organisation = self.environment.organisation
        self.asker: Person = PersonFactory(organisation=self.organisation)
        self.target = released(self.environment, "v1", 60 * 24 * 900)
        self.plan = Plan.objects.create(organisation=self.organisation, canonical=PLAN)
        self.question = self.agreed_to()
        self.revisions: dict[str, Revision] = {}

    def agreed_to(self, *losses: str) -> Question:
        """Write a question that people agreed to, with what it said would be lost."""
        return Question.objects.create(
            organisation=self.organisation, kind="past", title="Past", url="/", subject_kind="past", subject_id="1",
            requester=self.asker, content_hash=HASH, state="granted", losses=list(losses),
            asked_at=datetime(2026, 1, 1, tzinfo=UTC), expires_at=datetime(2026, 1, 1, 1, tzinfo=UTC),
        )  # fmt: skip

    def incident(self, at: datetime, noticed: float = 2, lasted: float | None = 12, **more: Any) -> Incident:
        """Write an incident that was declared at an instant, `noticed` minutes after it began."""
        began = at - timedelta(minutes=noticed)
        resolved = began + timedelta(minutes=lasted) if lasted is not None else None
        made = Incident.objects.create(
            organisation=self.organisation, number=next(self.numbers), title="Past",
            severity=more.get("severity", "P1"), service_id=self.environment.service_id, environment=self.environment,
            started_at=began, state="resolved" if resolved else "investigating", resolved_at=resolved,
        )  # fmt: skip
        Incident.objects.filter(pk=made.pk).update(declared_at=at)
        made.declared_at = at
        return made

    def rollback(
        self, incident: Incident, decided: float = 1, took: float | None = 4, state: str = "succeeded",
        playbook: str = "back-again", question: Question | None = None,
    ) -> Rollback:  # fmt: skip
        """Write a rollback that was agreed to `decided` minutes after the incident was declared."""
        agreed = incident.declared_at + timedelta(minutes=decided)
        return Rollback.objects.create(
            organisation=self.organisation, number=next(self.numbers), incident=incident, state=state,
            service_id=self.environment.service_id, environment=self.environment, revision=self.revision(playbook),
            target=self.target, requester=self.asker, plan=self.plan, plan_hash=HASH,
            question=question or self.question, proposed_at=incident.declared_at, approved_at=agreed,
            first_call_at=agreed, finished_at=agreed + timedelta(minutes=took) if took else None,
        )  # fmt: skip

    def revision(self, slug: str) -> Revision:
        """Return the published revision of a playbook, made at its first use."""
        if slug not in self.revisions:
            draft = lifecycle.draft(self.organisation, by=SYSTEM, content=PLAYBOOK.format(slug=slug))
            lifecycle.publish(draft, by=SYSTEM, comment="For the test")
            self.revisions[slug] = Revision.objects.get(pk=draft.pk)
        return self.revisions[slug]

    def elsewhere(self, environment: Environment) -> Past:
        """Return the same past of another environment of the organisation."""
        other = object.__new__(Past)
        other.__dict__ = {**self.__dict__, "environment": environment}
        return other
