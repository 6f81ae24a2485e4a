"""Decide from two definitions which of their differences a reviewer should read first."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property
from typing import Any

from apps.approvals.rules import DATA_LOSS, DESTRUCTIVE, RESTORE
from apps.playbooks.definition.approval_rule import find_weakened_severity, get_playbook_impacts, is_weaker
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.definition.effects import predict_step_operations
from apps.playbooks.definition.playbook import ActionStep, Approvals, Definition, Step
from apps.playbooks.definition.step_comparison import list_missing_gates
from apps.playbooks.definition.vocabulary import DataLoss, OnFailure

DESCRIPTIVE_STEP_FIELDS = frozenset({"name", "usual_seconds", "replaces", "changes", "expect"})


class ChangeRisk(Enum):
    """Why a change is risky, most serious first. The values are labels."""

    APPROVALS = "Weaker approvals"
    IRREVERSIBLE = "Irreversible step"
    DATA_LOSS = "Data loss"
    RESTORE = "Changes data"
    FAILURES = "Failures ignored"
    SAFEGUARD = "Affects a safeguard"
    EFFECT = "Different effect"
    ORDER = "Different order"
    SCOPE = "Wider scope"
    TRIGGERS = "Different triggers"


IMPACT_RISKS = {DESTRUCTIVE: ChangeRisk.IRREVERSIBLE, DATA_LOSS: ChangeRisk.DATA_LOSS, RESTORE: ChangeRisk.RESTORE}


@dataclass(frozen=True)
class RiskAssessor:
    old: Definition | None
    new: Definition
    approver_roles: Collection[str] = ()  # the organisation's, if known

    def assess(self, path: str, old: Any, new: Any, steps: tuple[Step, ...]) -> ChangeRisk | None:
        """Return the risk of replacing the value at `path`. An added entry has no `old`, and a removed one no `new`.

        `steps` are the versions of the step that has this value, if any.
        """
        segments = path.split(".")
        if path == "approvals" and self.old is None and self.approver_roles and isinstance(new, Approvals):
            rule_only = replace(self.new, approvals=new, approvals_by_severity={})
            return ChangeRisk.APPROVALS if find_weakened_severity(rule_only, None, self.approver_roles) else None
        if "approvals" in segments or path == "reviewers":
            return ChangeRisk.APPROVALS if _weakens_approvals(segments[-1], old, new) else None
        if "losses" in segments or path == "recovery.data_loss":
            return ChangeRisk.DATA_LOSS
        if path == "recovery":
            return ChangeRisk.DATA_LOSS if (old or new).data_loss != DataLoss.NEVER else None
        if isinstance(old, Step) and new is None:
            return ChangeRisk.APPROVALS if old.approvals else self._assess_steps(old)
        if isinstance(new, Step) and old is None:
            risk = self._assess_steps(new)
            is_expected_effect = risk is ChangeRisk.EFFECT and self.old is None  # every playbook has one
            return None if risk is ChangeRisk.SAFEGUARD or is_expected_effect else risk
        if steps:
            return self._assess_step_field(segments[-1], old, new, steps)
        if segments[0] == "checklists" and self.old:
            before_run = [checklist for checklist in self.old.checklists if checklist.when == "before"]
            is_removed = new is None and any(old == checklist or old in checklist.items for checklist in before_run)
            return ChangeRisk.SAFEGUARD if is_removed or (path, old) == ("checklists.when", "before") else None
        return _assess_setting(segments, old, new) if self.old else None

    def assess_move(self, entry: object, passed: list[Any]) -> ChangeRisk | None:
        """Return the risk of moving a list entry past others. A message's position matters only for its approval."""
        if not isinstance(entry, Step):
            return None
        if self._weakened_steps and any(step.approvals for step in (entry, *passed)):
            return ChangeRisk.APPROVALS
        return None if _is_message(entry) or all(map(_is_message, passed)) else ChangeRisk.ORDER

    def _assess_step_field(self, name: str, old: Any, new: Any, steps: tuple[Step, ...]) -> ChangeRisk | None:
        if name == "only_if" and steps[0] in self._weakened_steps:
            return ChangeRisk.APPROVALS
        if new is OnFailure.CONTINUE:
            return ChangeRisk.FAILURES
        is_stricter = (name == "evidence" and new) or (old is OnFailure.CONTINUE and new is not OnFailure.COMPENSATE)
        if name in DESCRIPTIVE_STEP_FIELDS or is_stricter:
            return None
        return ChangeRisk.SAFEGUARD if name in ("evidence", "reverses_migrations") else self._assess_steps(*steps)

    def _assess_steps(self, *steps: Step) -> ChangeRisk | None:
        """Return the risk of changing these steps. A step without an effect of its own checks or prepares another."""
        impacts = get_playbook_impacts(replace(self.new, steps=steps, data_loss=()), get_installed_catalogue())
        if impacts:
            return next(risk for impact, risk in IMPACT_RISKS.items() if impact in impacts)
        if all(map(_is_message, steps)):
            return None
        return ChangeRisk.SAFEGUARD if self._steps_with_effect.isdisjoint(map(id, steps)) else ChangeRisk.EFFECT

    @cached_property
    def _weakened_steps(self) -> list[Step]:
        old_steps = self.old.steps if self.old else ()
        return [old_steps[gate.reviewed_index] for gate in list_missing_gates(self.new.steps, old_steps)]

    @cached_property
    def _steps_with_effect(self) -> set[int]:
        """The `id()` of each step that has an effect of its own. Steps with parameters are not hashable."""
        return {
            id(step)
            for definition in filter(None, (self.old, self.new))
            for step, operation in zip(definition.steps, predict_step_operations(definition), strict=True)
            if operation
        }


def _weakens_approvals(name: str, old: Any, new: Any) -> bool:
    if name in ("approvals", "approvers"):
        return is_weaker(new, old)
    return name in ("reviewers", "told_after") and not Counter(old or ()) <= Counter(new)


def _assess_setting(segments: list[str], old: Any, new: Any) -> ChangeRisk | None:
    """Return the risk of a change outside the steps, approvals and data losses."""
    match segments:
        case ["triggers", *_]:
            return ChangeRisk.TRIGGERS
        case ["kind" | "keeps_release"] | ["inputs", "default" | "choices"]:
            return ChangeRisk.EFFECT
        case ["only_practice"] if old:
            return ChangeRisk.SCOPE
        case ["fits", _] if old and not (new and set(new) <= set(old)):  # an empty list means all
            return ChangeRisk.SCOPE
        case ["safeguards" | "when_not_to_use" | "if_it_fails" | "verification"] | ["verification", "items"] if old:
            return ChangeRisk.SAFEGUARD
        case ["verification", "from_minutes" | "until_minutes"]:
            return ChangeRisk.SAFEGUARD
    return None


def _is_message(step: object) -> bool:
    return isinstance(step, ActionStep) and step.is_message
