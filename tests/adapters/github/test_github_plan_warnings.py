"""What GitHub would reject after approval: a merge method that is not allowed, and a change to a workflow file."""

import pytest

from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.support.hub import PORTAL, REVERT, access, apply_successfully, get_finding_levels, hub

__all__ = ["access", "hub"]
MERGE = ActionCall("merge_pull_request", {"reverts": 47})
WORKFLOW = ".github/workflows/deploy.yml"


def list_warnings(hub: Provider, access: ConnectionConfig, call: ActionCall) -> list[str]:
    plan = hub.resolve_parameters(access, call)
    assert not [*plan.refusals, *plan.risks]
    return [text for level, text in plan.notes if level == "warning"]


@pytest.fixture
def workflow_revert(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> ActionCall:
    """The revert of a merged pull request that changed a workflow file."""
    number = simulators.run_action("github", "propose", repository=PORTAL, branch="ci", message=WORKFLOW)["number"]
    apply_successfully(hub, access, ActionCall("merge_pull_request", {"pull_request": number}), attempt_context)
    return ActionCall("revert_pull_request", {"pull_request": number})


@pytest.mark.parametrize("method", ["merge", "squash", "rebase"])
def test_revert_is_merged_with_the_only_enabled_method(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, method: str
) -> None:
    simulators.update_settings("github", merge_methods=[method])
    assert list_warnings(hub, access, MERGE) == []
    apply_successfully(hub, access, REVERT, attempt_context)
    apply_successfully(hub, access, MERGE, attempt_context)
    assert hub.verify(access, MERGE, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.usefixtures("team_plan")
def test_branch_protection_that_requires_linear_history_rules_out_merge_commits(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("github", "protect", repository=PORTAL, branch="main", linear=True)
    simulators.update_settings("github", merge_methods=["merge"])
    (warning,) = list_warnings(hub, access, MERGE)
    assert "allow none" in warning

    simulators.update_settings("github", merge_methods=["merge", "rebase"])
    apply_successfully(hub, access, REVERT, attempt_context)
    assert hub.apply(access, MERGE, attempt_context).kind is OutcomeKind.SUCCEEDED


@pytest.mark.usefixtures("team_plan")
def test_plan_warns_of_a_disabled_method_unless_a_queue_merges(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    call = ActionCall(MERGE.action, {**MERGE.parameters, "method": "rebase"})
    assert list_warnings(hub, access, call) == []
    simulators.update_settings("github", merge_methods=["squash"])
    (warning,) = list_warnings(hub, access, call)
    assert "to use “squash”" in warning
    simulators.update_settings("github", merge_queue="ruleset")
    assert list_warnings(hub, access, call) == []


@pytest.mark.parametrize("has_scope", [True, False])
def test_classic_token_needs_the_workflow_scope_only_for_workflow_files(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    workflow_revert: ActionCall,
    has_scope: bool,
) -> None:
    simulators.update_settings("github", signs_in_with="classic", may_change_workflows=has_scope)
    levels = get_finding_levels(hub.check_connection(access), "workflow-files")
    assert levels == (set() if has_scope else {"warning"})
    assert list_warnings(hub, access, REVERT) == []
    restore = ActionCall("restore_branch", {"branch": "rollback/ci", "commit": "v2.30.4"})
    for call in (workflow_revert, restore, ActionCall("reset_branch", {"commit": "v2.30.4"})):
        matches = [WORKFLOW in text and "“workflow” scope" in text for text in list_warnings(hub, access, call)]
        assert matches == ([] if has_scope else [True])
    outcome = hub.apply(access, workflow_revert, attempt_context)
    assert outcome.kind is (OutcomeKind.SUCCEEDED if has_scope else OutcomeKind.REJECTED)


def test_fine_grained_token_is_questioned_only_in_a_plan_that_changes_a_workflow(
    hub: Provider, access: ConnectionConfig, workflow_revert: ActionCall
) -> None:
    assert get_finding_levels(hub.check_connection(access), "workflow-files") == set()
    assert list_warnings(hub, access, REVERT) == []
    (warning,) = list_warnings(hub, access, workflow_revert)
    assert "does not report" in warning


def test_failed_read_is_reported_without_blocking_the_plan(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("github", requests_left=0)
    (warning,) = list_warnings(hub, access, REVERT)
    assert "rate limit" in warning
