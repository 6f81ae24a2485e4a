"""The model for coordinated rollbacks, which order several runs into stages under one approval."""

from __future__ import annotations

from typing import TYPE_CHECKING

from django.db import models
from django.db.models import Exists, F, OuterRef, Q
from django.urls import reverse

from apps.accounts.permissions import filter_visible_to
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey

if TYPE_CHECKING:
    from apps.accounts.permissions import Principal


class RollbackGroupQuerySet(models.QuerySet["RollbackGroup"]):
    def unfinished(self) -> RollbackGroupQuerySet:
        """Groups that await approval or have not ended."""
        return self.filter(finished_at=None)

    def visible_to(self, person: Principal) -> RollbackGroupQuerySet:
        """Groups with at least one member that the person may view."""
        member_model = self.model._meta.get_field("members").related_model
        members = filter_visible_to(member_model.objects.filter(group=OuterRef("pk")), person)  # type: ignore[union-attr]
        return self.filter(Exists(members), organisation_id=person.organisation_id)


class RollbackGroup(OrganisationRow):
    """A coordinated rollback. Its members are ordinary runs, one per environment, each assigned to a stage.

    - `state` summarises the members' states; see `coordinator.py`.
    - `current_stage` is the last stage that was allowed to start, or 0 until every environment is reserved.
    - `accepted_stage` is the last stage after which an operator chose to continue although it had not succeeded.
    - `waiting_since` is set while later stages wait for a user to resume or continue.
    """

    number = models.PositiveIntegerField()
    incident = TenantForeignKey("incidents.Incident", related_name="rollback_groups")
    requester = TenantForeignKey("accounts.Person", related_name="+")
    joint_approval = TenantForeignKey("approvals.JointApproval", related_name="rollback_groups")
    state = models.CharField(max_length=20, choices=RollbackState, default=RollbackState.AWAITING_APPROVAL)
    reason = models.TextField(blank=True)  # why it needs an operator, or how it ended
    current_stage = models.PositiveSmallIntegerField(default=0)
    accepted_stage = models.PositiveSmallIntegerField(default=0)
    pause_requested = models.BooleanField(default=False)
    cancel_requested = models.BooleanField(default=False)
    proposed_at = models.DateTimeField()
    approved_at = models.DateTimeField(null=True)
    waiting_since = models.DateTimeField(null=True)
    finished_at = models.DateTimeField(null=True)

    objects = RollbackGroupQuerySet.as_manager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_rollback_group_per_number"),
            models.CheckConstraint(
                condition=Q(state__in=sorted(FINAL_STATES)) ^ Q(finished_at=None), name="ended_groups_have_an_end_time"
            ),
            models.CheckConstraint(
                condition=Q(accepted_stage__lte=F("current_stage")), name="only_started_stages_are_accepted"
            ),
        ]
        indexes = [models.Index(fields=["proposed_at"], name="unfinished_groups", condition=Q(finished_at=None))]
        ordering = ["-proposed_at"]

    def __str__(self) -> str:
        return self.title

    @property
    def reference(self) -> str:
        """The human-readable identifier, such as CR-7."""
        return f"CR-{self.number}"

    @property
    def title(self) -> str:
        """What it does, such as "Roll back Portal in 3 environments"."""
        return self.joint_approval.title

    @property
    def plan_hash(self) -> str:
        """The hash that approvers approve. It covers every member's plan and stage."""
        return self.joint_approval.content_hash

    @property
    def is_outdated(self) -> bool:
        """Whether it cannot be approved until its plans are updated. One query while it awaits approval."""
        if self.state != RollbackState.AWAITING_APPROVAL:
            return False
        return any(member.is_outdated for member in self.members.select_related("environment", "approval_request"))

    def get_absolute_url(self) -> str:
        return reverse("rollbacks:group", args=[self.pk])
