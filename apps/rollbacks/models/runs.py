"""Models for rollbacks: the approved plan, the run, its steps and follow-up checks.

Their invariants (step order, fencing, votes, freezes, final states) are enforced by the database triggers of migration
0002, so application code cannot violate them.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, TypeVar, cast

from django.db import models
from django.db.models import Exists, F, Func, OuterRef, Q, Value
from django.db.models.functions import Coalesce
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import filter_visible_to
from apps.approvals.models import ApprovalState
from apps.deployments.models import (
    BACKWARD_PURPOSES,
    NOTIFICATION_ROLES,
    REMEDY_PURPOSES,
    RunPurpose,
    build_purpose_filter,
)
from apps.health.failure_spans import FailureSpan, find_span, select_worsened
from apps.health.models import Condition
from apps.health.run_outcome import RunOutcome, match_made_worse
from apps.rollbacks.models.groups import RollbackGroup
from apps.rollbacks.models.stored_types import (
    Finding,
    Indicator,
    StepBaseline,
    StoredCheckStatus,
    StoredEffect,
    StoredHold,
    StoredReading,
)
from apps.rollbacks.states import (
    ACTIVE_STATES,
    DONE_STEP_STATES,
    EXCLUSIVE_STATES,
    FINAL_STATES,
    RollbackState,
    StageState,
    StepApprovalState,
    StepKind,
    StepState,
)
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock_state import adjust_time
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey

if TYPE_CHECKING:
    from apps.accounts.permissions import Principal
    from apps.deployments.models import Deployment, Environment

    T = TypeVar("T")
    JSONOf = models.JSONField[T, T]


class Plan(OrganisationRow):
    """The immutable plan that approvers vote on, stored as canonical bytes. The database computes the hash.

    If a person's data was erased from the bytes, `approved_hash` keeps the hash of the plan as it was approved.
    """

    canonical = models.BinaryField()
    approved_hash = models.CharField(max_length=64, null=True, editable=False)
    hash = models.GeneratedField(
        expression=Coalesce(
            "approved_hash", Func(Func("canonical", function="sha256"), Value("hex"), function="encode")
        ),
        output_field=models.CharField(max_length=64),
        db_persist=True,
    )
    findings: JSONOf[list[Finding]] = models.JSONField(default=list)
    planned_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "id", "hash"], name="unique_plan_and_hash")]


class RollbackQuerySet(models.QuerySet["Rollback"]):
    def active(self) -> RollbackQuerySet:
        """Rollbacks that were approved and have not ended."""
        return self.filter(state__in=ACTIVE_STATES)

    def with_purpose(self, *purposes: RunPurpose) -> RollbackQuerySet:
        return self.filter(build_purpose_filter(*purposes))

    def backward(self) -> RollbackQuerySet:
        return self.with_purpose(*BACKWARD_PURPOSES)

    def remedies(self) -> RollbackQuerySet:
        return self.with_purpose(*REMEDY_PURPOSES)

    def list_open(self) -> list[Rollback]:
        """Return the runs that are in progress or could still be approved. An outdated proposal is neither."""
        runs = self.filter(state__in=sorted({*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL}))
        return [run for run in runs.select_related("environment", "approval_request") if not run.is_outdated]

    def first_open(self) -> Rollback | None:
        return next(iter(self.list_open()), None)

    def latest_per_environment(self) -> RollbackQuerySet:
        """Exclude runs superseded by a later run in the same environment that is active or has called a provider."""
        later_runs = Rollback.objects.filter(
            environment=OuterRef("environment"), approved_at__gt=OuterRef("approved_at")
        )
        is_active = Q(state__in=sorted(ACTIVE_STATES))
        has_sent_request = Q(first_call_at__isnull=False)
        successors = later_runs.filter(is_active | has_sent_request)
        return self.exclude(Exists(successors))

    def exclude_undecided_assistant_proposals(self) -> RollbackQuerySet:
        """Exclude assistants' proposals on which no person has decided, so that they cannot hold up another run."""
        undecided_states = [RollbackState.AWAITING_APPROVAL, RollbackState.EXPIRED]
        return self.exclude(approval_request__via_assistant=True, state__in=undecided_states)

    def made_worse(self) -> RollbackQuerySet:
        """Rollbacks that made things worse, unless their target was then repaired."""
        return self.filter(match_made_worse())

    def first_per_group(self) -> RollbackQuerySet:
        """Keep one of these runs for each coordinated rollback, to represent it in a list."""
        earlier_members = self.filter(group=OuterRef("group"), number__lt=OuterRef("number"))
        return self.filter(Q(group=None) | ~Exists(earlier_members))

    def visible_to(self, person: Principal) -> RollbackQuerySet:
        return cast(RollbackQuerySet, filter_visible_to(self, person))


class Rollback(OrganisationRow):
    """One run of a plan against one environment. `purpose` says what it is for, which `kind` alone does not.

    A member of a coordinated rollback has a `group` and a `group_stage`. Once it is `reserved`, no other run can start
    in its environment, even while it is still queued for its stage. The run of an unattended drill undoes its changes
    before it ends, and can then succeed while `compensating`. `target` is only a stand-in unless the plan switches the
    release.
    """

    number = models.PositiveIntegerField()
    kind = models.CharField(max_length=12, default="rollback")
    incident = TenantForeignKey("incidents.Incident", related_name="rollbacks")
    service = TenantForeignKey("deployments.Service", related_name="rollbacks")
    environment = TenantForeignKey("deployments.Environment", related_name="rollbacks")
    revision = TenantForeignKey("playbooks.Revision", related_name="rollbacks")
    target = TenantForeignKey("deployments.Deployment", related_name="+")
    previous = TenantForeignKey("deployments.Deployment", null=True, related_name="+")
    inputs = models.JSONField(default=dict)
    requester = TenantForeignKey("accounts.Person", related_name="+")
    plan = TenantForeignKey(Plan, related_name="rollbacks")
    plan_hash = models.CharField(max_length=64)
    approval_request = TenantForeignKey("approvals.ApprovalRequest", related_name="+", db_column="question_id")
    state = models.CharField(max_length=20, choices=RollbackState, default=RollbackState.AWAITING_APPROVAL)
    group = TenantForeignKey(RollbackGroup, null=True, related_name="members")
    group_stage = models.PositiveSmallIntegerField(default=0, db_default=0)
    reserved = models.BooleanField(default=False, db_default=False)
    reason = models.TextField(blank=True)  # why it needs an operator, failed or was cancelled
    fence = models.BigIntegerField(default=0)
    lease_owner = models.CharField(max_length=200, blank=True)
    lease_expires_at = models.DateTimeField(null=True)
    lease_epoch = models.PositiveIntegerField(default=0)  # schema epoch of the lease owner
    accepted_versions = models.JSONField(  # connection → version, for credentials replaced since planning
        default=dict, db_default=Value({}, models.JSONField())
    )
    decisions = models.PositiveIntegerField(default=0, editable=False)  # operator writes, counted by Postgres
    wake_at = models.DateTimeField(null=True)
    pause_requested = models.BooleanField(default=False)
    # The start of the current wait, and the total of earlier waits since the last attempt. See paused_runs.py.
    paused_at = models.DateTimeField(null=True)
    wait_duration = models.DurationField(default=timedelta(0), db_default=timedelta(0))
    approval_renewed_at = models.DateTimeField(null=True)
    cancel_requested = models.BooleanField(default=False)
    compensating = models.BooleanField(default=False)
    is_unattended_drill = models.BooleanField(default=False, db_default=False)
    proposed_at = models.DateTimeField()
    approved_at = models.DateTimeField(null=True)
    first_call_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    effects: JSONOf[list[StoredEffect] | None] = models.JSONField(null=True)  # read them with `get_effects`
    stored_outcome = models.JSONField(null=True)  # read it as `outcome`
    is_being_assessed = models.BooleanField(default=False, db_default=False)  # the outcome can still change
    undoes_id = models.UUIDField(null=True)  # the restore or harmful rollback that this run reverses
    restores_flags_of = models.UUIDField(null=True)  # the run whose flags this one turns back on

    objects = RollbackQuerySet.as_manager()
    prefetched_conditions: list[Condition] | None = None  # see `prefetch_conditions`

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_rollback_per_number"),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(state__in=sorted(EXCLUSIVE_STATES)) | Q(state="queued", reserved=True),
                name="one_active_rollback_per_environment",
            ),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(group__isnull=False) & ~Q(state__in=sorted(FINAL_STATES)),
                name="one_group_per_environment",
            ),
            models.CheckConstraint(
                condition=Q(group=None, group_stage=0, reserved=False) | Q(group__isnull=False, group_stage__gt=0),
                name="only_group_members_have_a_stage",
            ),
            models.CheckConstraint(condition=Q(state__in=sorted(RollbackState.values)), name="rollback_state_is_valid"),
        ]
        indexes = [
            models.Index(fields=["wake_at"], name="rollbacks_due", condition=Q(state__in=sorted(ACTIVE_STATES))),
            models.Index(fields=["organisation", "-proposed_at", "-id"], name="rollbacks_newest_first"),
            models.Index(fields=["organisation", "-approved_at", "-id"], name="rollbacks_last_approved_first"),
            models.Index(fields=["approved_at"], name="rollbacks_being_assessed", condition=Q(is_being_assessed=True)),
        ]
        ordering = ["-proposed_at"]

    def __str__(self) -> str:
        return self.reference

    @property
    def reference(self) -> str:
        """The human-readable identifier, such as RB-7."""
        return f"RB-{self.number}"

    @property
    def purpose(self) -> RunPurpose:
        return RunPurpose.derive(self.kind, self.undoes_id, self.restores_flags_of)

    @property
    def title(self) -> str:
        return self.approval_request.title

    @property
    def requester_name(self) -> str:
        return SYSTEM.name if self.approval_request.is_automatic else self.requester.name

    @property
    def group_or_self(self) -> RollbackGroup | Rollback:
        """What a list shows for this run. Both types have a reference, title, state, URL and timestamps."""
        return self.group or self

    def get_absolute_url(self) -> str:
        return reverse("rollbacks:detail", args=[self.pk])

    def is_stale_in(self, environment: Environment) -> bool:
        """Return whether the plan is outdated, because the release that it replaces (`previous`) has changed."""
        # A rollback of only configuration or data keeps the release, so its target is the same as `previous`.
        rolls_back_release = self.purpose.is_backward and self.target_id != self.previous_id
        if rolls_back_release and environment.desired_id is not None:  # a rollout is in progress
            release_to_replace = environment.rollback_source(self.target)  # the live or the incoming one
            return release_to_replace != self.previous
        return environment.live_id != self.previous_id

    @property
    def is_outdated(self) -> bool:
        """Whether it is a proposal that cannot be approved until its plan is updated. It must block nothing."""
        if self.state != RollbackState.AWAITING_APPROVAL:
            return False
        return self.approval_request.state == ApprovalState.VOID or self.is_stale_in(self.environment)

    @property
    def has_successor(self) -> bool:
        """Whether a later run in the same environment is active or has sent a request. One query."""
        return not Rollback.objects.filter(pk=self.pk).latest_per_environment().exists()

    @property
    def outcome(self) -> RunOutcome | None:
        return RunOutcome.parse(self.stored_outcome) if self.stored_outcome else None

    @property
    def made_worse(self) -> bool:
        """Whether the run made things worse. It stays true after an undo."""
        outcome = self.outcome
        return outcome is not None and outcome.made_worse

    @property
    def result_label(self) -> str:
        return "Made things worse" if self.made_worse else self.get_state_display()

    @property
    def is_still_worse(self) -> bool:
        """Whether the run made things worse, and the condition that showed it is still open."""
        outcome = self.outcome
        if outcome is None or not outcome.is_worse or not self.is_outcome_current:
            return False
        span = self._find_span(select_worsened(outcome, self._list_later_conditions()))
        return span.is_open if span else self.is_being_assessed  # its condition can open after the verdict

    @property
    def is_still_failing(self) -> bool:
        """Whether what failed when the run was assessed has not ended. A later failure has nothing to do with it."""
        span = self._find_span(self._list_later_conditions()) if self.is_outcome_current else None
        return span is not None and span.is_open

    @property
    def has_target_recovered(self) -> bool:
        """Whether the target failed, and then recovered without another switch."""
        outcome = self.outcome
        if outcome is None or outcome.has_ended or not outcome.has_left_failure or self.purpose.restores_known_fault:
            return outcome is not None and outcome.has_target_recovered
        span = self._find_span(self._list_later_conditions())
        if span is None or span.recovered_at is None:
            return False
        switches = self.environment.live_periods.filter(started_at__range=(self.approved_at, span.recovered_at))
        later_runs = self.environment.rollbacks.filter(number__gt=self.number, first_call_at__lte=span.recovered_at)
        return switches.count() == 1 and not later_runs.exists()

    @property
    def is_outcome_current(self) -> bool:
        """Whether the release that the outcome describes has not been replaced since."""
        outcome, environment = self.outcome, self.environment
        if outcome is None or outcome.has_ended or environment.archived_at or not self.is_target_in_place:
            return False
        assert environment.live_since is not None
        if environment.live_since <= self._assessed_at:
            return True
        # A crashing target can be recorded as live long after the switch. That replaces nothing.
        later_runs = environment.rollbacks.filter(first_call_at__lte=environment.live_since)
        has_switched = Q(target=self.target_id) | (Q(state=RollbackState.SUCCEEDED) & ~Q(target=F("previous")))
        return not later_runs.filter(has_switched, approved_at__gt=self.approved_at).exists()

    @property
    def _assessed_at(self) -> datetime:
        """Earlier versions did not store it, so every condition so far counts."""
        seconds = self.outcome.assessed_after_seconds if self.outcome else None
        if seconds is None or self.approved_at is None:
            return timezone.now()
        return adjust_time(self.approved_at) + timedelta(seconds=seconds)

    def _find_span(self, conditions: list[Condition]) -> FailureSpan | None:
        return find_span(conditions, self._assessed_at)

    def _list_later_conditions(self) -> list[Condition]:
        """Return the conditions that are open, or were seen after the run's first request."""
        since = adjust_time(self.first_call_at or self.approved_at or self.proposed_at)
        conditions = self.prefetched_conditions
        if conditions is None:
            from apps.health.conditions import list_conditions  # too slow to import with the models

            conditions = list_conditions([self.environment_id], since)[self.environment_id]
        return [row for row in conditions if row.is_open or row.last_seen_at > since]

    @property
    def is_target_in_place(self) -> bool:
        """Whether no release but the target has gone live since the approval. The target may never have started."""
        live, live_since = self.environment.live, self.environment.live_since
        if live is None or live_since is None or self.approved_at is None:
            return False
        return live_since < self.approved_at or self.is_target(live)

    def is_target(self, deployment: Deployment) -> bool:
        """Return True for the target, and for a redeployment of it, which is how some hosts roll back."""
        if deployment.pk == self.target_id:
            return True
        return deployment.has_same_release(self.target) and not deployment.has_same_release(self.previous)

    def list_remaining_steps(self) -> list[Step]:
        return [step for step in self.steps.order_by("position") if not step.is_finished]

    def is_only_monitoring(self) -> bool:
        """Return True if the run has made all its changes and is only confirming that a check keeps passing."""
        is_stopping = self.pause_requested or self.cancel_requested or self.compensating
        if self.state != RollbackState.RUNNING or is_stopping:
            return False
        remaining_steps = self.list_remaining_steps()
        if not remaining_steps:
            return False
        current_step = remaining_steps[0]
        is_confirming = current_step.state == StepState.RUNNING and bool(current_step.hold_progress)
        return is_confirming and all(step.is_passive for step in remaining_steps)


class Step(OrganisationRow):
    """The execution state of one step of the plan."""

    rollback = TenantForeignKey(Rollback, related_name="steps", db_index=False)
    position = models.PositiveSmallIntegerField()
    name = models.CharField(max_length=200)
    kind = models.CharField(max_length=12)  # a `StepKind` value
    role = models.CharField(max_length=20, blank=True)
    provider = models.CharField(max_length=40, blank=True)
    action = models.CharField(max_length=60, blank=True)
    on_failure = models.CharField(max_length=12, default="halt")
    typical_seconds = models.FloatField(default=0, db_column="usual_seconds")
    timeout_seconds = models.FloatField(default=0, db_column="gives_up_seconds")
    state = models.CharField(max_length=12, choices=StepState, default=StepState.PENDING)
    started_at = models.DateTimeField(null=True)
    applied_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    message = models.TextField(blank=True)
    cause = models.JSONField(null=True)  # the provider error that stopped it or its undo; see causes.py
    indicators: JSONOf[dict[str, Indicator]] = models.JSONField(default=dict, db_column="lamps")
    readings: JSONOf[list[StoredReading]] = models.JSONField(default=list, db_column="proof")
    baseline: JSONOf[StepBaseline] = models.JSONField(default=dict)
    hold_progress: JSONOf[StoredHold | None] = models.JSONField(null=True, db_column="holding")
    compensated = models.BooleanField(default=False)  # the undo is verified, not just requested
    undo_until = models.DateTimeField(null=True)  # deadline for verifying an accepted undo
    max_attempts = models.PositiveSmallIntegerField(default=5)
    # At the last Retry: the latest attempt number of each "kind:part", and the highest of them. Earlier versions
    # stored only the highest.
    reviewed_attempts = models.JSONField(null=True)
    last_reviewed_attempt = models.PositiveSmallIntegerField(default=0, db_column="allowed_after")
    approval_state = models.CharField(
        max_length=8, choices=StepApprovalState, default=StepApprovalState.NONE, blank=True, db_column="agreement"
    )
    approval_request = TenantForeignKey(
        "approvals.ApprovalRequest", null=True, related_name="+", db_column="question_id"
    )  # its latest approval request

    class Meta:
        ordering = ["position"]
        constraints = [
            models.UniqueConstraint(fields=["rollback", "position"], name="one_step_per_position"),
            models.CheckConstraint(condition=Q(state__in=sorted(StepState.values)), name="step_state_is_valid"),
        ]

    def get_absolute_url(self) -> str:
        return f"{reverse('rollbacks:detail', args=[self.rollback_id])}#step-{self.position}"

    @property
    def can_end_early(self) -> bool:
        """Whether this is a passing check that only has to keep passing."""
        return self.state == StepState.RUNNING and bool(self.hold_progress and self.hold_progress["since"])

    @property
    def is_done(self) -> bool:
        """Whether the step succeeded or was skipped."""
        return self.state in DONE_STEP_STATES

    @property
    def is_finished(self) -> bool:
        """Whether the run may move past this step: it is done, or it failed with `on_failure` set to "continue"."""
        return self.is_done or (self.state == StepState.FAILED and self.on_failure == "continue")

    @property
    def is_passive(self) -> bool:
        """Whether the step is a check, or a notification that has not started."""
        return self.kind == StepKind.CHECK or (
            self.kind == StepKind.ACTION and self.state == StepState.PENDING and self.role in NOTIFICATION_ROLES
        )

    @property
    def is_conclusive(self) -> bool:
        """Whether the step's success makes a manual check unnecessary."""
        is_row_count_check = "before" in self.baseline
        has_counts_from_before_release = "released" in self.baseline
        return not is_row_count_check or has_counts_from_before_release


class FollowUpStage(OrganisationRow):
    """A period after a run in which the plan's follow-up checks are run."""

    rollback = TenantForeignKey(Rollback, related_name="stages", db_index=False)
    position = models.PositiveSmallIntegerField()
    title = models.CharField(max_length=200)
    checks = models.JSONField(default=list)  # as defined in the approved plan
    begins_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    state = models.CharField(max_length=12, choices=StageState, default=StageState.WAITING)
    results: JSONOf[dict[str, StoredCheckStatus]] = models.JSONField(default=dict, db_column="seen")  # by check name
    message = models.TextField(blank=True)
    wake_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "rollbacks_stage"
        ordering = ["position"]
        constraints = [
            models.UniqueConstraint(fields=["rollback", "position"], name="one_stage_per_position"),
            models.CheckConstraint(
                condition=Q(state__in=sorted(StageState.values)), name="follow_up_stage_state_is_valid"
            ),
        ]
        indexes = [models.Index(fields=["wake_at"], name="stages_due", condition=Q(finished_at=None))]
