"""The schedule of the external probe."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Probe(OrganisationRow):
    """An environment's probe state: when it runs next, and whether the error rate was last above the threshold."""

    environment = TenantForeignKey("deployments.Environment", related_name="probes", on_delete=models.CASCADE)
    next_at = models.DateTimeField()
    failing = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment"], name="one_probe_per_environment")]
        indexes = [models.Index(fields=["next_at"], name="probes_due")]
