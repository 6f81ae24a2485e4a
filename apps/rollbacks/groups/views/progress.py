"""The progress of a coordinated rollback as one audience may see it: its stages, its members and what blocks them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from itertools import groupby
from uuid import UUID

from apps.accounts.permissions import Visibility, get_scope
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import SOURCE_REGISTRATION
from apps.health.status import Health, get_health_by_environment
from apps.releases.targets import select_fault
from apps.releases.tracking import LiveStatus, get_live_status
from apps.rollbacks.interventions.failure_summary import FailureSummary, build_summary
from apps.rollbacks.models import FollowUpStage, GroupStatus, Rollback, RollbackGroup, Step
from apps.rollbacks.outcomes.changes import has_run
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.paused_runs import get_open_resume_requests
from apps.rollbacks.planning.effect_types import EffectOutcome
from apps.rollbacks.planning.new_verdicts import describe_new_verdicts
from apps.rollbacks.planning.shared_freezes import FrozenStep, list_frozen_steps
from apps.rollbacks.planning.title import format_environments
from apps.rollbacks.presenters import LoadedRun, awaits_only_manual_steps, is_ready_to_start
from apps.rollbacks.progress.forecast import estimate_recovery_at, find_step_awaiting_approval, has_overrunning_step
from apps.rollbacks.states import FINAL_STATES, RollbackState, StageState
from rollback_portal.text import join_names

MEMBER_RELATIONS = (
    "approval_request__requester", "environment__service", "environment__live", "environment__freeze_switch",
    "service", "target", "previous", "plan", "revision__playbook", "organisation",
)  # fmt: skip
MAX_NAMED_MEMBERS = 3
UNCERTAIN_OUTCOMES = frozenset(
    {EffectOutcome.IN_PROGRESS, EffectOutcome.PARTIAL, EffectOutcome.UNKNOWN, EffectOutcome.UNVERIFIED}
)
ADVANCING_STATES = frozenset({RollbackState.AWAITING_APPROVAL, RollbackState.QUEUED, RollbackState.RUNNING})


@dataclass(frozen=True)
class MemberProgress(LoadedRun):
    """One environment of a group. The run's follow-up stages are prefetched."""

    group: RollbackGroup
    health: Health
    visibility: Visibility  # the viewer's

    @property
    def has_started(self) -> bool:
        """Whether its stage was allowed to start."""
        return self.rollback.group_stage <= self.group.current_stage

    @property
    def current_step(self) -> Step | None:
        if not self.has_started or self.rollback.state in FINAL_STATES:
            return None
        return next((step for step in self.steps if not step.is_finished), None)

    @property
    def step_awaiting_approval(self) -> Step | None:
        return None if self.rollback.state in FINAL_STATES else find_step_awaiting_approval(self.steps)

    @cached_property
    def resume_request(self) -> ApprovalRequest | None:
        return get_open_resume_requests(self.rollback).first()

    @cached_property
    def failure(self) -> FailureSummary | None:
        """A summary of what stopped this rollback, if anything. None if it was cancelled before any step ran."""
        if self.rollback.state == RollbackState.CANCELLED and not any(map(has_run, self.steps)):
            return None
        return None if self.awaits_manual_step else build_summary(self.rollback, self.plan, self.steps)

    @property
    def failed_checks(self) -> list[FollowUpStage]:
        """The follow-up stages that failed or were inconclusive."""
        return [stage for stage in self.rollback.stages.all() if stage.state in {StageState.FAILED, StageState.UNKNOWN}]

    @property
    def frozen_steps(self) -> list[FrozenStep]:
        if self.rollback.state in FINAL_STATES:
            return []
        return list_frozen_steps(self.rollback, self.steps, self.rollback.environment.freeze_switch, self.visibility)

    @cached_property
    def live_status(self) -> LiveStatus:
        return get_live_status(self.rollback.environment)

    @property
    def is_live_confirmed(self) -> bool:
        """Whether the portal can be sure which release is live in this environment."""
        status = self.live_status
        if status.release is None or status.seen_at is None:
            return False
        is_only_registered = self.rollback.environment.live_source == SOURCE_REGISTRATION  # a claim, not an observation
        if is_only_registered or status.warnings:
            return False
        was_seen_after_run = self.rollback.finished_at is not None and status.seen_at > self.rollback.finished_at
        if was_seen_after_run:
            return True
        # The observation may predate this rollback's changes, so trust it only if they were verified.
        switch = self.effects.release
        return switch is None or switch.outcome not in UNCERTAIN_OUTCOMES


@dataclass(frozen=True)
class StageProgress:
    """A stage with its visible members. `total` also counts the hidden ones."""

    number: int
    members: Sequence[MemberProgress]
    total: int
    verified_count: int
    has_started: bool

    @property
    def hidden_count(self) -> int:
        return self.total - len(self.members)


@dataclass(frozen=True)
class GroupProgress:
    """A group's status, which covers every member, and the details of the visible `members`."""

    status: GroupStatus
    members: Sequence[MemberProgress]

    @property
    def group(self) -> RollbackGroup:
        return self.status.group

    @property
    def title(self) -> str:
        """The title that names the visible environments. The stored title only counts them, since everyone sees it."""
        environments = [member.rollback.environment for member in self.members]
        verb = "Roll back" if self.switches_releases else "Apply a fix to"
        return f"{verb} {format_environments(environments, len(self.status.members))}"

    @cached_property
    def switches_releases(self) -> bool:
        return all(get_planned_effects(run).release for run in self.status.members)

    @property
    def hidden_count(self) -> int:
        return len(self.status.members) - len(self.members)

    @property
    def verified_count(self) -> int:
        return _count_verified(self.status.members)

    @property
    def stages(self) -> list[StageProgress]:
        return [
            StageProgress(
                number=number,
                members=[member for member in self.members if member.rollback.group_stage == number],
                total=len(runs),
                verified_count=_count_verified(runs),
                has_started=number <= self.group.current_stage,
            )
            for number, runs in self._runs_by_stage.items()
        ]

    @property
    def stopped(self) -> list[MemberProgress]:
        """The rollbacks that started but failed or were interrupted. Those that need an operator come first."""
        stopped_states = {RollbackState.NEEDS_OPERATOR, RollbackState.FAILED}
        if not self.group.cancel_requested:  # a cancelled run is a problem only if the group was not cancelled
            stopped_states |= {RollbackState.CANCELLED, RollbackState.SUPERSEDED}
        started = [member for member in self.members if member.has_started and not member.awaits_manual_step]
        stopped = [
            member
            for member in started
            if member.rollback.state in stopped_states or member.failure or member.rollback.made_worse
        ]
        needing_operator = [member for member in stopped if member.rollback.state == RollbackState.NEEDS_OPERATOR]
        others = [member for member in stopped if member.rollback.state != RollbackState.NEEDS_OPERATOR]
        return needing_operator + others

    @cached_property
    def awaits_only_manual_steps(self) -> bool:
        """Whether the group needs an operator although nothing has gone wrong, even in a hidden environment."""
        return awaits_only_manual_steps(self.status)

    @property
    def outcome(self) -> str:
        """The CSS modifier of the result banner: "done", "failed", "unknown" (a warning), or "" (neutral)."""
        if any(member.rollback.made_worse for member in self.members):
            return "failed"
        if self.group.state == RollbackState.SUCCEEDED:
            return "unknown" if any(member.failed_checks for member in self.members) else "done"
        has_error = any(member.failure and member.failure.is_error for member in self.stopped)
        if has_error or self.group.state == RollbackState.FAILED:
            return "failed"
        if self.group.finished_at:  # it ended without an error, for example by being cancelled
            return ""
        return "unknown"  # it has stopped, and awaits a decision

    @property
    def is_frozen(self) -> bool:
        """Whether a freeze on any member, even one that has ended, blocks the group."""
        return not self.group.finished_at and any(run.environment.freeze_switch.frozen for run in self.status.members)

    @cached_property
    def new_verdicts(self) -> list[str]:
        """A sentence for each plan that cannot be approved, because its target was given a verdict after planning."""
        is_pending = self.group.state == RollbackState.AWAITING_APPROVAL
        return list(describe_new_verdicts(self.status.members).values()) if is_pending else []

    @property
    def is_stale(self) -> bool:
        """Whether the plans must be updated or replaced before anyone can approve them."""
        if self.new_verdicts:  # a target release was found to be unsuitable after planning
            return True
        return any(run.is_outdated for run in self.status.members)

    @property
    def is_ready_to_start(self) -> bool:
        return is_ready_to_start(self.status.members)

    @property
    def lapses_at(self) -> datetime | None:
        """The deadline for starting the next stage, after which the remaining stages are cancelled, or None."""
        has_unstarted_stages = bool(self.status.waiting)
        if not has_unstarted_stages or self.group.approved_at is None:
            return None
        if not self.group.current_stage:  # the first stage must start before the approval expires
            return self.status.expires_at
        if self.group.waiting_since is None:  # no stage is waiting for an operator
            return None
        # A later stage may wait for an operator for as long as the approval was originally valid.
        return self.group.waiting_since + self.status.validity

    def estimate_remaining(self, now: datetime) -> timedelta | None:
        """Estimate the time left, or return None if the group is held up or a run has no estimate.

        Stages run one after another, and each takes as long as its slowest run.
        """
        if self.group.state not in ADVANCING_STATES:
            return None
        if self.group.pause_requested or self.is_frozen:
            return None
        if self.group.state == RollbackState.QUEUED:  # its start time is unknown
            return None
        if any(member.frozen_steps for member in self.members):  # a freeze blocks individual steps
            return None
        remaining = timedelta()
        for runs in self._runs_by_stage.values():
            # The checks above have ruled out pauses and freezes, so no blocker is passed.
            estimates = [estimate_recovery_at(run, run.steps.all(), now, blocker="") for run in runs]
            stage_end = now
            for estimate in estimates:
                if estimate is None:
                    return None
                stage_end = max(stage_end, estimate)
            remaining += stage_end - now
        return remaining

    def is_overrunning(self, now: datetime) -> bool:
        return any(has_overrunning_step(run.steps.all(), now) for runs in self._runs_by_stage.values() for run in runs)

    @cached_property
    def _runs_by_stage(self) -> dict[int, list[Rollback]]:
        return {number: list(runs) for number, runs in groupby(self.status.members, key=lambda run: run.group_stage)}


def load_progress(group_id: UUID, visibility: Visibility) -> GroupProgress:
    """Load a group's progress, with details only for the environments in `visibility`. Constant query count."""
    group = RollbackGroup.objects.select_related("joint_approval", "incident", "requester").get(pk=group_id)
    members = group.members.select_related(*MEMBER_RELATIONS).prefetch_related("steps__attempts", "stages")
    members = members.annotate(live_fault=select_fault("environment__live"))
    runs = list(members.order_by("group_stage", "number"))
    for run in runs:
        run.incident = group.incident  # avoids a query per run
    visible_runs = [run for run in runs if visibility.includes(get_scope(run))]
    health_by_environment = get_health_by_environment([run.environment for run in visible_runs])
    visible_members = [
        MemberProgress(run, list(run.steps.all()), group, health_by_environment[run.environment_id], visibility)
        for run in visible_runs
    ]
    return GroupProgress(GroupStatus(group, runs), visible_members)


def describe_progress(progress: GroupProgress) -> str:
    """Summarise a multi-environment rollback in a sentence or two, naming only environments that the user may see."""
    group = progress.group
    status = progress.status
    total = len(status.members)
    verified = f"{progress.verified_count} of {total} environments verified."
    participle = "rolled back" if progress.switches_releases else "changed"
    if group.state == RollbackState.AWAITING_APPROVAL:
        order = f"in {status.stage_count} stages" if status.stage_count > 1 else "in parallel"
        return f"One approval covers {total} environments, {participle} {order}. Nothing changes until then."
    if group.state == RollbackState.SUCCEEDED and progress.verified_count == total:
        return f"All {total} environments were {participle} and verified."
    if group.finished_at:
        if group.current_stage == 0:  # it ended before the first stage started
            return group.reason
        outcomes = _describe_outcomes(progress.members)
        return f"{verified} {outcomes}".strip()
    if progress.awaits_only_manual_steps:
        return f"Waiting for a manual step. {verified}"
    if group.state == RollbackState.NEEDS_OPERATOR:
        consequence = f" Stage {group.current_stage + 1} has not started." if status.is_blocked else ""
        problem = _describe_outcomes(progress.stopped) or "An environment that you cannot access stopped."
        return problem + consequence
    if group.cancel_requested:
        return f"No new requests are sent. Requests in flight finish first. {verified}"
    if group.state == RollbackState.PAUSED:
        return f"No step or stage starts until the rollback is resumed. {verified}"
    if group.pause_requested:
        return f"Pausing after the current steps. {verified}"
    if progress.is_frozen:
        return f"Blocked until the rollback freeze is lifted. {verified}"
    if group.state == RollbackState.QUEUED:
        return "Approved. The first stage starts when every environment is available."
    if status.stage_count == 1:
        return verified
    return f"Stage {group.current_stage} of {status.stage_count} is running. {verified}"


def _describe_outcomes(members: Sequence[MemberProgress]) -> str:
    """Return "Failed: api eu. Cancelled: 12 environments." for the members that have not succeeded."""
    names_by_label: dict[str, list[str]] = {}
    for member in members:
        if member.rollback.state != RollbackState.SUCCEEDED or member.rollback.made_worse:
            names_by_label.setdefault(member.rollback.result_label, []).append(str(member.rollback.environment))

    sentences = []
    for label, names in names_by_label.items():
        environments = join_names(names, "and") if len(names) <= MAX_NAMED_MEMBERS else f"{len(names)} environments"
        sentences.append(f"{label}: {environments}.")
    return " ".join(sentences)


def _count_verified(runs: Sequence[Rollback]) -> int:
    return sum(run.state == RollbackState.SUCCEEDED and not run.made_worse for run in runs)
