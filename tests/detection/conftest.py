"""Fixtures for signal tests: the rollback scenario, with a playbook triggered by user reports."""

from __future__ import annotations

from typing import Any

import pytest

from apps.detection import watches
from apps.detection.models import Watch
from apps.incidents import lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["calm_scenario", "scenario", "watch"]

REPORTS_TRIGGER = "triggers: [{text: Share links fail, signal: critical_reports, above: 1, within_minutes: 60}]\n"
WATCHED_PLAYBOOK = ONLY_HOSTING.replace("steps:", f"{REPORTS_TRIGGER}steps:")


@pytest.fixture
def calm_scenario(scenario: Any) -> Any:
    """The rollback scenario with no open incident."""
    lifecycle.resolve(scenario.incident, by=SYSTEM)
    return scenario


@pytest.fixture
def watch(calm_scenario: Any) -> Watch:
    """A watch, started by Rae, that proposes the rollback automatically."""
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK).playbook
    return watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
