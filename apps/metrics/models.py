"""The model for an organisation's metric targets."""

from django.db import models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import OrganisationRow


class Targets(OrganisationRow):
    """An organisation's overrides of the default targets. At most one row per organisation."""

    detect_minutes = models.FloatField(null=True, db_column="notice_minutes")
    decide_minutes = models.FloatField(null=True)
    recover_minutes = models.FloatField(null=True)
    close_minutes = models.FloatField(null=True)
    success_percent = models.FloatField(null=True)
    false_percent = models.FloatField(null=True)
    loss_percent = models.FloatField(null=True)
    affected_percent = models.FloatField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation"], name="one_set_of_targets_per_organisation"),
            models.CheckConstraint(
                condition=Q(success_percent=None) | Q(success_percent__gte=0, success_percent__lte=100),
                name="success_percent_in_range",
            ),
            models.CheckConstraint(
                condition=Q(false_percent=None) | Q(false_percent__gte=0, false_percent__lte=100),
                name="false_alarm_percent_in_range",
            ),
        ]
