"""Compares a list of steps with a reviewed one: which gates it lacks, and whether it makes other changes. No I/O.

A gate is any step with approvals. The run waits there, so it guards that step and every later one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from apps.approvals.rules import SEVERITIES
from apps.deployments.models import NOTIFICATION_ROLES
from apps.playbooks.definition.approval_rule import is_weaker
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.conditions import Condition
from apps.playbooks.definition.placeholders import iter_nested_names
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep, Step
from apps.playbooks.definition.rendering import substitute_known

GENERIC_HTTP_PROVIDER = "http"  # can change anything, whatever its role


class Change(NamedTuple):
    """An action with its parameters, or a manual step with its instructions and an empty `use`."""

    use: str
    content: object


class MissingGate(NamedTuple):
    """The index of a gate in the reviewed steps, and of the first step that it would guard in the others."""

    reviewed_index: int
    guarded_index: int


def get_change(step: Step) -> Change | None:
    """Return what the step changes, or None for a check, a notification or an approval step."""
    if isinstance(step, HumanStep):
        return Change("", step.instructions)
    if not isinstance(step, ActionStep):
        return None
    offers = get_installed_catalogue().get_actions(step.use)
    if step.role in NOTIFICATION_ROLES and all(offer.provider != GENERIC_HTTP_PROVIDER for offer in offers):
        return None
    return Change(step.use, step.parameters)


def resolve_step(step: Step, values: Mapping[str, object]) -> Step:
    """Return a selected step without its conditions, and with the known values in its change."""
    change = get_change(step)
    if change is None:
        return replace(step, only_if=())
    content = substitute_known(change.content, values)
    if isinstance(step, HumanStep):
        return replace(step, only_if=(), instructions=content)
    assert isinstance(step, ActionStep)
    return replace(step, only_if=(), parameters=content)


def get_references(definition: Definition) -> frozenset[str]:
    """Return the placeholders and facts that decide the playbook's changes, its gates, and the checks before them."""
    references: set[str] = set()
    precedes_change = False
    for step in reversed(definition.steps):
        if change := get_change(step):
            precedes_change = True
            references.update(iter_nested_names(change.content))
        if change or step.approvals or (precedes_change and isinstance(step, CheckStep)):
            references.update(condition.qualified_fact for condition in step.only_if)
    if "incident.affected" in references:  # it defaults to the service's name
        references.add("service.name")
    return frozenset(references)


def adds_changes(steps: Sequence[Step], reviewed: Sequence[Step]) -> bool:
    """Return whether the steps make a change that the reviewed ones do not, in any order."""
    return bool(_find_added_changes(steps, reviewed))


def skips_safeguards(steps: Sequence[Step], reviewed: Sequence[Step]) -> bool:
    """Return whether a change lacks a reviewed step that came before it, such as a check or a backup."""
    changes = list(filter(None, map(get_change, steps)))
    last_index = max((index for index, step in enumerate(reviewed) if get_change(step) in changes), default=0)
    earlier = reviewed[:last_index]
    return adds_changes(earlier, steps) or any(isinstance(step, CheckStep) and step not in steps for step in earlier)


def list_missing_gates(steps: Sequence[Step], reviewed: Sequence[Step]) -> list[MissingGate]:
    """Return the reviewed gates that have no equally strict gate of their own ahead of the changes that they guard."""
    unmatched = [index for index, step in enumerate(steps) if step.approvals]
    missing = []
    for reviewed_index, gate in enumerate(reviewed):
        if not gate.approvals:
            continue
        guarded_index = _find_first_guarded(steps, reviewed, reviewed_index)
        if matches := [index for index in unmatched if index <= guarded_index and _is_as_strict(steps[index], gate)]:
            unmatched.remove(matches[0])
        else:
            missing.append(MissingGate(reviewed_index, guarded_index))
    return missing


def _find_first_guarded(steps: Sequence[Step], reviewed: Sequence[Step], gate_index: int) -> int:
    """Return the index of the first change that the reviewed gate guards, or the number of steps."""
    guarded = [get_change(step) for step in reviewed[gate_index:]]
    # An edited step cannot be recognised. If a guarded change is gone, any new one may be its replacement.
    is_edited = adds_changes(reviewed[gate_index:], steps)
    candidates = _find_added_changes(steps, reviewed[:gate_index])
    return next((index for index in candidates if is_edited or get_change(steps[index]) in guarded), len(steps))


def _find_added_changes(steps: Sequence[Step], others: Sequence[Step]) -> list[int]:
    """Return the indexes of the changes that `others` lack, counting repetitions."""
    unmatched = [get_change(step) for step in others]
    indexes = []
    for index, change in enumerate(map(get_change, steps)):
        if change in unmatched:
            unmatched.remove(change)
        elif change:
            indexes.append(index)
    return indexes


def _is_as_strict(gate: Step, reviewed: Step) -> bool:
    applies_as_often = all(_implies(reviewed.only_if, condition) for condition in gate.only_if)
    return applies_as_often and not is_weaker(gate.approvals, reviewed.approvals)


def _implies(premises: Sequence[Condition], conclusion: Condition) -> bool:
    """Return whether `conclusion` holds for every value of its fact that the premises allow."""
    fact = conclusion.qualified_fact
    related = [premise for premise in premises if premise.qualified_fact == fact]
    mentioned = [value for condition in (*related, conclusion) for value in condition.values]
    values: Sequence[object] = SEVERITIES if fact == "incident.severity" else ["", object(), *mentioned]
    allowed = (value for value in values if all(premise.evaluate({fact: value}) for premise in related))
    return all(conclusion.evaluate({fact: value}) for value in allowed)
