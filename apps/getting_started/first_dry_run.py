"""Dry run of a first rollback, which needs no incident and changes nothing."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.getting_started.stages import OnboardingProgress
from apps.playbooks.models import Revision
from apps.rollbacks.advice import DryRun, simulate_in


def plan_first_rollback(person: Person) -> DryRun | None:
    """Return the plan that would be proposed for production now.

    Returns None if no rollback is possible yet. Reads from providers, so call it outside a transaction.
    """
    candidate = OnboardingProgress(person).first_with_playbook
    if candidate is None:
        return None
    environment, playbook = candidate
    revision = Revision.objects.get(playbook=playbook.pk, number=playbook.number)
    return simulate_in(revision, environment, by=person)
