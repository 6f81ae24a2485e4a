"""Shows a first rollback without an incident and without touching anything."""

from __future__ import annotations

from django.utils import timezone

from apps.accounts.models import Person
from apps.getting_started.stages import Progress
from apps.incidents.models import Incident
from apps.playbooks.models import Revision
from apps.rollbacks.advice.dry_run import Trial, try_out


def rehearse(person: Person) -> Trial | None:
    """Return the plan that would be proposed now for production, for an incident that is never stored.

    Call it outside transactions: providers are read. None while no rollback is possible.
    """
    if (found := Progress(person).first_with_playbook) is None:
        return None
    (environment, playbook), now = found, timezone.now()
    incident = Incident(
        organisation=person.organisation, service=environment.service, environment=environment, number=0,
        title="A dry run", severity="P1", started_at=now, declared_at=now, declared_by=person,
    )  # fmt: skip
    return try_out(Revision.objects.get(playbook=playbook.pk, number=playbook.number), incident, by=person)
