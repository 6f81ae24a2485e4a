"""The schedule of the external probe."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Probe(OrganisationRow):
    """An environment's probe state: when it runs next, and whether the error rate was last above the threshold.

    `monitoring_revision` is the environment's as of `rescheduled_at`. Earlier rounds may have had another interval.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="probes", on_delete=models.CASCADE)
    next_at = models.DateTimeField()
    monitoring_revision = models.PositiveIntegerField(default=0, db_default=0)
    rescheduled_at = models.DateTimeField(null=True)
    failing = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment"], name="one_probe_per_environment")]
        indexes = [models.Index(fields=["next_at"], name="probes_due")]
