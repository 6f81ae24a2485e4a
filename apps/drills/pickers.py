"""Finds where a playbook can be practised."""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet

from apps.accounts.permission_codes import DECLARE
from apps.deployments.environment_kinds import elsewhere
from apps.deployments.models import Environment
from apps.deployments.pickers import Environments, environments
from apps.playbooks.library import definition_of
from apps.playbooks.models import Playbook


def roles_of(playbook: Playbook) -> frozenset[str]:
    """Return the connection roles that a playbook uses."""
    return definition_of(playbook.published).roles_used if playbook.published else frozenset()


def outside_production(person: Any) -> QuerySet[Environment]:
    """Return where somebody may declare an incident without touching production, by service."""
    return environments(person, DECLARE).rows.filter(elsewhere())


def practice_places(person: Any, of: str) -> Environments:
    """Return where everything is connected that the playbook `of` uses."""
    playbook = Playbook.objects.filter(organisation_id=person.organisation_id, slug=of).select_related("published")
    if (found := playbook.first()) is None:
        return Environments(Environment.objects.none())
    places = outside_production(person)
    for role in sorted(roles_of(found)):
        places = places.filter(connections__role=role)
    return Environments(places)
