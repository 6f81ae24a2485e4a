"""Models for the scheduled use of an environment: reservations and release windows."""

from __future__ import annotations

from django.db import models
from django.db.models import F, Q

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Reservation(OrganisationRow):
    """A temporary exclusive reservation of an environment, e.g. for a client review, a hotfix or a drill."""

    environment = TenantForeignKey("deployments.Environment", related_name="reservations", on_delete=models.CASCADE)
    person = TenantForeignKey("accounts.Person", related_name="+")
    reason = models.CharField(max_length=200)
    since = models.DateTimeField(auto_now_add=True)
    until = models.DateTimeField()
    released_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "deployments_occupancy"
        constraints = [
            models.UniqueConstraint(
                fields=["environment"], condition=Q(released_at=None), name="one_active_reservation_per_environment"
            )
        ]


class ReleaseWindow(OrganisationRow):
    """A scheduled period for releases. Deployments made during it belong to it, with their flags and migrations."""

    environment = TenantForeignKey("deployments.Environment", related_name="windows")
    name = models.CharField(max_length=120)
    starts_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    created_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    cancelled_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.CheckConstraint(condition=Q(ends_at__gt=F("starts_at")), name="release_window_ends_after_start")
        ]
        ordering = ["-starts_at"]

    def __str__(self) -> str:
        return self.name
