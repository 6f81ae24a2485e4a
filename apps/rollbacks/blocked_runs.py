"""Lists the rollbacks that a freeze blocks, and those that resume when it is lifted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from uuid import UUID

from django.db.models import Q

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Fact
from apps.deployments.events import FREEZE_LIFT_REQUESTED
from apps.deployments.freezes import attach_shared_connections
from apps.deployments.models import Environment, Freeze
from apps.deployments.permissions import lifts_all_organisations
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.planning.shared_freezes import get_pending_connection_ids
from apps.rollbacks.states import ACTIVE_STATES, FINAL_STATES, PROGRESSING_STATES, RollbackState
from apps.timeline.audit_log import get_events_about

FREEZE_MESSAGES = {
    "awaiting_approval": "Can be approved, but will not start until the freeze is lifted.",
    "queued": "Approved, not started.",
    "running": "Blocked before the next request.",
    "paused": "Paused. Must be resumed manually.",
    "cancelling": "Cancelling. No new requests will be sent.",
    "needs_operator": "Waiting for an operator.",
}
GLOBAL_LIFT_MESSAGE = "The freeze will be lifted for all organisations in this installation."
LOCAL_LIFT_MESSAGE = (
    "The freeze will be lifted for this organisation only. Other organisations stay frozen until they lift "
    "it themselves."
)


@dataclass(frozen=True)
class BlockedRun:
    """A run or group that a rollback freeze on any of its environments blocks.

    `auto_resumes` is whether it continues automatically once unblocked, and `text` describes its state.
    `connection_ids` are the connections through which it still has changes to make.
    """

    rollback: RollbackGroup | Rollback
    reference: str
    title: str
    text: str
    environments: Sequence[Environment]
    auto_resumes: bool
    connection_ids: frozenset[str] = frozenset()

    @property
    def url(self) -> str:
        """Built on demand, because loading the URLconf would slow down the `freeze` command."""
        return self.rollback.get_absolute_url()


def list_freezable_runs(organisation_id: UUID) -> list[BlockedRun]:
    """Return the rollbacks that a freeze could block: the organisation's unfinished ones, latest first.

    A coordinated rollback is a group of runs, one in each environment, and is listed once.
    """
    unfinished_groups = RollbackGroup.objects.unfinished().filter(organisation_id=organisation_id)
    # Include a group's finished runs, because a freeze on any member's environment blocks the whole group.
    is_unfinished = Q(state__in=[*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL]) | Q(group__in=unfinished_groups)
    all_runs = Rollback.objects.filter(is_unfinished, organisation_id=organisation_id).select_related(
        "approval_request", "environment__service", "plan", "group__joint_approval"
    )
    runs_by_rollback: dict[RollbackGroup | Rollback, list[Rollback]] = defaultdict(list)
    for run in all_runs.order_by("-proposed_at").prefetch_related("steps"):
        runs_by_rollback[run.group_or_self].append(run)
    return [
        _build_blocked_run(rollback, runs)
        for rollback, runs in runs_by_rollback.items()
        if not any(run.is_outdated for run in runs)
    ]


def _build_blocked_run(rollback: RollbackGroup | Rollback, runs: Sequence[Rollback]) -> BlockedRun:
    """Summarise a rollback. `runs` holds a group's members, or just the rollback itself."""
    return BlockedRun(
        rollback=rollback,
        reference=rollback.reference,
        title=f"{rollback.reference} {rollback.title}",
        text=FREEZE_MESSAGES[rollback.state],
        environments=[run.environment for run in runs],
        auto_resumes=rollback.state in PROGRESSING_STATES,
        connection_ids=_collect_pending_connection_ids(runs),
    )


def _collect_pending_connection_ids(runs: Sequence[Rollback]) -> frozenset[str]:
    """Return the IDs of the connections through which unfinished runs still have changes to make."""
    connection_ids: set[str] = set()
    for run in runs:
        if run.state not in FINAL_STATES:
            connection_ids.update(get_pending_connection_ids(run, run.steps.all()))
    return frozenset(connection_ids)


def filter_blocked_by(freeze: Freeze, all_blocked: Sequence[BlockedRun]) -> list[BlockedRun]:
    """Return the rollbacks that this freeze blocks. Pass the freeze through `attach_shared_connections` first."""
    if freeze.stops != "rollbacks":
        return []
    return [run for run in all_blocked if _is_blocked_by(freeze, run)]


def _is_blocked_by(freeze: Freeze, run: BlockedRun) -> bool:
    covers_environment = any(freeze.covers(environment) for environment in run.environments)
    blocks_shared_connection = any(connection_id in freeze.also_holds for connection_id in run.connection_ids)
    return covers_environment or blocks_shared_connection


def list_resuming_runs(
    freeze: Freeze, all_blocked: Sequence[BlockedRun], active_freezes: Sequence[Freeze]
) -> list[BlockedRun]:
    """Return the rollbacks that resume automatically when `freeze` is lifted, because no other freeze blocks them."""
    other_freezes = [
        other_freeze
        for other_freeze in active_freezes
        if other_freeze.pk != freeze.pk and other_freeze.stops == "rollbacks"
    ]
    return [
        run
        for run in filter_blocked_by(freeze, all_blocked)
        if run.auto_resumes and not any(_is_blocked_by(other_freeze, run) for other_freeze in other_freezes)
    ]


def describe_lift_effects(freeze: Freeze) -> str:
    """Describe what would happen if the freeze were lifted now. Runs a constant number of queries."""
    if freeze.repeat:  # a recurring deployment freeze
        return "The lifted occurrences will not block the deploy gate. Any others still will."
    if freeze.stops != "rollbacks":
        return "The freeze will no longer block the deploy gate."
    unfinished_runs = list_freezable_runs(freeze.organisation_id)
    active_freezes = list(Freeze.objects.active().filter(organisation_id=freeze.organisation_id))
    # Annotate each freeze with the connections that it also blocks because they share a provider account.
    attach_shared_connections(active_freezes)
    annotated_by_id = {active_freeze.pk: active_freeze for active_freeze in active_freezes}
    annotated_freeze = annotated_by_id.get(freeze.pk, freeze)
    resuming = [_name_run(run, freeze) for run in list_resuming_runs(annotated_freeze, unfinished_runs, active_freezes)]
    blocked = [_name_run(run, freeze) for run in filter_blocked_by(annotated_freeze, unfinished_runs)]
    not_resuming = [title for title in blocked if title not in resuming]

    description = "No runs will resume automatically."
    if resuming:
        description = f"Resumes immediately: {'; '.join(resuming)}."
    if not_resuming:
        description += f" Does not resume: {'; '.join(not_resuming)}."
    return description


def _name_run(run: BlockedRun, freeze: Freeze) -> str:
    """Omit the title of a run outside the freeze's scope, which may be hidden from a reader of the freeze."""
    return run.title if any(map(freeze.covers, run.environments)) else run.reference


def list_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return what approvers see about a request to lift a freeze: why it was set, why to lift it, and the effects."""
    freeze = Freeze.objects.select_related("created_by").get(pk=approval_request.subject_id)
    author_name = freeze.created_by.name if freeze.created_by else "the portal"
    # Only the audit log has the whole reason, because `rule_reason` is truncated.
    lift_events = get_events_about(freeze).filter(kind=FREEZE_LIFT_REQUESTED.name).newest_first()
    reasons = (event.details["reason"] for event in lift_events)
    reason = next((text for text in reasons if text.startswith(approval_request.rule_reason)), "")
    lift_facts = [
        Fact("Reason for the freeze", f"{author_name}: {freeze.reason}"),
        Fact("Reason for lifting", reason or approval_request.rule_reason),
    ]
    if freeze.starts_at:
        lift_facts.append(Fact("Schedule", f"Frozen {freeze.schedule}"))
    if freeze.group_id:  # a freeze of all organisations
        lifts_globally = lifts_all_organisations(approval_request.requester, freeze)
        lift_facts.append(Fact("Scope", GLOBAL_LIFT_MESSAGE if lifts_globally else LOCAL_LIFT_MESSAGE))
    return [*lift_facts, Fact("Effect of lifting", describe_lift_effects(freeze))]
