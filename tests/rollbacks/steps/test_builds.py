"""Runs that ship a build: what their approvers see, and what the portal records as live."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
from django.urls import reverse

from apps.approvals.requests import lifecycle as approvals
from apps.approvals.requests.ballot import Ballot
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.playbooks.file_format.inputs import validate_inputs
from apps.playbooks.file_format.parser import parse
from apps.readiness.freeze_exemptions import is_exempt
from apps.releases.identity.names import parse_name
from apps.releases.tracking import host, host_polling
from apps.releases.tracking.live_release import get_active_pin
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.commits.fetching import fetch_due
from apps.rollbacks.outcomes.effects import get_effects
from apps.rollbacks.outcomes.release_cause import find_release_cause
from apps.timeline.models import Event
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.time_travel import backdate_run

pytestmark = pytest.mark.core

HOTFIX = """
version: 1
slug: hotfix
name: Hotfix
kind: forward
keeps_release: true
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Branch, use: code.create_branch, with: {branch: hotfix/MM-12, source: "{previous.version}"}}
  - {name: Commit the fix, manual: Commit it., evidence: true}
  - {name: Test, use: code.dispatch_workflow, with: {workflow: hotfix.yml, ref: hotfix/MM-12, inputs: {stage: checks}}}
  - {name: Build, use: hosting.build, with: {branch: hotfix/MM-12}}
  - {name: Approve the hotfix, approvals: {all_of: [founder]}}
  - {name: Promote, use: hosting.promote_build}
  - {name: Watch, manual: Watch it.}
"""
REVERT = """
version: 1
slug: revert
name: Revert
approvals: {all_of: [founder, client-success-lead]}
inputs:
  method: {title: Method, kind: choice, choices: [revert, wait], default: revert}
  number: {title: Pull request, kind: number}
steps:
  - {name: Open, use: code.revert_pull_request, with: {pull_request: "{inputs.number}"}, only_if: method is revert}
  - {name: Merge, use: code.merge_pull_request, with: {reverts: "{inputs.number}"}, only_if: method is revert}
  - {name: Live, check: {use: hosting.replaced, with: {deployment: "{previous.reference}"}, within_seconds: 300}}
"""
FLAGS = """
version: 1
slug: flags
name: Flags
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Watch, manual: Watch it.}
"""
RELEASE_CHANGES = ("deployment.went_live", "deployment.seen_live", "deployment.served_after_run")


@pytest.fixture(autouse=True)
def _connect_github(scenario: Scenario) -> None:
    connection = ConnectionFactory(organisation=scenario.organisation, provider="github", simulators=scenario.outside)
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="code", connection=connection
    )
    scenario.outside.update_settings("github", run_seconds=1)
    scenario.outside.update_settings("vercel", build_seconds=1)


def poll(scenario: Scenario) -> None:
    host.clear_cache()
    scenario.environment.refresh_from_db()
    scenario.environment = host_polling.poll_host_now(scenario.environment)


def complete_manual_step(scenario: Scenario, run: Rollback, position: int) -> None:
    assert scenario.run(run).state == "needs_operator"
    requests.request_adoption(run, position, by=scenario.rae, reason="Done", evidence="https://git.example/pull/48")


@pytest.mark.parametrize(("has_new_commit", "is_polled_first"), [(True, False), (False, True)])
def test_hotfix_is_shown_to_approver_and_recorded_once(
    scenario: Scenario, client: Any, has_new_commit: bool, is_polled_first: bool
) -> None:
    poll(scenario)
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    poll(scenario)
    backdate_run(rollback, timedelta(hours=1))  # waits backdate the hotfix, which must stay the later run
    scenario.incident.refresh_from_db()
    earlier_changes = list(Event.objects.filter(kind__in=RELEASE_CHANGES).values_list("pk", flat=True))
    run = scenario.propose(HOTFIX)
    assert [finding for finding in run.plan.findings if finding["text"].startswith("Step 3")] == []

    scenario.run(scenario.approve(run))
    commit = "4be02aa"  # of v2.30.4
    if has_new_commit:
        push = {"repository": "motion-mavericks/portal", "branch": "hotfix/MM-12", "message": "Fix share links"}
        commit = scenario.outside.run_action("github", "commit", **push)["sha"]
    complete_manual_step(scenario, run, 2)
    scenario.run(run, until=lambda run: run.steps.filter(approval_state="asked").exists(), seconds=300)
    fetch_due()
    gate = run.steps.get(position=5).approval_request
    client.force_login(scenario.ava.user)
    page = client.get(reverse("approvals:detail", args=[gate.pk])).content.decode()
    assert ("Fix share links" in page) is has_new_commit
    assert ("This build has no new commit since v2.30.4." in page) is not has_new_commit
    assert run.steps.get(position=3).baseline["workflow_url"] in page
    assert 'href="https://git.example/pull/48"' in page
    assert "dpl_" not in page
    assert "data-build" in client.get(run.get_absolute_url()).text.partition('data-open-step="approval"')[2]
    assert get_active_pin(scenario.environment)

    approvals.cast_vote(gate, Ballot("approve", gate.content_hash), by=scenario.ava)
    if is_polled_first:
        scenario.outside.update_settings("vercel", propagation_seconds=60)
        scenario.run(run, until=lambda run: run.steps.filter(position=6, state="verifying").exists())
        scenario.outside.advance(120)
        poll(scenario)
        assert scenario.environment.live != scenario.good
    assert scenario.run(run, seconds=300).state == "needs_operator"
    scenario.environment.refresh_from_db()
    build = scenario.environment.live
    assert build != scenario.good, "it is recorded before the run ends"
    assert get_active_pin(scenario.environment) is None

    poll(scenario)
    complete_manual_step(scenario, run, 7)
    assert get_effects(scenario.run(run)).result == f"Shipped hotfix/MM-12 ({commit[:7]})"
    poll(scenario)
    assert scenario.environment.live == build
    (change,) = Event.objects.filter(kind__in=RELEASE_CHANGES).exclude(pk__in=earlier_changes)
    assert (change.kind, change.details["rollback"]) == ("deployment.went_live", run.reference)
    assert b"data-build" in client.get(run.get_absolute_url()).content


def test_revert_requires_accepting_migrations_and_records_its_deployment(scenario: Scenario) -> None:
    scenario.bad.migrations = [{"id": "0042_drop_tokens", "kind": "destructive", "reversible": False}]
    scenario.bad.save(update_fields=["migrations"])
    scenario.incident.refresh_from_db()
    run = scenario.propose(REVERT, number="#47")
    warnings = [finding for finding in run.plan.findings if finding["level"] == "warning"]
    assert warnings == []
    assert run.approval_request.losses == [
        "Older code may fail against the current database, which still has 0042_drop_tokens applied"
    ]
    scenario.run(scenario.approve(run), seconds=300)
    scenario.environment.refresh_from_db()
    commit = run.steps.get(position=2).baseline["merge_commit"]
    assert scenario.environment.live.commit == commit
    assert get_effects(run).result == f"Reverted #47 ({commit[:7]})"


def test_stand_in_target_explains_no_change_and_passes_no_freeze(scenario: Scenario) -> None:
    run = scenario.run(scenario.approve(scenario.propose(FLAGS)))
    assert (run.state, run.target) == ("needs_operator", scenario.bad)
    assert find_release_cause(scenario.environment, scenario.bad).rollback is None
    assert not is_exempt(scenario.environment, parse_name(scenario.bad.version, ""), database_now())


def test_input_is_required_only_if_a_selected_step_needs_it() -> None:
    definition = parse(REVERT)
    assert validate_inputs(definition, {"method": "wait"})["number"] == ""
    assert validate_inputs(definition, {"number": "#43"})["number"] == "43"
    with pytest.raises(InvalidInputError) as error:
        validate_inputs(definition, {})
    assert error.value.extra["field"] == "inputs.number"
