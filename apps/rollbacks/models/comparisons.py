"""The stored comparison of two commits."""

from django.db import models
from django.db.models import Q

from apps.rollbacks.states import ComparisonStatus
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Comparison(OrganisationRow):
    """The commits between two commits of a service, fetched from its repository in the background. See `commits`.

    `result` is a serialized `CommitComparison`, which never changes once it is stored. `environment` is where it was
    last requested, and supplies the connection. `next_attempt_at` is null when no further attempt is planned.
    """

    service = TenantForeignKey("deployments.Service", related_name="+", on_delete=models.CASCADE, db_index=False)
    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    live_commit = models.CharField(max_length=64)
    target_commit = models.CharField(max_length=64)
    status = models.CharField(max_length=16, choices=ComparisonStatus, default=ComparisonStatus.LOADING)
    result = models.JSONField(null=True)
    error = models.TextField(blank=True)
    attempt_count = models.PositiveSmallIntegerField(default=0)
    requested_at = models.DateTimeField()
    next_attempt_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["service", "live_commit", "target_commit"], name="one_comparison_per_commit_pair"
            )
        ]
        indexes = [
            models.Index(fields=["next_attempt_at"], name="comparisons_due", condition=Q(next_attempt_at__isnull=False))
        ]
