"""Models for drills and their calendar feeds."""

from __future__ import annotations

from django.db import models
from django.db.models import Q
from django.urls import reverse

from apps.drills.states import OPEN_STATES, DrillState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class Outcome(models.TextChoices):
    """The outcome of a drill."""

    WORKED = "worked", "Passed"
    TROUBLE = "trouble", "Passed with issues"
    FAILED = "failed", "Failed"


class Drill(OrganisationRow):
    """One practice session of a playbook. `incident` is the practice incident, with its runs and timings."""

    playbook = TenantForeignKey("playbooks.Playbook", related_name="drills")
    day = models.DateField()
    leader = TenantForeignKey("accounts.Person", null=True, related_name="+")
    state = models.CharField(max_length=12, choices=DrillState, default=DrillState.PLANNED)
    environment = TenantForeignKey("deployments.Environment", null=True, related_name="+")
    incident = TenantOneToOneField("incidents.Incident", null=True, related_name="drill")
    started_at = models.DateTimeField(null=True)
    ended_at = models.DateTimeField(null=True)
    outcome = models.CharField(max_length=12, choices=Outcome, blank=True)
    lessons = models.TextField(blank=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "playbook"],
                condition=Q(state__in=sorted(OPEN_STATES)),
                name="one_open_drill_per_playbook",
            ),
            models.CheckConstraint(condition=Q(state__in=sorted(DrillState.values)), name="a_drill_has_a_known_state"),
            models.CheckConstraint(
                condition=~Q(state=DrillState.HELD) | ~Q(outcome=""), name="a_drill_that_was_held_says_what_came_of_it"
            ),
        ]
        ordering = ["-day"]

    def get_absolute_url(self) -> str:
        """Return the URL of the drill's page."""
        return reverse("drills:drill", args=[self.pk])


class Calendar(OrganisationRow):
    """A feed URL from which a calendar client reads upcoming drills. It works while its author has access."""

    author = TenantForeignKey("accounts.Person", related_name="+")
    name = models.CharField(max_length=120)  # where it is used, to identify it when revoking
    created_at = models.DateTimeField(auto_now_add=True)
    revoked_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["created_at"]
