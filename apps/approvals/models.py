"""Models for approval requests, approver slots, votes, rules, the baseline, escalation and break-glass."""

from datetime import datetime
from functools import cached_property

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q
from django.db.models.functions import Now
from django.urls import reverse
from django.utils import timezone

from apps.timeline.audit_log import ASSISTANT_LABEL, SYSTEM
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class ApprovalState(models.TextChoices):
    """The state of an approval request. Every state except `OPEN` is final. Labels are used inside sentences."""

    OPEN = "open", "open"
    GRANTED = "granted", "approved"
    REJECTED = "rejected", "rejected"
    EXPIRED = "expired", "expired"
    VOID = "void", "withdrawn"


class JointApproval(OrganisationRow):
    """Several approval requests that are decided together: each approver decides once, and all are granted or none.

    Each request keeps its own rule, scope and votes. `content_hash` covers the content of all of them.
    """

    title = models.CharField(max_length=300)
    content_hash = models.CharField(max_length=64)

    def __str__(self) -> str:
        return self.title


class ApprovalRequest(OrganisationRow):
    """An approval request for content identified by its hash. The subject refers to the request, not the reverse.

    The involved people are those who triggered an automatic rollback request. Their approval counts only together with
    that of an uninvolved person. If the portal made the request, `requester` is the user whose permissions it used.
    """

    kind = models.CharField(max_length=40)
    title = models.CharField(max_length=300)
    url = models.CharField(max_length=300)
    subject_kind = models.CharField(max_length=40)
    subject_id = models.CharField(max_length=64)
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="+")
    service = TenantForeignKey("deployments.Service", null=True, related_name="+")
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="+")
    required_permission = models.CharField(
        max_length=40, default="approve", db_column="right"
    )  # permission needed to vote, in the request's scope
    break_glass = TenantForeignKey(
        "approvals.BreakGlass", null=True, related_name="approval_requests"
    )  # the use of break-glass that granted it
    pre_approval = TenantForeignKey(
        "self", null=True, related_name="counted_for", db_column="beforehand_id"
    )  # the pre-approval whose votes count for this request
    joint = TenantForeignKey(JointApproval, null=True, related_name="requests")
    confirmed_by = TenantForeignKey(
        "accounts.Person", null=True, related_name="+", db_index=False
    )  # who confirmed a joint request, an assistant's proposal or a self-approval, if it needs no approver
    requester = TenantForeignKey("accounts.Person", related_name="approval_requests")
    needs_confirmation = models.BooleanField(default=False, db_default=False)  # see requests/confirmation.py
    via_assistant = models.BooleanField(default=False, db_default=False)  # made through the MCP server
    is_automatic = models.BooleanField(default=False, db_default=False)  # made by the portal
    monitor_owner_id = models.UUIDField(null=True)  # if that is their only involvement; see voters/monitor_owner.py
    involved_ids = ArrayField(
        models.UUIDField(),
        default=list,
        db_default=models.Value([], ArrayField(models.UUIDField())),
        db_column="involved",
    )
    involvement_by_person = models.JSONField(
        default=dict, db_default=models.Value({}, models.JSONField()), db_column="causes"
    )
    content_hash = models.CharField(max_length=64)
    rule = models.JSONField(default=dict)
    rule_reason = models.CharField(max_length=300, blank=True)
    # The requester's own words. They are internal, and not covered by `content_hash`.
    request_reason = models.TextField(blank=True, default="", db_default="")
    losses = models.JSONField(default=list)
    risks = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))  # accepted like `losses`
    confirmation_text = models.CharField(max_length=100, blank=True, db_column="confirm")
    state = models.CharField(max_length=12, default=ApprovalState.OPEN)
    requested_at = models.DateTimeField(db_column="asked_at")  # database clock, like `expires_at`
    due_at = models.DateTimeField(null=True)
    expires_at = models.DateTimeField()
    overdue_recorded_at = models.DateTimeField(null=True)
    decided_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "approvals_question"
        constraints = [
            models.CheckConstraint(
                condition=Q(state__in=["open", "granted", "rejected", "expired", "void"]),
                name="approval_request_state_is_valid",
            ),
            models.UniqueConstraint(fields=["organisation", "id", "content_hash"], name="unique_request_and_hash"),
            models.UniqueConstraint(
                fields=["organisation", "id", "requester", "content_hash"],
                name="unique_request_requester_and_hash",
            ),
            models.CheckConstraint(
                condition=Q(via_assistant=False) | Q(joint=None, pre_approval=None),
                name="assistant_proposal_has_own_decision",
            ),
        ]
        indexes = [models.Index(fields=["organisation", "state", "due_at"], name="approval_requests_by_state")]

    def __str__(self) -> str:
        return self.title

    @property
    def vote_source(self) -> "ApprovalRequest":
        """The request whose votes count: its pre-approval if it has one, otherwise itself."""
        return self.pre_approval or self

    @property
    def is_self_approval(self) -> bool:
        """Whether it needs no votes because the requester worked alone when it was made."""
        return bool(self.rule.get("self_approval"))

    @property
    def decision_hash(self) -> str:
        """The hash that a decision must name: that of its joint approval if it has one, otherwise its own."""
        return (self.joint or self).content_hash

    @property
    def decision_title(self) -> str:
        """The title of what a decision covers: its joint approval if it has one, otherwise itself."""
        return (self.joint or self).title

    @property
    def accepted_names(self) -> list[list[str]]:
        """For each service to confirm, what an approver may type: its name, then its current and former slugs."""
        if not self.confirmation_text:
            return []
        service = self.environment.service if self.environment else self.service
        if service is None or self.confirmation_text not in service.known_slugs:
            return [[self.confirmation_text]]
        return [[service.name, *sorted(service.known_slugs)]]

    @cached_property
    def confirmation_name(self) -> str:
        """What approvers are asked to type, or "". `confirmation_text` is the slug that API clients send."""
        return ", ".join(names[0] for names in self.accepted_names)

    @property
    def requester_name(self) -> str:
        """Who made the request: the portal or a user."""
        return SYSTEM.name if self.is_automatic else self.requester.name

    @property
    def requester_label(self) -> str:
        return f"{self.requester_name} {ASSISTANT_LABEL}" if self.via_assistant else self.requester_name

    @property
    def awaits_assistant_owner(self) -> bool:
        """Whether an assistant made the request, and its owner has to confirm or start it while it is open."""
        return self.via_assistant and (self.needs_confirmation or not self.slots.all())

    def is_open_at(self, now: datetime) -> bool:
        """Return whether it can still be decided. An expired request stays open until a periodic task closes it."""
        return self.state == ApprovalState.OPEN and now < self.expires_at

    @property
    def is_overdue(self) -> bool:
        """Whether the due time has passed. Votes still count until the request expires."""
        return self.due_at is not None and self.due_at <= timezone.now()

    @property
    def current_deadline(self) -> datetime:
        """The end of the running countdown: the due time, or the expiry once overdue."""
        return self.expires_at if self.due_at is None or self.is_overdue else self.due_at


class ApproverSlot(OrganisationRow):
    """An approver slot: one required vote and the roles that may cast it. Empty `roles` allows any permitted voter.

    `substitutes` is a snapshot of the roles' substitutes at request time. They may vote from `substitutes_from`.
    """

    approval_request = TenantForeignKey(
        ApprovalRequest, related_name="slots", on_delete=models.CASCADE, db_column="question_id"
    )
    position = models.PositiveSmallIntegerField()
    roles = ArrayField(models.CharField(max_length=60))
    permission = models.CharField(max_length=40, blank=True, default="", db_default="")  # empty: the request's
    substitutes = ArrayField(models.UUIDField(), default=list)
    substitutes_from = models.DateTimeField(null=True)

    class Meta:
        db_table = "approvals_seat"
        constraints = [
            models.UniqueConstraint(fields=["approval_request", "position"], name="one_approver_slot_per_position"),
            models.CheckConstraint(
                condition=Q(permission="") | Q(position__gt=1), name="first_slot_needs_request_permission"
            ),
        ]
        ordering = ["position"]

    def get_permission(self, approval_request: ApprovalRequest) -> str:
        """Return the permission that the voter needs. The request is passed in to save a query."""
        return self.permission or approval_request.required_permission


class ActiveVoteManager(models.Manager["Vote"]):
    """The default manager. It excludes withdrawn votes, which no count or page should include."""

    def get_queryset(self) -> models.QuerySet["Vote"]:
        return super().get_queryset().filter(withdrawn_at=None)


class Vote(OrganisationRow):
    """One person's decision in one approver slot, bound to a content hash.

    `requester_id` is denormalised so that a check constraint can reject self-approval. Postgres accepts
    `is_requester_exempt` only from a monitor's owner. `cast_at` always comes from the database clock.
    """

    approval_request = TenantForeignKey(
        ApprovalRequest, related_name="votes", on_delete=models.CASCADE, db_column="question_id"
    )
    slot = TenantForeignKey(ApproverSlot, related_name="votes", on_delete=models.CASCADE, db_column="seat_id")
    person = TenantForeignKey("accounts.Person", related_name="votes")
    requester_id = models.UUIDField()
    is_requester_exempt = models.BooleanField(default=False, db_default=False)
    content_hash = models.CharField(max_length=64)
    decision = models.CharField(max_length=8)
    role = models.CharField(max_length=60)
    note = models.TextField(blank=True)
    accepts = models.JSONField(default=list)
    cast_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField()
    consumed_at = models.DateTimeField(null=True)
    withdrawn_at = models.DateTimeField(null=True)
    withdrawal_reason = models.CharField(
        max_length=300, blank=True, default="", db_default="", db_column="withdrawn_because"
    )  # empty: by the voter

    objects = ActiveVoteManager()
    all_objects = models.Manager["Vote"]()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["approval_request", "person"], condition=Q(withdrawn_at=None), name="one_vote_per_person"
            ),
            models.UniqueConstraint(
                fields=["approval_request", "slot"], condition=Q(withdrawn_at=None), name="one_vote_per_approver_slot"
            ),
            models.CheckConstraint(condition=Q(decision__in=["approve", "reject"]), name="vote_decision_is_valid"),
            models.CheckConstraint(
                condition=~Q(person=F("requester_id")) | Q(is_requester_exempt=True), name="no_vote_on_own_request"
            ),
        ]
        ordering = ["cast_at"]


class Rule(OrganisationRow):
    """An organisation's approval rule: who must approve what. An empty condition matches everything.

    `required_approvers` is {"all_of": [role], "any_of": [role], "needed": n}; if empty, no approval is needed.
    `escalation_policy` is the escalation policy, [{"minutes": 5, "roles": [role]}]. `acknowledgement_roles` lists the
    roles that must acknowledge an action that needed no approval.

    An inactive rule is retired, unless it is a default rule that waits for the first member of `awaited_role`, a slug.
    """

    name = models.CharField(max_length=200)
    reason = models.CharField(max_length=300, blank=True, db_column="because")
    kinds = ArrayField(models.CharField(max_length=40), default=list)
    severities = ArrayField(models.CharField(max_length=4), default=list)
    procedures = ArrayField(models.CharField(max_length=80), default=list)
    environment_kinds = ArrayField(models.CharField(max_length=40), default=list)
    service = TenantForeignKey("deployments.Service", null=True, related_name="+", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="+", on_delete=models.CASCADE)
    impacts = ArrayField(models.CharField(max_length=40), default=list)
    required_approvers = models.JSONField(default=dict, db_column="demand")
    due_minutes = models.PositiveSmallIntegerField(null=True)
    expires_minutes = models.PositiveSmallIntegerField(null=True)
    escalation_policy = models.JSONField(default=list, db_column="ladder")
    acknowledgement_roles = ArrayField(models.CharField(max_length=60), default=list, db_column="told_after")
    acknowledgement_minutes = models.PositiveSmallIntegerField(default=60, db_column="told_within_minutes")
    active = models.BooleanField(default=True)
    awaited_role = models.CharField(max_length=60, blank=True, default="", db_default="")
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "name"],
                condition=Q(active=True) | ~Q(awaited_role=""),
                name="one_active_rule_per_name",
            ),
            # Earlier versions stored self-approval as a rule without approvers, which would now read as a waiver.
            models.CheckConstraint(
                condition=~Q(active=True, required_approvers__has_key="alone"), name="self_approval_rule_is_retired"
            ),
        ]
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name


class ControlChange(OrganisationRow):
    """A change that weakens an approval control. It is applied as its requester once the request is granted."""

    approval_request = TenantOneToOneField(
        ApprovalRequest, related_name="control_change", on_delete=models.CASCADE, db_column="question_id"
    )
    action = models.CharField(max_length=40, db_column="deed")
    arguments = models.JSONField()
    binding = models.JSONField(default=dict, db_default={})  # see `baseline.binding`


class BaselineAuthority(models.TextChoices):
    """What entitled a baseline to replace the previous one."""

    UPGRADE = "upgrade"
    OPERATOR = "operator"
    SOLE_APPROVER = "sole_approver"
    APPROVAL = "approval"
    RESTRICTION = "restriction"  # it only narrows break-glass


class Baseline(OrganisationRow):
    """An immutable version of everything that decides who must approve, stored as its changes to the previous one.

    `changes` is [{"kind", "subject_id", "part", "content"}], where null content removes an entry. Postgres sets
    `number`, and `hash`, which covers the changes and the previous baseline's hash.
    """

    number = models.PositiveIntegerField(db_default=0)
    changes = models.JSONField()
    hash = models.CharField(max_length=64, db_default="")
    authority = models.CharField(max_length=20)
    person = TenantForeignKey("accounts.Person", null=True, related_name="+", db_index=False)  # the sole approver
    approval_request = TenantForeignKey(ApprovalRequest, null=True, related_name="+", db_index=False)
    created_at = models.DateTimeField(db_default=Now())

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_baseline_per_number"),
            models.CheckConstraint(
                condition=Q(authority__in=BaselineAuthority.values), name="baseline_authority_is_valid"
            ),
        ]


class BaselineEntry(OrganisationRow):
    """One setting of the latest baseline, and the baseline that last changed it. Only a trigger writes these rows."""

    baseline = TenantForeignKey(Baseline, related_name="+", db_index=False)
    kind = models.CharField(max_length=20)
    subject_id = models.UUIDField()
    part = models.TextField()
    content = models.JSONField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "kind", "subject_id", "part"], name="one_baseline_entry_per_setting"
            )
        ]


class EscalationLevel(OrganisationRow):
    """An escalation level: the roles to notify if the request is still open at `at`."""

    approval_request = TenantForeignKey(
        ApprovalRequest, related_name="escalation_levels", on_delete=models.CASCADE, db_column="question_id"
    )
    position = models.PositiveSmallIntegerField()
    roles = ArrayField(models.CharField(max_length=60))
    at = models.DateTimeField()
    reached_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "approvals_rung"
        constraints = [
            models.UniqueConstraint(fields=["approval_request", "position"], name="one_escalation_level_per_position")
        ]
        indexes = [models.Index(fields=["at"], condition=Q(reached_at=None), name="escalation_levels_due")]
        ordering = ["position"]


class PendingAcknowledgement(OrganisationRow):
    """A pending acknowledgement: a person must acknowledge an action that was taken without their approval."""

    approval_request = TenantForeignKey(
        ApprovalRequest, related_name="pending_acknowledgements", on_delete=models.CASCADE, db_column="question_id"
    )
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="+")
    person = TenantForeignKey("accounts.Person", related_name="pending_acknowledgements")
    role = models.CharField(max_length=60, blank=True)
    reason = models.CharField(max_length=300, db_column="because")
    created_at = models.DateTimeField(auto_now_add=True, db_column="owed_at")
    due_at = models.DateTimeField()
    overdue_recorded_at = models.DateTimeField(null=True)
    acknowledged_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "approvals_debt"
        constraints = [
            models.UniqueConstraint(
                fields=["approval_request", "person"], name="one_acknowledgement_per_request_and_person"
            )
        ]
        indexes = [models.Index(fields=["due_at"], condition=Q(acknowledged_at=None), name="acknowledgements_due")]
        ordering = ["due_at"]


class BreakGlass(OrganisationRow):
    """One use of break-glass. For a coordinated rollback, `environment` is the first that it covers.

    A row of an earlier version is a session, which covered the person's uses in one incident until `ends_at`.
    """

    person = TenantForeignKey("accounts.Person", related_name="+")
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="+")
    reason = models.TextField()
    opened_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    reviewed_at = models.DateTimeField(null=True)
    reviewed_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    review = models.TextField(blank=True)

    class Meta:
        constraints = [
            models.CheckConstraint(
                condition=Q(reviewed_by=None) | ~Q(reviewed_by=F("person")), name="no_break_glass_self_review"
            ),
        ]
        ordering = ["-opened_at"]

    def get_absolute_url(self) -> str:
        return reverse("approvals:break_glass", fragment=f"use-{self.pk}")
