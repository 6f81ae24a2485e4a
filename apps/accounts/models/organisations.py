"""Organisations and their calendars."""

from zoneinfo import ZoneInfo

from django.db import models

from apps.accounts.permission_codes import STORED_PERMISSION_NAMES
from apps.core.ids import new_id
from apps.core.time_zones import get_zone_names
from apps.timeline.isolation.foreign_keys import OrganisationRow


class Organisation(models.Model):
    """A tenant, isolated from all other organisations."""

    id = models.UUIDField(primary_key=True, default=new_id, editable=False)
    slug = models.SlugField(max_length=60, unique=True)
    name = models.CharField(max_length=200)
    time_zone = models.CharField(max_length=64, default="UTC")
    break_glass_allowed = models.BooleanField(default=False)
    break_glass_covers_fix = models.BooleanField(default=False, db_default=False)
    break_glass_covers_data_loss = models.BooleanField(default=False, db_default=False)
    break_glass_notice_due = models.BooleanField(default=False, db_default=False)  # an upgrade widened the rule
    holiday_region = models.CharField(
        max_length=50, blank=True, default="", db_default="", db_column="holidays_of"
    )  # AU, or AU-VIC
    mfa_required_since = models.DateTimeField(
        null=True, blank=True, db_column="second_factor_since"
    )  # when MFA became required
    # If set, a playbook's default approvers are two fixed roles, and the default rules do not wait for a member.
    has_legacy_approval_defaults = models.BooleanField(default=False, db_default=True)
    # After a rollback, every new release needs approval at the deploy gate. If false, only a rule requires that.
    requires_redeployment_approval = models.BooleanField(default=True, db_default=True)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        permissions = list(STORED_PERMISSION_NAMES.items())

    def __str__(self) -> str:
        return self.name


class Holiday(OrganisationRow):
    """A non-working day or, if `is_working_day` is set, a working day that would otherwise be free."""

    day = models.DateField()
    name = models.CharField(max_length=120, blank=True)
    is_working_day = models.BooleanField(default=False, db_column="worked")

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "day"], name="one_holiday_per_day")]
        ordering = ["day"]


def get_organisation_time_zone(organisation: Organisation) -> ZoneInfo:
    """Return the organisation's time zone, or UTC if it is not available on this host."""
    return ZoneInfo(organisation.time_zone if organisation.time_zone in get_zone_names() else "UTC")
