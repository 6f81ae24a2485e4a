"""Multi-flag steps: per-flag results, restoring the previous state, and provider-side approvals."""

from __future__ import annotations

from typing import Any

import pytest

from apps.providers.connections.credentials import read_credentials
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.changes import Outcome
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.flags import COMPENSATING_PLAYBOOK, FLAGS_ONLY
from tests.rollbacks.support.shared_setup import shared_setup
from tests.simulators.accounts import LaunchDarkly
from tests.support.clients import sign_in

FLAGS = ["new-share-links", "share-signing-v2"]
REDEPLOY_PLAYBOOK = """
version: 1
slug: built-again
name: Built again
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Deploy again, use: hosting.redeploy, with: {deployment: "{previous.reference}"}}
"""
CUSTOM_FLAGS_PLAYBOOK = """
version: 1
slug: own-flags
name: Flags of one's own
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Turn off what was released
    use: cache.set
    with:
      method: PATCH
      path: /admin/feature-flags
      json: {splitViewLayout: {enabled: false}, aiSummarization: {enabled: false}}
      success: {status: 200}
      observed:
        path: /admin/feature-flags
        json: {splitViewLayout: {enabled: false}, aiSummarization: {enabled: false}}
"""


def test_flags_only_run_keeps_live_release(scenario: Scenario) -> None:
    live_before = scenario.environment.live
    rollback = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    assert rollback.state == "succeeded"
    scenario.environment.refresh_from_db()
    assert scenario.environment.live == live_before
    assert not scenario.environment.pins.filter(lifted_at=None).exists(), "releases must not be blocked"


def get_run_page(scenario: Scenario, rollback: Any) -> str:
    """Return the rollback's page as seen by an approver."""
    return sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()


def names_target(scenario: Scenario, rollback: Any) -> bool:
    """Return whether the run's page names a release that it switches to."""
    return bool(sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").context["effects"].release)


def test_flags_only_run_pages_do_not_claim_version_change(scenario: Scenario) -> None:
    rollback = scenario.propose(FLAGS_ONLY)
    worker.write_heartbeat()
    page_before = get_run_page(scenario, rollback)
    transitions = sign_in(scenario.ava).get(rollback.get_absolute_url()).context["decision"].changes.transitions
    assert ("`share-signing-v2`", "On", "Off") in [(row.subject, row.source, row.target) for row in transitions]
    assert not names_target(scenario, rollback)
    assert "Approve flag change" in page_before
    assert "rollback to v2.30.4" not in sign_in(scenario.ava).get(scenario.incident.get_absolute_url()).content.decode()
    finished_run = scenario.run(scenario.approve(rollback))
    page_after = get_run_page(scenario, finished_run)
    assert "Turn off new-share-links and share-signing-v2 on portal" in page_after
    assert not names_target(scenario, finished_run)


def test_redeploy_does_not_claim_to_serve_target(scenario: Scenario) -> None:
    finished_run = scenario.run(scenario.approve(scenario.propose(REDEPLOY_PLAYBOOK)))
    assert finished_run.state == "succeeded"
    page = get_run_page(scenario, finished_run)
    assert "Switched to v2.30.4" not in page
    assert not names_target(scenario, finished_run)


def list_audit_comments(scenario: Scenario) -> list[str]:
    """Return the comment of each change in LaunchDarkly's audit log."""
    return [entry["comment"] for entry in scenario.outside.state("launchdarkly")["audit"]]


def test_each_flag_is_changed_separately_with_incident_in_comment(scenario: Scenario) -> None:
    finished_run = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    assert finished_run.state == "succeeded"
    assert [(effect["flag"], effect["on"]) for effect in scenario.outside.effects("launchdarkly")] == [
        (flag, False) for flag in FLAGS
    ]
    assert all(scenario.incident.reference in comment for comment in list_audit_comments(scenario))
    assert len(list_audit_comments(scenario)) == len(FLAGS)
    page = get_run_page(scenario, finished_run)
    for flag in FLAGS:
        assert f"In production: {flag} is off." in page
    assert [attempt.part for attempt in finished_run.steps.get().attempts.order_by("sent_at")] == FLAGS


@pytest.mark.parametrize("already_requested", [False, True])
def test_provider_side_approval_is_explained_and_needs_operator(scenario: Scenario, already_requested: bool) -> None:
    scenario.outside.update_settings("launchdarkly", requires_approval=True)
    if already_requested:
        requests_path = f"/projects/portal/flags/{FLAGS[0]}/environments/production/approval-requests"
        payload = {"description": "INC-1", "instructions": [{"kind": "turnFlagOff"}]}
        assert LaunchDarkly(scenario.outside)("POST", requests_path, payload).status == 201
    run = scenario.run(scenario.approve(scenario.propose(FLAGS_ONLY)))
    assert run.state == "needs_operator"
    assert {effect["kind"] for effect in scenario.outside.effects("launchdarkly")} <= {"ask_approval"}
    page = get_run_page(scenario, run)
    for expected_text in (
        "LaunchDarkly requires approval for changes in production",
        "was not changed",
        "mark this step as done",
    ):
        assert expected_text in page
    assert "is pending review in LaunchDarkly" in page


def test_rejected_flag_does_not_hide_successful_change(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(FLAGS_ONLY))
    scenario.outside.inject_fault("status", slug="launchdarkly", status=422, path=FLAGS[1], times=9)
    run = scenario.run(rollback)
    assert run.state == "failed"
    assert [(attempt.part, attempt.state) for attempt in run.steps.get().attempts.order_by("sent_at")] == [
        (FLAGS[0], "succeeded"),
        (FLAGS[1], "rejected"),
    ]
    page = get_run_page(scenario, run)
    assert f"LaunchDarkly turned {FLAGS[0]} off in production." in page
    assert f"for the request to turn {FLAGS[1]} off" in page
    assert f"{FLAGS[1]} was not changed" in page
    assert 'data-effect="partial"' in page
    assert f'data-effect="{Outcome.UNCHANGED}"' not in page


def test_compensation_restores_only_changed_flags(scenario: Scenario) -> None:
    finished_run = scenario.run(scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK)))
    assert finished_run.state == "failed"
    flag_changes = [(effect["flag"], effect["on"]) for effect in scenario.outside.effects("launchdarkly")]
    assert flag_changes[:2] == [(flag, False) for flag in FLAGS]
    assert sorted(flag_changes[2:]) == sorted((flag, True) for flag in FLAGS)
    flag_states = scenario.outside.run_action("launchdarkly", "look", organisation="motion-mavericks")
    # milestone-drag was already off before the run, so it is not turned on.
    assert (flag_states["new-share-links"], flag_states["share-signing-v2"], flag_states["milestone-drag"]) == (
        True,
        True,
        False,
    )


@pytest.fixture
@shared_setup
def custom_flags_run(scenario: Scenario) -> Rollback:
    environment_connection = scenario.environment.connections.get(role="cache")
    environment_connection.connection = ConnectionFactory(
        organisation=scenario.organisation, simulators=scenario.outside, provider="http"
    )
    environment_connection.save()
    return scenario.approve(scenario.propose(CUSTOM_FLAGS_PLAYBOOK))


@pytest.mark.parametrize("fault", ["", "reset_after", "reset_before", "status_after", "html"])
def test_custom_flags_are_turned_off_once_despite_response_faults(
    scenario: Scenario, custom_flags_run: Rollback, fault: str
) -> None:
    if fault:
        scenario.outside.inject_fault(fault, slug="http")
    finished_run = scenario.run(custom_flags_run)
    assert finished_run.state == "succeeded"
    assert scenario.outside.effects("http") == [
        {"kind": "flags", "set": {"splitViewLayout": False, "aiSummarization": False}}
    ]
    page = get_run_page(scenario, finished_run)
    assert "/admin/feature-flags matches the expected state." in page
    credentials = read_credentials(scenario.environment.connections.get(role="cache").connection)
    assert credentials["headers"]["Authorization"].removeprefix("Bearer ") not in page


def test_dependent_flag_is_turned_off_first_and_restored_last(scenario: Scenario) -> None:
    posthog = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside, provider="posthog")
    scenario.environment.connections.filter(role="flags").update(connection=posthog)
    base, dependant = FLAGS
    project = posthog.settings["project_id"]
    scenario.outside.run_action("posthog", "add_dependency", project=project, flag=dependant, depends_on=base)
    scenario.run(scenario.approve(scenario.propose(COMPENSATING_PLAYBOOK)))
    changes = [(effect["key"], effect["active"]) for effect in scenario.outside.effects("posthog")]
    assert changes == [(dependant, False), (base, False), (base, True), (dependant, True)]
