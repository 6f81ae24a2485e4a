"""Detects whether a new playbook revision weakens the approval requirements of the current one. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from apps.approvals.rules.precedence import satisfies
from apps.approvals.rules.slots import ApprovalRequirement
from apps.approvals.rules.vocabulary import SEVERITIES
from apps.playbooks.definition.approval_rule import build_rule
from apps.playbooks.definition.playbook import ActionStep, Approvals, Definition, GateStep, HumanStep, Step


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
    if current is not None and not _keeps_step_approvals(new, current):
        return "a step requires fewer or different approvers"
    return ""


def is_weaker(new: Approvals | None, current: Approvals | None) -> bool:
    """Return whether `new` requires fewer or different approvers. A first rule is weak if it requires no one."""
    if new is None or current is None:
        return new is None or new.needs_no_approval
    return not satisfies(_get_requirement(new), _get_requirement(current))


def _keeps_step_approvals(new: Definition, current: Definition) -> bool:
    """Return True if each step approval in `current` has its own counterpart in `new` that is at least as strict."""
    unmatched = {index: _get_requirement(step.approvals) for index, step in enumerate(new.steps) if step.approvals}
    for position, step in enumerate(current.steps):
        if not step.approvals:
            continue
        requirement = _get_requirement(step.approvals)
        counterparts = (
            index
            for index, candidate in unmatched.items()
            if satisfies(candidate, requirement)
            and (not isinstance(step, GateStep) or _guards_as_much(new.steps, index, current.steps, position))
        )
        if (counterpart := next(counterparts, None)) is None:
            return False
        del unmatched[counterpart]
    return True


def _guards_as_much(new: Sequence[Step], new_index: int, current: Sequence[Step], index: int) -> bool:
    """Return True unless the gate at `index` gained a condition, or a step that it guarded now runs before it."""
    moved_ahead = (_count_work(new[:new_index]) - _count_work(current[:index])) & _count_work(current[index:])
    return set(new[new_index].only_if) <= set(current[index].only_if) and not moved_ahead


def _count_work(steps: Sequence[Step]) -> Counter[str]:
    """Count the steps that change something: actions by what they call, and manual steps by their instructions."""
    actions = [step.use for step in steps if isinstance(step, ActionStep) and not step.is_message]
    return Counter(actions + [step.instructions for step in steps if isinstance(step, HumanStep)])


def _get_requirement(approvals: Approvals) -> ApprovalRequirement:
    return build_rule(approvals, "").required_approvers
