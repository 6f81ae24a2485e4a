"""Models for the public status page: its settings, logo, components and uptime data."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class StatusPage(OrganisationRow):
    """An organisation's public status page. Closed by default."""

    open = models.BooleanField(default=False)
    intro = models.TextField(blank=True, db_column="words")
    email_connection = TenantForeignKey("providers.Connection", null=True, related_name="+", db_column="mail_id")
    # When the page was upgraded to a version with start notices. Earlier incidents get none.
    start_notices_since = models.DateTimeField(null=True)
    # NULL until an administrator decides, for a page that is older than this setting.
    shows_outages = models.BooleanField(null=True, default=True)
    changed_at = models.DateTimeField(auto_now=True)

    class Meta:
        db_table = "communications_statuspage"
        constraints = [models.UniqueConstraint(fields=["organisation"], name="one_status_page_per_organisation")]


class ComponentQuerySet(models.QuerySet["Component"]):
    def active(self) -> "ComponentQuerySet":
        """Exclude the components of archived environments, which remain for past incidents and for a restore."""
        return self.filter(environment__archived_at=None)


class Component(OrganisationRow):
    """A status page component: the public name of an environment."""

    environment = TenantOneToOneField("deployments.Environment", related_name="status_component")
    name = models.CharField(max_length=120)
    position = models.PositiveSmallIntegerField(default=1)

    objects = ComponentQuerySet.as_manager()

    class Meta:
        db_table = "communications_component"
        ordering = ["position", "name"]


class StatusPageLogo(OrganisationRow):
    """The logo in the status page header. Stored apart from the settings, which most requests load."""

    content = models.BinaryField()
    media_type = models.CharField(max_length=20)
    sha256 = models.CharField(max_length=64)

    class Meta:
        db_table = "communications_statuspagelogo"
        constraints = [models.UniqueConstraint(fields=["organisation"], name="one_logo_per_organisation")]


class DailyCheckSummary(OrganisationRow):
    """An environment's synthetic check totals for one day in the organisation's time zone.

    Probe rounds are deleted after a few days, so the 90-day history reads these rows instead. `error_threshold_percent`
    is the environment's when the day was first summarised, so a later change does not rewrite the history.
    """

    environment = TenantForeignKey("deployments.Environment", on_delete=models.CASCADE, related_name="+")
    date = models.DateField()
    requests = models.PositiveIntegerField()
    failures = models.PositiveIntegerField()
    error_threshold_percent = models.FloatField(default=1.0, db_default=1.0)

    class Meta:
        db_table = "communications_dailychecksummary"
        constraints = [models.UniqueConstraint(fields=["environment", "date"], name="one_check_summary_per_day")]
