"""End-to-end code rollbacks on GitHub, tracked in Linear, by revert and by forced reset."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.releases.tracking import host as hosted
from apps.releases.tracking import host_polling
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_effects
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.support.suspects import get_recent_changes, list_suspects
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.code_connections import connect_providers

REPOSITORY = "motion-mavericks/portal"
REVERT_PLAYBOOK = """
version: 1
slug: revert-release
name: Revert the release
approvals: {all_of: [cto]}
steps:
  - {name: Track it, use: tracker.create_issue, with: {title: "{release.version} fails", priority: urgent}}
  - {name: Say that it is worked on, use: tracker.set_status, with: {issue: MOT-12, status: In Progress}}
  - {name: Open the revert, use: code.revert_pull_request, with: {pull_request: 47}}
  - {name: Merge it, use: code.merge_pull_request, with: {reverts: 47}}
  - name: It was deployed
    check: {use: code.workflow_run, with: {workflow: deploy.yml}, within_seconds: 30}
  - {name: Release it, use: code.dispatch_workflow, with: {workflow: release.yml, inputs: {version: v2.30.4}}}
  - {name: Comment, use: tracker.comment, with: {issue: MOT-12, body: The release was reverted.}}
"""
RESET_PLAYBOOK = """
version: 1
slug: reset-code
name: Set the code back
approvals: {all_of: [cto]}
steps:
  - {name: Keep what is there, use: code.keep_branch}
  - {name: Set the branch back, use: code.reset_branch, with: {commit: v2.30.4}}
  - {name: Freeze it, use: code.freeze}
"""


@pytest.fixture
def github_scenario(scenario: Scenario) -> Scenario:
    """The scenario with GitHub for code and Linear as the tracker."""
    scenario.outside.update_settings("github", plan="team")  # for freezes
    return connect_providers(scenario, "github", "linear")


@pytest.fixture
def theo(scenario: Scenario) -> Person:
    """The CTO, who may approve a loss in production."""
    return PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])


def approve_with_losses(rollback: Rollback, person: Person) -> Rollback:
    """Approve the plan, accepting all losses."""
    approval_request = rollback.approval_request
    lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve", rollback.plan_hash, accepts=approval_request.losses, confirm=approval_request.confirmation_text
        ),
        by=person,
    )
    rollback.refresh_from_db()
    return rollback


def get_repository(scenario: Scenario) -> dict[str, Any]:
    """Return the simulator's repository state."""
    repository: dict[str, Any] = scenario.outside.state("github")["repositories"][REPOSITORY]
    return repository


def list_branch_changes(repository: dict[str, Any], branch: str = "main") -> list[str]:
    changes: list[str] = repository["trees"][repository["commits"][repository["refs"][f"heads/{branch}"]]["tree"]]
    return changes


def test_release_is_reverted_deployed_and_tracked(github_scenario: Scenario, theo: Person) -> None:
    rollback = github_scenario.run(approve_with_losses(github_scenario.propose(REVERT_PLAYBOOK), theo))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert "v2.31.0" not in list_branch_changes(get_repository(github_scenario))
    assert [effect["kind"] for effect in github_scenario.outside.effects("github")] == [
        "open_pull_request",
        "merge",
        "dispatch",
    ]
    assert [effect["kind"] for effect in github_scenario.outside.effects("linear")] == ["issue", "update", "comment"]
    assert (
        get_repository(github_scenario)["deployments"][-1]["sha"]
        == get_repository(github_scenario)["refs"]["heads/main"]
    )


def test_revert_build_is_attributed_to_run_and_bad_release_marked_rolled_back(
    github_scenario: Scenario, theo: Person
) -> None:
    bad = host_polling.poll_host_now(github_scenario.environment).live
    assert bad is not None
    rollback = github_scenario.run(approve_with_losses(github_scenario.propose(REVERT_PLAYBOOK), theo))
    assert get_effects(rollback).result == "Revert #47 (completed, not verified)", "nobody saw its deployment"
    github_scenario.outside.advance(120)
    hosted.clear_cache()
    live = host_polling.poll_host_now(github_scenario.environment).live
    assert live is not None
    assert (live.version, live.discovered) == ("v2.30.5", True), "the revert is deployed as a new release"
    event = Event.objects.filter(kind__startswith="deployment.").latest("id")
    assert (event.kind, event.details["rollback"]) == ("deployment.went_live", rollback.reference)
    assert event.incident_id == rollback.incident_id
    bad.refresh_from_db()
    assert bad.rolled_back_by.startswith(f"{rollback.reference} because of {rollback.incident.reference} on ")
    # Fast-forwarding backdated the run, so move the incident and its cause before it again.
    incident = Incident.objects.get(pk=rollback.incident_id)
    incident.started_at = incident.declared_at = rollback.approved_at - timedelta(seconds=1)
    Deployment.objects.filter(pk=bad.pk).update(served_at=incident.started_at, went_live_at=incident.started_at)
    assert live not in [suspect.deployment for suspect in list_suspects(incident)]
    assert get_recent_changes(incident).suspect.deployment == bad
    incident.started_at = incident.declared_at = timezone.now()
    assert get_recent_changes(incident).suspect.deployment == live, "a revert can cause a later incident"


@pytest.mark.parametrize(("host", "tracker"), [("gitlab", "jira"), ("github", "github")])
def test_same_playbook_works_with_other_code_host_and_tracker(
    scenario: Scenario, theo: Person, host: str, tracker: str
) -> None:
    connected = connect_providers(scenario, host, tracker)
    text = REVERT_PLAYBOOK if tracker == "jira" else REVERT_PLAYBOOK.replace("MOT-12", '"12"')
    rollback = connected.run(approve_with_losses(connected.propose(text), theo))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    effect_kinds = [effect["kind"] for slug in {host, tracker} for effect in connected.outside.effects(slug)]
    assert {"merge", "issue", "comment"} <= set(effect_kinds)


def test_tracker_role_rejects_code_actions(scenario: Scenario) -> None:
    connect_providers(scenario, "github", "github")
    with pytest.raises(InvalidInputError, match=r"uses unknown action tracker\.keep_branch"):
        scenario.propose(RESET_PLAYBOOK.replace("code.", "tracker."))


def test_forced_reset_requires_loss_approval_and_keeps_backup_branch(github_scenario: Scenario, theo: Person) -> None:
    rollback = github_scenario.propose(RESET_PLAYBOOK)
    plan = json.loads(bytes(rollback.plan.canonical))
    preview = plan["steps"][1]["airlock"][""]
    # In the simulated repository, v2.30.4 is commit 4be02aa and the head of main is 9c41e7decc90.
    assert preview["loses"].startswith("7 commits on main after 4be02aa")
    assert preview["safety_copy"].startswith("Branch kept-by-rollback-portal/main-9c41e7decc90")
    assert rollback.approval_request.confirmation_text == "portal"
    assert rollback.approval_request.required_permission == "approve_destruction"
    rollback = github_scenario.run(approve_with_losses(rollback, theo))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    repository = get_repository(github_scenario)
    assert repository["refs"]["heads/main"].startswith("4be02aa")
    assert "v2.31.0" in list_branch_changes(repository, "kept-by-rollback-portal/main-9c41e7decc90")
    assert [ruleset["enforcement"] for ruleset in repository["rulesets"]] == ["active"]


def test_reset_of_protected_branch_is_rejected_at_proposal(github_scenario: Scenario) -> None:
    github_scenario.outside.update_settings("github", plan="team")
    github_scenario.outside.run_action("github", "protect", repository=REPOSITORY, branch="main")
    with pytest.raises(InvalidInputError, match="blocks force pushes"):
        github_scenario.propose(RESET_PLAYBOOK)


def test_push_after_approval_stops_reset(github_scenario: Scenario, theo: Person) -> None:
    rollback = approve_with_losses(github_scenario.propose(RESET_PLAYBOOK), theo)
    github_scenario.outside.run_action("github", "commit", repository=REPOSITORY, message="Pushed meanwhile")
    rollback = github_scenario.run(rollback)
    assert rollback.state == "needs_operator"
    assert "Pushed meanwhile" in list_branch_changes(get_repository(github_scenario))
    assert [effect["kind"] for effect in github_scenario.outside.effects("github")] == []
