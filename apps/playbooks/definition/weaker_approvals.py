"""Detects whether a new playbook revision weakens the approval requirements of the current one. No I/O."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from apps.approvals.rules import SEVERITIES, ApprovalRequirement, satisfies
from apps.playbooks.definition.approval_rule import build_rule
from apps.playbooks.definition.conditions import Condition
from apps.playbooks.definition.effects import predict_step_operations
from apps.playbooks.definition.playbook import ActionStep, Approvals, Definition, HumanStep, Step
from rollback_portal.sdk.contract import Risk


def find_weakening(new: Definition, current: Definition | None, approver_roles: Iterable[str]) -> str:
    """Describe where `new` requires fewer or different approvers than `current`, or return "".

    A new playbook has no `current` revision, so it is compared with one vote from any of `approver_roles`.
    """
    any_approver: ApprovalRequirement = {"any_of": sorted(approver_roles), "needed": 1}
    for severity in SEVERITIES:
        current_requirement = _get_requirement(current.approvals_for(severity)) if current else any_approver
        new_requirement = _get_requirement(new.approvals_for(severity))
        if not satisfies(new_requirement, current_requirement):
            return f"{severity} runs require fewer or different approvers"
    if current is not None and any(iter_weakened_steps(new, current)):
        return "a step requires fewer or different approvers"
    return ""


def is_weaker(new: Approvals | None, current: Approvals | None) -> bool:
    """Return whether `new` requires fewer or different approvers. A first rule is weak if it requires no one."""
    if new is None or current is None:
        return new is None or new.needs_no_approval
    return not satisfies(_get_requirement(new), _get_requirement(current))


def iter_weakened_steps(new: Definition, current: Definition) -> Iterator[Step]:
    """Yield each step of `current` whose approval has no counterpart of its own in `new` that is at least as strict."""
    unmatched = {index: _get_requirement(step.approvals) for index, step in enumerate(new.steps) if step.approvals}
    for position, step in enumerate(current.steps):
        if not step.approvals:
            continue
        requirement = _get_requirement(step.approvals)
        counterparts = (
            index
            for index, candidate in unmatched.items()
            if satisfies(candidate, requirement) and _guards_as_much(new, index, current, position)
        )
        if (counterpart := next(counterparts, None)) is None:
            yield step
        else:
            del unmatched[counterpart]


def _guards_as_much(new: Definition, new_index: int, current: Definition, index: int) -> bool:
    """Return True unless a gate applies to fewer runs, or work that the approval guarded may now run before it."""
    is_gate = _is_gate(current, index)
    if not is_gate and not _is_gate(new, new_index):
        return True
    guarded = _count_work(current.steps[index : None if is_gate else index + 1])
    added_ahead = _count_work(new.steps[:new_index]) - _count_work(current.steps[:index])
    steps_with_effect = [step for step, effect in zip(new.steps, predict_step_operations(new), strict=True) if effect]
    # A step that was edited as it moved cannot be recognised, so any new effect ahead of the gate may be that step.
    may_have_moved = guarded - _count_work(new.steps[new_index:]) and added_ahead & _count_work(steps_with_effect)
    applies_as_often = all(_implies(current.steps[index].only_if, test) for test in new.steps[new_index].only_if)
    return applies_as_often and not added_ahead & guarded and not may_have_moved


def _is_gate(definition: Definition, index: int) -> bool:
    """Return whether the step has no effect of its own, so that its approval guards the steps after it."""
    step = definition.steps[index]
    is_safe_manual_step = isinstance(step, HumanStep) and step.risk == Risk.SAFE and not step.restores_database
    return is_safe_manual_step or predict_step_operations(definition)[index] is None


def _implies(premises: Sequence[Condition], conclusion: Condition) -> bool:
    """Return whether `conclusion` holds for every value of its fact that the premises allow."""
    fact = conclusion.qualified_fact
    related = [premise for premise in premises if premise.qualified_fact == fact]
    mentioned = [value for condition in (*related, conclusion) for value in condition.values]
    values: Sequence[object] = SEVERITIES if fact == "incident.severity" else ["", object(), *mentioned]
    allowed = (value for value in values if all(premise.evaluate({fact: value}) for premise in related))
    return all(conclusion.evaluate({fact: value}) for value in allowed)


def _count_work(steps: Sequence[Step]) -> Counter[str]:
    """Count the steps that change something: actions by call and parameters, and manual steps by instructions."""
    actions = [step for step in steps if isinstance(step, ActionStep) and not step.is_message]
    calls = [json.dumps([step.use, step.parameters], default=dict, sort_keys=True) for step in actions]
    return Counter(calls + [step.instructions for step in steps if isinstance(step, HumanStep)])


def _get_requirement(approvals: Approvals) -> ApprovalRequirement:
    return build_rule(approvals, "").required_approvers
