"""The present failure. An open incident can hold several, each with its own cause."""

from __future__ import annotations

from datetime import datetime

from apps.incidents.models import Incident


def get_failure_start(incident: Incident) -> datetime:
    """Return when the present failure in `incident.environment` began. No query."""
    return incident.started_at
