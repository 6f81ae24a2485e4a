"""Helpers shared by `test_pre_approvals.py` and related tests."""

from __future__ import annotations

from typing import Any

from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM


def declare_incident(scenario: Any) -> Incident:
    location = {"service": scenario.environment.service, "environment": scenario.environment}
    return lifecycle.declare(scenario.organisation, by=SYSTEM, title="It fails", severity="P1", **location)
