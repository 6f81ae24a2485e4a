"""Fixtures for signal tests: the rollback scenario, with a playbook triggered by user reports."""

from __future__ import annotations

from typing import Any

import pytest

from apps.detection.models import PreApproval, Watch
from apps.detection.monitors import watches
from apps.incidents import lifecycle
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.detection.support.automatic_rollback import pre_approve
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.rollbacks.support.shared_setup import shared_setup

__all__ = ["calm_scenario", "scenario", "watch"]

REPORTS_TRIGGER = "triggers: [{text: Share links fail, signal: critical_reports, above: 1, within_minutes: 60}]\n"
WATCHED_PLAYBOOK = ONLY_HOSTING.replace("steps:", f"{REPORTS_TRIGGER}steps:")


@pytest.fixture
def calm_scenario(scenario: Any) -> Any:
    """The rollback scenario with no open incident."""
    _resolve_incident(scenario)
    return scenario


@shared_setup
def _resolve_incident(scenario: Any) -> None:
    lifecycle.resolve(scenario.incident, by=SYSTEM)


@pytest.fixture
@shared_setup
def watch(calm_scenario: Any) -> Watch:
    """A watch, started by Rae, that proposes the rollback automatically."""
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK).playbook
    return watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")


@pytest.fixture
@shared_setup
def pre_approval(calm_scenario: Any, watch: Watch) -> PreApproval:
    """The watch's pre-approval. A worker has handled all events so far."""
    pre_approval = pre_approve(calm_scenario, watch)
    consume_events()
    return pre_approval
