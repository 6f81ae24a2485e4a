"""Dry run of a first rollback, which needs no incident and changes nothing."""

from __future__ import annotations

from django.utils import timezone

from apps.accounts.models import Person
from apps.getting_started.stages import OnboardingProgress
from apps.incidents.models import Incident
from apps.playbooks.models import Revision
from apps.rollbacks.advice.dry_run import DryRun, simulate


def plan_first_rollback(person: Person) -> DryRun | None:
    """Return the plan that would be proposed for production now, using an unsaved incident.

    Returns None if no rollback is possible yet. Reads from providers, so call it outside a transaction.
    """
    if (candidate := OnboardingProgress(person).first_with_playbook) is None:
        return None
    (environment, playbook), now = candidate, timezone.now()
    incident = Incident(
        organisation=person.organisation,
        service=environment.service,
        environment=environment,
        number=0,
        title="Dry run",
        severity="P1",
        started_at=now,
        declared_at=now,
        declared_by=person,
    )
    return simulate(Revision.objects.get(playbook=playbook.pk, number=playbook.number), incident, by=person)
