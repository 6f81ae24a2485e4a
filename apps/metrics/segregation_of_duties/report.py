"""Segregation of duties report: who proposed and approved each change, published its playbook and set its rule."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.models import Organisation
from apps.approvals.events import RULE_CHANGED, RULE_RETIRED, RuleDetails
from apps.approvals.models import Vote
from apps.metrics.selection import Selection
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import list_first_votes, load_approvals
from apps.timeline.models import Event

BUILT_IN_AUTHOR = "Rollback Portal"
LOADED_FIELDS = (
    *("organisation", "number", "state", "approved_at", "incident", "plan", "plan_hash"),
    *("group__number", "group__joint_approval__content_hash", "group_stage"),
    *("requester__name", "service__slug", "environment__name", "environment__service__name"),
    *("revision__number", "revision__published_by__name", "revision__playbook__slug", "revision__playbook__name"),
    *(
        "approval_request__rule",
        "approval_request__requested_at",
        "approval_request__break_glass__person__name",
        "approval_request__pre_approval",
        "approval_request__is_automatic",
    ),
)
RULE_EDIT_VERBS = {RULE_CHANGED.name: "changed", RULE_RETIRED.name: "retired"}
RULE_EDIT_LOOKBACK = timedelta(days=1)


@dataclass(frozen=True)
class Change:
    """One rollback with the people involved in it.

    `rule_change` is the last event of its rule before the proposal. `recent_rule_edits` covers all rules in the
    preceding day, because a retired rule never shows up as the deciding one.
    """

    rollback: Rollback
    votes: tuple[Vote, ...]
    rule_change: Event | None
    recent_rule_edits: tuple[Event, ...]

    @property
    def rule(self) -> str:
        """The name of the rule that determined the required approvers."""
        return str(self.rollback.approval_request.rule.get("name", ""))

    @property
    def published_by(self) -> str:
        """Who published the playbook revision that ran."""
        person = self.rollback.revision.published_by
        return person.name if person else BUILT_IN_AUTHOR

    @property
    def rule_changed_by(self) -> str:
        """Who last changed the deciding rule, or "" if the playbook itself defines the approvers."""
        if self.rule_change is None:
            return ""
        return self.rule_change.actor_name if self.rule_change.actor_id else BUILT_IN_AUTHOR

    @property
    def remarks(self) -> list[str]:
        """Sentences that flag where one person performed duties meant for two."""
        rule_editor_id = self.rule_change.actor_id if self.rule_change else None
        remarks = []
        if session := self.rollback.approval_request.break_glass:
            remarks.append(f"{session.person.name} bypassed approval using break-glass")
        elif not self.votes:
            remarks.append("No approval was required")
        remarks += self._describe_dual_roles(self.rollback.revision.published_by_id, "published the playbook")
        remarks += self._describe_dual_roles(rule_editor_id, "last edited the approval rule")
        for event in self.recent_rule_edits:
            rule = RuleDetails.parse(event.details)
            remarks.append(
                f"{event.actor_name} {RULE_EDIT_VERBS[event.kind]} the rule “{rule.name}” less "
                "than 24 hours before the rollback was proposed"
            )
        return remarks

    def _describe_dual_roles(self, person_id: UUID | None, duty: str) -> list[str]:
        """Flag the person who performed `duty` if they also proposed or approved the rollback."""
        if person_id is None:
            return []
        approver_names = {vote.person_id: vote.person.name for vote in self.votes}
        remarks = []
        if person_id == self.rollback.requester_id and not self.rollback.approval_request.is_automatic:
            remarks.append(f"{self.rollback.requester.name} both {duty} and proposed the rollback")
        if person_id in approver_names:
            remarks.append(f"{approver_names[person_id]} both {duty} and approved the rollback")
        return remarks


def select_rollbacks(selection: Selection) -> QuerySet[Rollback]:
    """Return the rollbacks started in a period, latest first."""
    start, end = selection.bounds
    rollbacks = Rollback.objects.filter(
        organisation=selection.organisation, approved_at__gte=start, approved_at__lt=end
    )
    # Join the relation of every loaded field, such as "service" for "service__slug".
    related = {path.rsplit("__", 1)[0] for path in LOADED_FIELDS if "__" in path}
    return rollbacks.select_related(*sorted(related)).only(*LOADED_FIELDS).order_by("-approved_at", "-pk")


def build_changes(organisation: Organisation, rollbacks: Iterable[Rollback]) -> list[Change]:
    """Return a `Change` for each rollback, with a fixed number of queries."""
    runs = list(rollbacks)
    rule_events = _list_rule_events(organisation)
    approvals = load_approvals(runs)
    return [_build_change(run, tuple(list_first_votes(approvals[run.pk])), rule_events) for run in runs]


def _build_change(rollback: Rollback, votes: tuple[Vote, ...], rule_events: Sequence[Event]) -> Change:
    """Build a rollback's audit record, with the edits to approval rules made before its approval was requested.

    It has the last change to the rule that applied, and recent edits to any rule. `rule_events` must be oldest first.
    """
    rule_name = str(rollback.approval_request.rule.get("name", ""))
    requested_at = rollback.approval_request.requested_at
    earlier_events = [event for event in rule_events if event.occurred_at <= requested_at]
    same_rule_events = [event for event in earlier_events if RuleDetails.parse(event.details).name == rule_name]
    recent_edits = [
        event
        for event in earlier_events
        if event.kind in RULE_EDIT_VERBS and requested_at - event.occurred_at < RULE_EDIT_LOOKBACK
    ]
    last_rule_change = same_rule_events[-1] if same_rule_events else None
    return Change(rollback, votes, last_rule_change, tuple(recent_edits))


def _list_rule_events(organisation: Organisation) -> list[Event]:
    """Return all audit events about approval rules, oldest first."""
    return list(Event.objects.filter(organisation=organisation, subject_kind="rule").order_by("occurred_at", "seq"))
