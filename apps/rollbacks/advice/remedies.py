"""The ways to recover other than rolling back the release, which an incident offers where a playbook applies."""

from __future__ import annotations

from typing import NamedTuple

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.playbooks.definition import Definition, EffectKind, Operation, Step, predict_kinds, predict_step_operations
from apps.playbooks.library import preference_key
from apps.rollbacks.advice.service_starts import list_stopped_services
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.available_playbooks import list_service_starts, list_with_missing_roles


class RemedyType(NamedTuple):
    """A playbook offers the remedy if it has one of these operations, and no effect of a more serious kind."""

    kind: EffectKind
    operations: frozenset[Operation]
    label: str
    icon: str


class Remedy(NamedTuple):
    """A link to the proposal form with a playbook selected."""

    operation: Operation
    label: str
    icon: str
    url: str


REMEDY_TYPES = (
    RemedyType(
        EffectKind.FLAGS, frozenset({Operation.TURN_OFF_FLAGS, Operation.CHANGE_FLAGS}), "Turn off a feature", "flag"
    ),
    RemedyType(EffectKind.DATA, frozenset({Operation.RESTORE_DATA}), "Restore data", "database"),
    RemedyType(EffectKind.BUILD, frozenset({Operation.REVERT_PULL_REQUEST}), "Revert a change", "undo-2"),
    RemedyType(EffectKind.BUILD, frozenset({Operation.SHIP_BUILD}), "Ship a hotfix", "rocket"),
)
START = RemedyType(EffectKind.OTHER, frozenset({Operation.START_SERVICE}), "Start a service", "play")
RESTART = RemedyType(EffectKind.OTHER, frozenset({Operation.RESTART_SERVICE}), "Restart a service", "refresh-cw")


def list_remedies(environment: Environment, person: Person | None, incident: Incident | None = None) -> list[Remedy]:
    """Return those that the person may propose in the environment. After the incident is resolved, only a hotfix."""
    if environment.archived_at or (person and not may_propose(person, environment)):
        return []
    kind = "forward" if incident and incident.resolved_at else ""
    definitions = [
        definition
        for _, definition, missing_roles in list_with_missing_roles(environment, kind)
        if not missing_roles and definition.applies_to.includes_service(environment.service.known_slugs)
    ]
    definitions.sort(key=preference_key)
    query = {"incident": str(incident.pk)} if incident else {}
    query["environment"] = str(environment.pk)
    remedies = (_find_remedy(remedy_type, definitions, query) for remedy_type in REMEDY_TYPES)
    starts, restart = ([], None) if kind else _find_service_remedies(environment, person, query)
    return [remedy for remedy in (*starts, *remedies, restart) if remedy]


def _find_service_remedies(
    environment: Environment, person: Person | None, query: dict[str, str]
) -> tuple[list[Remedy], Remedy | None]:
    """Return a start for each stopped service, and the restart. The services' names are internal information."""
    definitions = [option.definition for option in list_service_starts(environment)]
    names = list_stopped_services(environment)
    if names and person and not may(person, SEE_INTERNAL, environment):
        names = []
    prefillable = [
        definition for definition in definitions if any(spec.name == "service" for spec in definition.inputs)
    ]
    starts = (
        _find_remedy(START._replace(label=f"Start {name}"), prefillable, query | {"input-service": name})
        for name in names
    )
    return [start for start in starts if start], _find_remedy(RESTART, definitions, query)


def _find_remedy(remedy_type: RemedyType, definitions: list[Definition], query: dict[str, str]) -> Remedy | None:
    for definition in definitions:
        if predict_kinds(definition)[:1] != [remedy_type.kind]:
            continue
        for step, operation in zip(definition.steps, predict_step_operations(definition), strict=True):
            if operation and operation in remedy_type.operations:
                url = _build_url(query, definition, step)
                return Remedy(operation, remedy_type.label, remedy_type.icon, url)
    return None


def _build_url(subject_query: dict[str, str], definition: Definition, step: Step) -> str:
    """Preselect the inputs that the step requires, such as a playbook's choice of method."""
    query = subject_query | {"kind": str(definition.kind), "playbook": definition.slug}
    for condition in step.only_if:
        namespace, _, name = condition.qualified_fact.partition(".")
        if namespace == "inputs" and condition.values and not condition.negated:
            query[f"input-{name}"] = condition.values[0]
    return reverse("rollbacks:new", query=query)
