"""The tables of rollbacks: the approved plan, the run, its steps, every attempt to change something, and proofs.

The rules about them (order, fence, votes, freezes, final states) are triggers of migration 0002: no code can break
them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Exists, Func, OuterRef, Q, Value
from django.db.models.functions import Coalesce

from apps.accounts.visibility import seen_by
from apps.rollbacks.states import ACTIVE, HOLDING, Agreement, AttemptState, RollbackState, StageState, StepState
from apps.timeline.ids import new_id
from apps.timeline.isolation.foreign_keys import FrequentRow, OrganisationRow, WithinOrganisation

if TYPE_CHECKING:
    from apps.accounts.models import Person
    from apps.deployments.models import Environment


class Plan(OrganisationRow):
    """What people approve: canonical bytes, immutable. The database computes the hash.

    Where somebody was erased from the bytes, `approved_hash` is that of the plan as people approved it.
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
    findings = models.JSONField(default=list)
    planned_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "id", "hash"], name="a_plan_is_its_hash")]


class RollbackQuerySet(models.QuerySet["Rollback"]):
    """The reading vocabulary of rollbacks."""

    def active(self) -> RollbackQuerySet:
        """Rollbacks that were approved and have not ended."""
        return self.filter(state__in=ACTIVE)

    def last_there(self) -> RollbackQuerySet:
        """Leave out those after which a run changes the environment on purpose: it goes on, or has sent something."""
        later = Rollback.objects.filter(environment=OuterRef("environment"), approved_at__gt=OuterRef("approved_at"))
        return self.exclude(Exists(later.filter(Q(state__in=sorted(ACTIVE)) | Q(first_call_at__isnull=False))))

    def visible_to(self, person: Person) -> RollbackQuerySet:
        """Rollbacks of the person's organisation that they may see."""
        return cast(RollbackQuerySet, seen_by(self, person))


class Rollback(OrganisationRow):
    """One run of a plan against one environment. `kind` is rollback, or forward for going forward again."""

    number = models.PositiveIntegerField()
    kind = models.CharField(max_length=12, default="rollback")
    incident = WithinOrganisation("incidents.Incident", related_name="rollbacks")
    service = WithinOrganisation("deployments.Service", related_name="rollbacks")
    environment = WithinOrganisation("deployments.Environment", related_name="rollbacks")
    revision = WithinOrganisation("playbooks.Revision", related_name="rollbacks")
    target = WithinOrganisation("deployments.Deployment", related_name="+")
    previous = WithinOrganisation("deployments.Deployment", null=True, related_name="+")
    inputs = models.JSONField(default=dict)
    requester = WithinOrganisation("accounts.Person", related_name="+")
    plan = WithinOrganisation(Plan, related_name="rollbacks")
    plan_hash = models.CharField(max_length=64)
    question = WithinOrganisation("approvals.Question", related_name="+")
    state = models.CharField(max_length=20, choices=RollbackState, default=RollbackState.AWAITING_APPROVAL)
    reason = models.TextField(blank=True)  # why it waits for a person, failed, was cancelled …
    fence = models.BigIntegerField(default=0)
    lease_owner = models.CharField(max_length=200, blank=True)
    lease_expires_at = models.DateTimeField(null=True)
    lease_epoch = models.PositiveIntegerField(default=0)  # of the code that took it; see epoch.py
    accepted_versions = (
        models.JSONField(  # connection → version, where credentials were replaced since the plan was made
            default=dict, db_default=Value({}, models.JSONField())
        )
    )
    decisions = models.PositiveIntegerField(default=0, editable=False)  # counted by Postgres: what people wrote
    wake_at = models.DateTimeField(null=True)
    pause_requested = models.BooleanField(default=False)
    paused_at = models.DateTimeField(null=True)  # when somebody asked for it; see paused_runs.py
    cancel_requested = models.BooleanField(default=False)
    compensating = models.BooleanField(default=False)
    proposed_at = models.DateTimeField()
    approved_at = models.DateTimeField(null=True)
    first_call_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)

    objects = RollbackQuerySet.as_manager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_rollback_per_number"),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(state__in=sorted(HOLDING)),
                name="one_active_rollback_per_environment",
            ),
            models.CheckConstraint(
                condition=Q(state__in=sorted(RollbackState.values)), name="a_rollback_has_a_known_state"
            ),
        ]
        indexes = [
            models.Index(fields=["wake_at"], name="rollbacks_due", condition=Q(state__in=sorted(ACTIVE))),
            models.Index(fields=["organisation", "-proposed_at", "-id"], name="rollbacks_newest_first"),
            models.Index(fields=["organisation", "-approved_at", "-id"], name="rollbacks_last_approved_first"),
        ]
        ordering = ["-proposed_at"]

    def __str__(self) -> str:
        return f"{self.service} → {self.target}"

    @property
    def reference(self) -> str:
        """The name people say aloud: RB-7."""
        return f"RB-{self.number}"

    def is_stale_in(self, environment: Environment) -> bool:
        """Return whether `environment` has moved away from the release that the plan replaces."""
        if self.kind != "rollback" or self.target_id == self.previous_id or environment.desired_id is None:
            return environment.live_id != self.previous_id
        return environment.rollback_source(self.target) != self.previous

    @property
    def is_followed(self) -> bool:
        """Whether a later run changes its environment on purpose. One query."""
        return not Rollback.objects.filter(pk=self.pk).last_there().exists()


class Step(OrganisationRow):
    """One line of the plan, as it goes."""

    rollback = WithinOrganisation(Rollback, related_name="steps", db_index=False)
    position = models.PositiveSmallIntegerField()
    name = models.CharField(max_length=200)
    kind = models.CharField(max_length=12)  # action, check, human, gate
    role = models.CharField(max_length=20, blank=True)
    provider = models.CharField(max_length=40, blank=True)
    action = models.CharField(max_length=60, blank=True)
    on_failure = models.CharField(max_length=12, default="halt")
    usual_seconds = models.FloatField(default=0)
    gives_up_seconds = models.FloatField(default=0)
    state = models.CharField(max_length=12, choices=StepState, default=StepState.PENDING)
    started_at = models.DateTimeField(null=True)
    applied_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    message = models.TextField(blank=True)
    lamps = models.JSONField(default=dict)  # requested, accepted, serving: {state, text, at}
    proof = models.JSONField(default=list)  # [{mark, text}]
    baseline = models.JSONField(default=dict)
    holding = models.JSONField(null=True)  # of a check that must go on holding, see holding.py
    compensated = models.BooleanField(default=False)  # seen to be undone, not only asked for
    undo_until = models.DateTimeField(null=True)  # its undoing was accepted, and has to show by then
    max_attempts = models.PositiveSmallIntegerField(default=5)
    allowed_after = models.PositiveSmallIntegerField(default=0)  # attempts up to this one were looked at by a person
    agreement = models.CharField(max_length=8, choices=Agreement, default=Agreement.NONE, blank=True)  # see 0008
    question = WithinOrganisation("approvals.Question", null=True, related_name="+")  # the newest about beginning it

    class Meta:
        ordering = ["position"]
        constraints = [
            models.UniqueConstraint(fields=["rollback", "position"], name="one_step_per_position"),
            models.CheckConstraint(condition=Q(state__in=sorted(StepState.values)), name="a_step_has_a_known_state"),
        ]

    @property
    def is_done(self) -> bool:
        """Whether it has succeeded or was left out."""
        return self.state in {StepState.SUCCEEDED, StepState.SKIPPED}

    @property
    def is_over(self) -> bool:
        """Whether the run goes on behind it: it is done, or has failed where the plan can do without it."""
        return self.is_done or (self.state == StepState.FAILED and self.on_failure == "continue")

    @property
    def proves_all(self) -> bool:
        """Whether nobody has to look by hand once it has succeeded: rows were compared with before the release."""
        return "before" not in self.baseline or "released" in self.baseline


class Stage(OrganisationRow):
    """A time after a run in which its plan has it proven again that all is well."""

    rollback = WithinOrganisation(Rollback, related_name="stages", db_index=False)
    position = models.PositiveSmallIntegerField()
    title = models.CharField(max_length=200)
    checks = models.JSONField(default=list)  # as the approved plan says them
    begins_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    state = models.CharField(max_length=12, choices=StageState, default=StageState.WAITING)
    seen = models.JSONField(default=dict)  # the newest word of each check, see judging_stages.py
    message = models.TextField(blank=True)
    wake_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["position"]
        constraints = [
            models.UniqueConstraint(fields=["rollback", "position"], name="one_stage_per_position"),
            models.CheckConstraint(condition=Q(state__in=sorted(StageState.values)), name="a_stage_has_a_known_state"),
        ]
        indexes = [models.Index(fields=["wake_at"], name="stages_due", condition=Q(finished_at=None))]


class Attempt(FrequentRow):
    """One intended request to the outside: written before it is sent, closed with what became of it. Never deleted."""

    rollback = WithinOrganisation(Rollback, related_name="attempts")
    step = WithinOrganisation(Step, related_name="attempts", db_index=False)
    position = models.PositiveSmallIntegerField()
    kind = models.CharField(max_length=12, default="apply")
    part = models.CharField(max_length=200, blank=True)
    number = models.PositiveSmallIntegerField()
    fence = models.BigIntegerField()
    owner = models.CharField(max_length=200, blank=True)  # the process that may send it
    idempotency_key = models.CharField(max_length=64)
    request_digest = models.CharField(max_length=64)
    baseline = models.JSONField(default=dict)
    state = models.CharField(max_length=24, choices=AttemptState, default=AttemptState.IN_FLIGHT)
    intended_at = models.DateTimeField()
    send_before = models.DateTimeField()  # reconcile waits for it: nothing can be sent later
    sent_at = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)
    status = models.PositiveSmallIntegerField(null=True)
    message = models.TextField(blank=True)
    retryable = models.BooleanField(default=False)
    needs_operator = models.BooleanField(default=False)
    retry_at = models.DateTimeField(null=True)
    evidence = models.JSONField(default=dict)

    class Meta:
        ordering = ["position", "kind", "part", "number"]
        constraints = [
            models.UniqueConstraint(fields=["step", "kind", "part", "number"], name="one_attempt_per_number"),
            models.UniqueConstraint(
                fields=["rollback"],
                condition=Q(state__in=["in_flight", "ambiguous"]),
                name="one_open_attempt",
            ),
            models.UniqueConstraint(
                fields=["step", "kind", "part"],
                condition=Q(state__in=["succeeded", "reconciled_applied"]),
                name="one_effect",
            ),
        ]


class AttemptEvidence(OrganisationRow):
    """Inbox for results that came too late to close their attempt. Append-only, needs no fence."""

    attempt = WithinOrganisation(Attempt, related_name="late_evidence")
    at = models.DateTimeField(auto_now_add=True)
    outcome = models.CharField(max_length=16)
    message = models.TextField(blank=True)
    details = models.JSONField(default=dict)


class LogLine(FrequentRow):
    """One numbered line of what was sent, answered and seen, without secrets."""

    rollback = WithinOrganisation(Rollback, related_name="log_lines", db_index=False)
    number = models.PositiveIntegerField()
    position = models.PositiveSmallIntegerField()
    at = models.DateTimeField()
    direction = models.CharField(max_length=4, blank=True)  # → sent, ← answered, or empty
    text = models.TextField()

    class Meta:
        ordering = ["number"]
        constraints = [models.UniqueConstraint(fields=["rollback", "number"], name="one_log_line_per_number")]


class RowCount(OrganisationRow):
    """How many rows a database of production had at a time. Without `counts` it is being counted, or told nothing."""

    environment = WithinOrganisation("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    question = models.CharField(max_length=120)  # the connection and what was asked, see verification/kept_counts.py
    counts = models.JSONField(null=True)
    counted_at = models.DateTimeField()
    next_at = models.DateTimeField()

    class Meta:
        indexes = [models.Index(fields=["environment", "question", "-counted_at"], name="row_counts_newest_first")]


class Worker(models.Model):
    """A worker process that is alive: its heartbeat, and which code it runs."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    owner = models.CharField(max_length=200, unique=True)
    started_at = models.DateTimeField()
    beat_at = models.DateTimeField()
    schema_epoch = models.PositiveIntegerField(default=1)
    details: Any = models.JSONField(default=dict)

    def __str__(self) -> str:
        return self.owner


class Ground(models.Model):
    """What the database stood on when a worker last looked: its cluster and that cluster's timeline. One row."""

    stands_on = models.CharField(max_length=80)

    class Meta:
        constraints = [models.CheckConstraint(condition=Q(id=1), name="there_is_one_ground")]

    def __str__(self) -> str:
        return self.stands_on


class KnownKeys(models.Model):
    """With which keys this database is used: fingerprints, and the name that cookies carry. One row."""

    secret_key = models.CharField(max_length=64)
    encryption_keys: Any = ArrayField(models.CharField(max_length=64))  # all that ever sealed anything, newest first
    instance = models.TextField()

    class Meta:
        constraints = [models.CheckConstraint(condition=Q(id=1), name="there_is_one_set_of_keys")]

    def __str__(self) -> str:
        return self.instance
