"""The schedule of the external probe."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Probe(OrganisationRow):
    """An environment's probe state: when it runs next, and whether the error rate was last above the threshold.

    `monitoring_revision` is the environment's as of `rescheduled_at`. Earlier rounds may have had another interval.
    The certificate is the one that was last seen, and applies while the public URL is `certificate_public_url`.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="probes", on_delete=models.CASCADE)
    next_at = models.DateTimeField()
    monitoring_revision = models.PositiveIntegerField(default=0, db_default=0)
    rescheduled_at = models.DateTimeField(null=True)
    failing = models.BooleanField(default=False)
    certificate_public_url = models.TextField(blank=True, default="", db_default="")
    certificate_host = models.TextField(blank=True, default="", db_default="")
    certificate_expires_at = models.DateTimeField(null=True)
    certificate_renew_by = models.DateTimeField(null=True)
    certificate_warned_at = models.DateTimeField(null=True)  # about an earlier one, if before `certificate_renew_by`

    class Meta:
        constraints = [models.UniqueConstraint(fields=["environment"], name="one_probe_per_environment")]
        indexes = [models.Index(fields=["next_at"], name="probes_due")]
