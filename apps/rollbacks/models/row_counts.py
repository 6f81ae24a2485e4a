"""Stored row counts, with which checks compare a database."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class RowCount(OrganisationRow):
    """Row counts of a production database at one time. `counts` is null while counting or if no result came back."""

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    query_key = models.CharField(max_length=120, db_column="question")  # identifies the connection and the query
    counts = models.JSONField(null=True)
    counted_at = models.DateTimeField()
    next_at = models.DateTimeField()

    class Meta:
        indexes = [models.Index(fields=["environment", "query_key", "-counted_at"], name="row_counts_newest_first")]
