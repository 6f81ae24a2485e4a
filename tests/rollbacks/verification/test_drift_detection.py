"""Drift detection after a run: external changes are reported once, and intended changes are not."""

from __future__ import annotations

from typing import Any

from apps.rollbacks.engine.drift_watch import check_finished_runs
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.rollbacks.support.provider_faults import ONLY_HOSTING

TEMPORARY_TOGGLE_PLAYBOOK = """
version: 1
slug: quiet
name: Quiet for a while
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: No digests, use: flags.flags_off, with: {flags: [new-share-links]}, turns_on: quiet}
  - {name: Digests again, use: flags.flags_on, with: {flags: [new-share-links]}, turns_off: quiet}
"""


def list_drift_messages(rollback: Rollback) -> list[str]:
    events = Event.objects.filter(kind="rollback.drifted", subject_id=str(rollback.pk))
    return list(events.values_list("text", flat=True))


def change_production_externally(scenario: Any) -> None:
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=scenario.bad.reference)
    scenario.outside.advance(30)


def test_unchanged_state_reports_no_drift(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose()))
    assert rollback.state == "succeeded"
    assert check_finished_runs() == 0
    assert list_drift_messages(rollback) == []
    provider_requests = scenario.outside.control("requests")
    assert check_finished_runs() == 0
    assert scenario.outside.control("requests") == provider_requests, (
        "an immediate second check must not query the providers"
    )


def test_temporary_toggle_is_not_drift(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(TEMPORARY_TOGGLE_PLAYBOOK)))
    assert rollback.state == "succeeded", rollback.reason
    check_finished_runs()
    assert list_drift_messages(rollback) == []


def test_external_change_is_reported_once(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    change_production_externally(scenario)
    assert check_finished_runs() == 1
    assert check_finished_runs() == 0
    assert len(list_drift_messages(rollback)) == 1
    assert "Drift detected for step 1" in list_drift_messages(rollback)[0]


def test_change_by_later_run_is_not_drift(scenario: Any) -> None:
    first_run = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    scenario.incident.environment.refresh_from_db()
    scenario.approve(scenario.propose(ONLY_HOSTING.replace("only-hosting", "again"), target=scenario.bad))
    change_production_externally(scenario)
    check_finished_runs()
    assert list_drift_messages(first_run) == []


def test_unavailable_provider_is_not_drift(scenario: Any) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    change_production_externally(scenario)
    scenario.outside.inject_fault(kind="status", slug="vercel", status=503, reads=True, times=9)
    assert check_finished_runs() == 0
    assert list_drift_messages(rollback) == []
