"""After a run ends, its incident can always be resolved or rolled back again."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.checklists.models import Item
from apps.incidents import lifecycle as incidents
from apps.playbooks.models import Playbook
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback

ONLY_HOSTING = """
version: 1
slug: only-hosting
name: Only the application
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def test_failed_rollback_returns_incident_to_identified(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    assert scenario.run(rollback).state == "failed"
    scenario.incident.refresh_from_db()
    assert scenario.incident.state == "investigating"
    assert incidents.resolve(scenario.incident, by=scenario.rae).state == "resolved"
    playbook = Playbook.objects.get(pk=rollback.revision.playbook_id)
    assert playbook.last_used_at
    assert playbook.review_due_at == playbook.last_used_at + timedelta(days=7)


@pytest.mark.parametrize("paused", [False, True], ids=["queued", "paused"])
def test_cancelled_rollback_returns_incident_to_identified(scenario: Any, rollback: Rollback, paused: bool) -> None:
    scenario.incident.refresh_from_db()
    assert scenario.incident.state == "rolling_back"
    if paused:
        lifecycle.pause(rollback, by=scenario.rae, reason="Look first")
        rollback = scenario.run(rollback)
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    assert scenario.run(rollback).state == "cancelled"
    scenario.incident.refresh_from_db()
    assert scenario.incident.state == "investigating"


def test_cancellation_resets_running_manual_step_to_pending(scenario: Any) -> None:
    manual_playbook = ONLY_HOSTING.split("steps:")[0] + "steps: [{name: Look at it, human: Look.}]"
    rollback = scenario.run(scenario.approve(scenario.propose(manual_playbook)))
    assert rollback.steps.get().state == "running"
    lifecycle.cancel(rollback, by=scenario.rae, reason="Never mind")
    assert scenario.run(rollback).state == "cancelled"
    assert rollback.steps.get().state == "pending"


def test_long_checklist_item_is_kept_whole(scenario: Any) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING + f"records: [{'Tell the whole story. ' * 40}]"))
    assert scenario.run(rollback, seconds=30).state == "succeeded"
    (item,) = Item.objects.filter(checklist__rollback_id=rollback.pk)
    assert item.text.count("Tell the whole story.") == 40
