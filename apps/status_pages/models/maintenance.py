"""Models for planned maintenance announced on the status page."""

from datetime import datetime

from django.db import models
from django.db.models import F, Q

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class Maintenance(OrganisationRow):
    """Planned maintenance as announced on the status page. Earlier revisions are in the audit log.

    `revision` counts the revisions; `notified_revision` is the latest one that subscribers were notified of.
    """

    title = models.CharField(max_length=200)
    text = models.TextField(blank=True)
    starts_at = models.DateTimeField()
    ends_at = models.DateTimeField()
    window = TenantForeignKey("deployments.ReleaseWindow", null=True, related_name="+")  # source window
    author = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    changed_at = models.DateTimeField(auto_now=True)
    cancelled_at = models.DateTimeField(null=True)
    revision = models.PositiveIntegerField(default=1)
    notified_revision = models.PositiveIntegerField(default=0, db_column="told_revision")

    class Meta:
        db_table = "communications_maintenance"
        ordering = ["starts_at"]
        constraints = [
            models.CheckConstraint(condition=Q(ends_at__gt=F("starts_at")), name="maintenance_ends_after_start")
        ]
        indexes = [
            models.Index(
                fields=["created_at"], name="maintenance_to_announce", condition=~Q(notified_revision=F("revision"))
            )
        ]

    def __str__(self) -> str:
        return self.title

    def get_state(self, now: datetime) -> str:
        """Return the state at `now`: cancelled, ahead, under_way or over."""
        if self.cancelled_at:
            return "cancelled"
        if now < self.starts_at:
            return "ahead"
        return "under_way" if now < self.ends_at else "over"


class MaintenanceComponentQuerySet(models.QuerySet["MaintenanceComponent"]):
    def announced(self) -> "MaintenanceComponentQuerySet":
        """Exclude components archived before the maintenance ended. Maintenance with none left is not announced."""
        is_active = Q(component__environment__archived_at=None)
        return self.filter(is_active | Q(component__environment__archived_at__gte=F("maintenance__ends_at")))


class MaintenanceComponent(OrganisationRow):
    maintenance = TenantForeignKey(Maintenance, on_delete=models.CASCADE, related_name="components")
    component = TenantForeignKey("status_pages.Component", on_delete=models.CASCADE, related_name="maintenance_links")

    objects = MaintenanceComponentQuerySet.as_manager()

    class Meta:
        db_table = "communications_maintenancepart"
        constraints = [
            models.UniqueConstraint(fields=["maintenance", "component"], name="unique_maintenance_component")
        ]


class PendingMaintenance(OrganisationRow):
    """A new or revised maintenance announcement that is pending approval. Immutable."""

    approval_request = TenantOneToOneField("approvals.ApprovalRequest", related_name="+", db_column="question_id")
    maintenance = TenantForeignKey(Maintenance, null=True, related_name="+")  # the one being revised
    author = TenantForeignKey("accounts.Person", related_name="+")
    fields = models.JSONField(db_column="given")
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "communications_waitingmaintenance"
