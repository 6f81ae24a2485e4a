"""Models for an environment's history: its live deployments, and the provider accounts that it has used."""

from __future__ import annotations

from django.db import models
from django.db.models import F, Q

from apps.timeline.clock_state import PastTimeField
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class LivePeriod(OrganisationRow):
    """An uninterrupted period in which a deployment was live. The current one has no `ended_at`.

    `serving_since` is set if the release started late. `last_seen_at` is until when it is known to have served, and is
    set when it is replaced, except by earlier versions. Read them through `health.periods`.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="live_periods", db_index=False)
    deployment = TenantForeignKey("deployments.Deployment", related_name="live_periods", on_delete=models.CASCADE)
    started_at = PastTimeField()
    ended_at = models.DateTimeField(null=True)
    serving_since = PastTimeField(null=True)
    last_seen_at = models.DateTimeField(null=True)
    verification_minutes = models.PositiveSmallIntegerField(null=True)  # set if the environment's has changed since
    assets = models.JSONField(null=True)  # the latest `AssetCheck`; read it through `health.assets`
    pages = models.JSONField(null=True)  # the latest `PageCheck`; read it through `health.learned_pages`

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["environment"], condition=Q(ended_at=None), name="one_open_live_period_per_environment"
            ),
            models.CheckConstraint(condition=Q(ended_at__gte=F("started_at")), name="live_period_ends_after_start"),
        ]
        indexes = [models.Index(fields=["environment", "-started_at"], name="live_periods_newest_first")]


class ProductionAccount(OrganisationRow):
    """Provider accounts that production has used. They count as production until two people release them.

    `accounts` is what the connection acted on at the time and its ambient credentials, as `Account.as_json` has them.
    """

    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    connection = TenantForeignKey("providers.Connection", related_name="+")
    accounts = models.JSONField()
    since = models.DateTimeField(auto_now_add=True)
    released_at = models.DateTimeField(null=True)
    released_by = TenantForeignKey("accounts.Person", null=True, related_name="+")

    class Meta:
        db_table = "deployments_productionplace"
        constraints = [
            models.UniqueConstraint(fields=["environment", "connection", "accounts"], name="unique_production_account")
        ]
