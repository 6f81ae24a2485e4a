"""Presents one plan or several to proposers and approvers. What several plans have in common is listed once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Generic, NamedTuple, TypeVar

from apps.approvals.rules import expand_slots
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import Definition, iter_nested_names, label_placeholders, render_free_text
from apps.playbooks.library import get_definition
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.interventions.open_step import OpenStep, find_open_step
from apps.rollbacks.models import Finding, Rollback, RollbackGroup, Step
from apps.rollbacks.models.group_status import GroupStatus
from apps.rollbacks.outcomes.data_loss import list_planned_losses, list_planned_risks
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.planning.effect_types import Effects
from apps.rollbacks.planning.formatting import list_destructive_previews
from apps.rollbacks.planning.plan_types import PlanDocument, SchemaVerdictSpec, load_plan
from apps.rollbacks.planning.proposal_input import build_checklist_values, load_proposal_input
from apps.rollbacks.planning.schema_compatibility import get_plan_verdict
from apps.rollbacks.progress.pending_cleanup import ActiveToggle, list_active_toggles
from apps.rollbacks.states import RollbackState
from rollback_portal.text import join_names

T = TypeVar("T", covariant=True)
MemberT = TypeVar("MemberT", bound="Member")
FINDING_MARKS = {"ok": "ok", "warning": "warn", "error": "stop"}
DISPLAY_LABELS = {
    "outdated": "Outdated",
    "ready_to_start": "Ready to start",
    "manual_step": "Manual step",
    "still_worse": "Action needed",
}
MIN_MEMBERS_FOR_ALL = 4  # fewer are easier to read by name


@dataclass(frozen=True)
class LoadedRun:
    """A run with its steps and their attempts, loaded once for all parts of a page."""

    rollback: Rollback
    steps: list[Step]

    @property
    def environment(self) -> Environment:
        return self.rollback.environment

    @property
    def source(self) -> Deployment | None:
        return self.rollback.previous

    @property
    def target(self) -> Deployment:
        return self.rollback.target

    @property
    def definition(self) -> Definition:
        return get_definition(self.rollback.revision)

    @property
    def findings(self) -> Sequence[Finding]:
        return self.rollback.plan.findings

    @cached_property
    def plan(self) -> PlanDocument:
        return load_plan(self.rollback)

    @cached_property
    def effects(self) -> Effects:
        return get_effects(self.rollback, self.steps)

    @cached_property
    def active_toggles(self) -> list[ActiveToggle]:
        """What the run has turned on and not off yet, such as a maintenance page."""
        return list_active_toggles(self.rollback, self.plan, self.steps)

    @cached_property
    def open_step(self) -> OpenStep | None:
        return find_open_step(self.rollback, self.steps, self.active_toggles)

    @property
    def awaits_manual_step(self) -> bool:
        return self.open_step is not None and self.open_step.is_manual

    @property
    def is_stale(self) -> bool:
        """Whether its plan can no longer be approved, because the environment has changed."""
        return self.rollback.state == RollbackState.AWAITING_APPROVAL and self.rollback.is_stale_in(self.environment)


Member = LoadedRun | ProposalPreview


def _list_prerequisites(member: Member) -> list[str]:
    texts = member.definition.preconditions
    if isinstance(member, LoadedRun) and any(iter_nested_names(texts)):
        values = build_checklist_values(load_proposal_input(member.rollback))
        return [render_free_text(text, values) for text in texts]
    return list(map(label_placeholders, texts))


@dataclass(frozen=True)
class SharedItem(Generic[T]):
    """A value and the members that it applies to. `applies_to_all` refers to the members that were compared."""

    value: T
    members: Sequence[Member]
    applies_to_all: bool

    @property
    def label(self) -> str:
        """The names of its environments."""
        if self.applies_to_all and len(self.members) >= MIN_MEMBERS_FOR_ALL:
            return f"All {len(self.members)} environments"
        return join_names([str(member.environment) for member in self.members], "and")

    @property
    def suffix(self) -> str:
        """Its environments in parentheses, unless it applies to all."""
        return "" if self.applies_to_all else f" ({self.label})"

    @property
    def text(self) -> str:
        return f"{self.value}{self.suffix}"


def group_by_value(
    members: Sequence[MemberT],
    list_values: Callable[[MemberT], Iterable[T]],
    key: Callable[[T], Hashable] = repr,
) -> list[SharedItem[T]]:
    """Return each distinct value with the members that have it, in order of first appearance.

    Values with the same `key` count as one. The default, `repr`, also works for unhashable values such as dicts.
    """
    first_values: dict[Hashable, T] = {}
    owners: dict[Hashable, list[MemberT]] = defaultdict(list)
    for member in members:
        distinct_values = {key(value): value for value in list_values(member)}
        for value_key, value in distinct_values.items():
            first_values.setdefault(value_key, value)
            owners[value_key].append(member)
    return [
        SharedItem(value, owners[value_key], applies_to_all=len(owners[value_key]) == len(members))
        for value_key, value in first_values.items()
    ]


class ReviewFinding(NamedTuple):
    """A planner's finding. `level` is the state of its mark, and `text` names the environments if they differ."""

    level: str
    text: str
    code: str


@dataclass(frozen=True)
class PlanReview:
    """What a person reviews before proposing or approving these plans."""

    members: Sequence[Member]

    @property
    def losses(self) -> list[SharedItem[str]]:
        return self._collect(list_planned_losses)

    @property
    def risks(self) -> list[SharedItem[str]]:
        return self._collect(list_planned_risks)

    @property
    def limits(self) -> list[SharedItem[str]]:
        return self._collect(lambda plan: plan["stays"])

    @cached_property
    def findings(self) -> list[ReviewFinding]:
        items = group_by_value(
            self.members, lambda member: member.findings, key=lambda row: (row["level"], row["text"])
        )
        return [
            ReviewFinding(
                FINDING_MARKS.get(item.value["level"], "unknown"),
                item.value["text"] + item.suffix,
                item.value.get("code", ""),
            )
            for item in items
        ]

    @property
    def warnings(self) -> list[ReviewFinding]:
        return [finding for finding in self.findings if finding.level != "ok"]

    @property
    def passed_checks(self) -> list[ReviewFinding]:
        return [finding for finding in self.findings if finding.level == "ok"]

    @property
    def destructive_previews(self) -> Sequence[SharedItem[dict[str, Any]]]:
        return self._collect(list_destructive_previews)

    @property
    def schema_verdicts(self) -> list[SharedItem[SchemaVerdictSpec]]:
        """The database compatibility assessments of the plans whose schema has changed since their target."""
        items = self._collect(lambda plan: filter(None, [get_plan_verdict(plan)]))
        return [item for item in items if item.value["migrations"] or item.value.get("changes")]

    @property
    def precautions(self) -> list[str]:
        return [item.text for item in group_by_value(self.members, _list_prerequisites)]

    @property
    def code_changes(self) -> list[SharedItem[Member]]:
        """One member for each pair of commits between which a service is switched."""
        return group_by_value(self.members, lambda member: [member] if _get_code_key(member) else [], key=_get_code_key)

    def _collect(self, list_values: Callable[[PlanDocument], Iterable[T]]) -> list[SharedItem[T]]:
        return group_by_value(self.members, lambda member: list_values(member.plan) if member.plan else ())


def _get_code_key(member: Member) -> Hashable:
    """Identify the code before and after a release switch, or return None. An unplanned selection may be a switch."""
    source, target = member.source, member.target
    if source is None or target is None or source == target or (member.plan and not member.effects.release):
        return None
    return source.service_id, source.commit or source.pk, target.commit or target.pk


def awaits_only_manual_steps(status: GroupStatus) -> bool:
    """Return whether the group needs an operator although nothing has gone wrong in any environment."""
    if status.group.state != RollbackState.NEEDS_OPERATOR or any(run.finished_at for run in status.unverified):
        return False
    waiting = [run for run in status.members if run.state == RollbackState.NEEDS_OPERATOR]
    return bool(waiting) and all(LoadedRun(run, list(run.steps.all())).awaits_manual_step for run in waiting)


def is_ready_to_start(runs: Iterable[Rollback]) -> bool:
    """Return whether all of the runs are proposed and need no approver."""
    # Read the rule, because the stored slots would cost a query for each row of a list.
    return all(
        run.state == RollbackState.AWAITING_APPROVAL and not expand_slots(run.approval_request.rule) for run in runs
    )


def get_display_state(rollback: Rollback | RollbackGroup) -> str:
    """Return the state for a badge, in which a manual step is not a problem. May query while it waits for a user."""
    if rollback.is_outdated:
        return "outdated"
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        subject = rollback.group_or_self if isinstance(rollback, Rollback) else rollback
        runs = [subject] if isinstance(subject, Rollback) else list(subject.members.select_related("approval_request"))
        return "ready_to_start" if is_ready_to_start(runs) else rollback.state
    if isinstance(rollback, Rollback) and rollback.is_still_worse:
        return "still_worse"
    if rollback.state != RollbackState.NEEDS_OPERATOR:
        return rollback.state
    if isinstance(rollback, RollbackGroup):
        members = rollback.members.select_related("plan", "approval_request").prefetch_related("steps")
        is_planned = awaits_only_manual_steps(GroupStatus(rollback, list(members)))
    else:
        is_planned = LoadedRun(rollback, list(rollback.steps.all())).awaits_manual_step
    return "manual_step" if is_planned else rollback.state


def get_display_label(rollback: Rollback | RollbackGroup) -> str:
    """Return the badge's text, for where no badge can be shown."""
    return DISPLAY_LABELS.get(get_display_state(rollback), rollback.get_state_display())
