"""Pickers for a drill's leader, and for the environments in which a playbook can be practised."""

from __future__ import annotations

from django.db.models import Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE, SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.deployments.models import Environment, non_production_filter
from apps.deployments.pickers import EnvironmentPicker, build_environment_picker
from apps.people.eligibility import Eligibility, Obstacle, PermissionRequirement
from apps.people.users import DutyPicker
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook
from apps.web.pickers import picker_factory

DRILL_LEADER = Eligibility("lead a drill", (PermissionRequirement({DECLARE}, Obstacle.NO_DRILL),))


def get_required_roles(playbook: Playbook) -> frozenset[str]:
    return get_definition(playbook.published).required_roles if playbook.published else frozenset()


def get_non_production_environments(person: Person) -> QuerySet[Environment]:
    """Return the non-production environments in which a person may declare an incident, ordered by service."""
    return build_environment_picker(person, DECLARE).rows.filter(non_production_filter())


@picker_factory("practice-places", permission_check=lambda person: may_in_any_scope(person, DECLARE))
def get_drill_environments(person: Person, qualifier: str) -> EnvironmentPicker:
    """Return the environments that have every connection used by the playbook with the slug `qualifier`."""
    matches = Playbook.objects.filter(organisation_id=person.organisation_id, slug=qualifier)
    playbook = matches.select_related("published").first()
    if playbook is None:
        return EnvironmentPicker(Environment.objects.none())
    candidates = get_non_production_environments(person)
    for role in sorted(get_required_roles(playbook)):
        candidates = candidates.filter(connections__role=role)
    return EnvironmentPicker(candidates)


@picker_factory("drill-leaders", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def get_drill_leaders(person: Person, qualifier: str) -> DutyPicker:
    """Return the people who may declare an incident outside production, which starting a drill requires."""
    environments = Environment.objects.filter(non_production_filter())
    grants = Q(environment__in=environments) | Q(service__in=environments.values("service"))
    return DutyPicker(DRILL_LEADER, person, grants)
