"""Incident severities, and each organisation's definitions of them."""

from django.db import models

from apps.timeline.isolation.foreign_keys import OrganisationRow


class Severity(models.TextChoices):
    """Incident severity, from P0 (a total outage) to P3 (a flaw that can wait)."""

    P0 = "P0"
    P1 = "P1"
    P2 = "P2"
    P3 = "P3"


URGENT_SEVERITIES = (Severity.P0, Severity.P1)  # only these may wake people


class SeverityDefinition(OrganisationRow):
    """An organisation's own name, definition and response time for a severity."""

    severity = models.CharField(max_length=2, choices=Severity)
    name = models.CharField(max_length=40, blank=True)
    meaning = models.CharField(max_length=300, blank=True)
    respond_minutes = models.PositiveIntegerField(null=True)

    class Meta:
        db_table = "incidents_severitymeaning"
        constraints = [
            models.UniqueConstraint(fields=["organisation", "severity"], name="one_definition_per_severity"),
        ]
        ordering = ["severity"]
