"""The secret headers with which the portal requests a protected site."""

from __future__ import annotations

from django.db import models

from apps.providers.models import EncryptedRow
from apps.timeline.isolation.foreign_keys import TenantOneToOneField


class MonitoringHeaders(EncryptedRow):
    """An environment's secret headers, encrypted together with the only origin that may receive them."""

    environment = TenantOneToOneField("deployments.Environment", related_name="+", on_delete=models.CASCADE)

    class Meta:
        verbose_name = "secret headers"

    def __str__(self) -> str:
        return str(self.environment)
