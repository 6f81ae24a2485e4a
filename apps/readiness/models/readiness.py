"""The stored readiness of each environment, the schedule of its next check, and deploy gate overrides."""

from __future__ import annotations

from django.db import models
from django.db.models import Q

from apps.readiness.results import ReadinessState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class EnvironmentReadiness(OrganisationRow):
    """The latest check of an environment. It may be stale and is unfiltered, so read it through `current`."""

    environment = TenantOneToOneField("deployments.Environment", on_delete=models.CASCADE, related_name="readiness")
    state = models.CharField(max_length=12, choices=ReadinessState, default=ReadinessState.UNKNOWN)
    results = models.JSONField(default=list)  # see `stored_results`
    check_records = models.JSONField(default=dict, db_default=models.Value({}, models.JSONField()))  # of the playbook
    checked_at = models.DateTimeField(null=True)  # when the stored check started
    inputs_checked_at = models.DateTimeField(null=True)  # when a worker was last following changes
    due_at = models.DateTimeField()
    # The first and the latest recheck request that the stored check does not cover.
    first_requested_at = models.DateTimeField(null=True)
    last_requested_at = models.DateTimeField(null=True)
    is_urgent = models.BooleanField(default=False, db_default=False)  # the next check overtakes any backlog
    throttled_until = models.DateTimeField(null=True)
    lease_expires_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [models.CheckConstraint(condition=Q(state__in=ReadinessState.values), name="readiness_is_known")]
        indexes = [models.Index(fields=["due_at"], name="readiness_checks_due")]


class GateOverride(OrganisationRow):
    """Lets releases to an environment pass for a while. The audit log has the user and the reason."""

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    expires_at = models.DateTimeField()
