"""GitLab deployments: what an environment runs, and rolling it back by retrying a job."""

import httpx

from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.simulators import Simulators
from tests.adapters.support.gitlab import PROJECT, access, apply_successfully, get_finding_levels, gitlab, push_commit

__all__ = ["access", "gitlab"]
LIVE, PREVIOUS = "9c41e7d", "4be02aa"  # v2.31.0 and v2.30.4 in the seed
ROLL_BACK = ActionCall("roll_back_environment", {"environment": "production"})
TO_PREVIOUS = ActionCall(ROLL_BACK.action, {**ROLL_BACK.parameters, "commit": PREVIOUS})
DEPLOYMENT_CHECK = ActionCall("deployment", {"environment": "production"})


def test_environment_rolls_back_to_previous_release(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # settle() chooses the target at plan time: 4be02aa is the previous good release, v2.30.4.
    resolved = gitlab.resolve_parameters(access, ROLL_BACK)
    assert resolved.parameters["commit"].startswith("4be02aa"), "the failed deployment in between is skipped"
    rollback_call = ActionCall(ROLL_BACK.action, {**ROLL_BACK.parameters, **resolved.parameters})
    apply_successfully(gitlab, access, rollback_call, attempt_context)
    simulators.advance(90)
    assert gitlab.verify(access, rollback_call, attempt_context).status is VerificationStatus.SATISFIED
    health = httpx.get(f"{simulators.get_url('site')}/motion-mavericks/health").json()
    assert health["version"] == "v2.30.4", "the site serves the redeployed release"


def test_failed_or_missing_deploy_job_is_reported(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    rollback_call = ActionCall(
        ROLL_BACK.action, {**ROLL_BACK.parameters, **gitlab.resolve_parameters(access, ROLL_BACK).parameters}
    )
    simulators.update_settings("gitlab", run_status="failed")
    apply_successfully(gitlab, access, rollback_call, attempt_context)
    assert gitlab.observe(access, rollback_call, attempt_context).in_progress
    simulators.advance(90)
    assert gitlab.verify(access, rollback_call, attempt_context).status is VerificationStatus.VIOLATED
    # b18d440 is the seed's failed release, v2.30.5.
    undeployed_call = ActionCall(ROLL_BACK.action, {**ROLL_BACK.parameters, "commit": "b18d440"})
    assert "No GitLab job found that deployed b18d440" in gitlab.apply(access, undeployed_call, attempt_context).message


def test_manual_job_that_no_one_started_is_not_a_deployment(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("gitlab", run_waits=True)
    unreleased_sha = push_commit(simulators, "Not released")
    assert gitlab.observe(access, TO_PREVIOUS).identity["deployed"].startswith(LIVE)
    assert gitlab.run_check(access, DEPLOYMENT_CHECK).passed is True
    unreleased = {"environment": "production", "commit": unreleased_sha}
    assert gitlab.run_check(access, ActionCall("deployment", unreleased)).passed is False
    assert not gitlab.observe(access, ActionCall(ROLL_BACK.action, unreleased)).in_progress
    apply_successfully(gitlab, access, TO_PREVIOUS, attempt_context)
    push_commit(simulators, "Not released either")
    assert gitlab.observe(access, TO_PREVIOUS, attempt_context).in_progress
    simulators.advance(90)
    assert gitlab.verify(access, TO_PREVIOUS, attempt_context).status is VerificationStatus.SATISFIED


def test_environment_runs_the_deployment_that_finished_last(
    gitlab: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    simulators.update_settings("gitlab", run_waits=True)
    older_sha, newer_sha = push_commit(simulators, "Older"), push_commit(simulators, "Newer")
    for sha in (newer_sha, older_sha):
        simulators.run_action("gitlab", "play", project=PROJECT, sha=sha)
        simulators.advance(90)
    assert gitlab.observe(access, TO_PREVIOUS).identity == {"deployed": older_sha}
    assert gitlab.resolve_parameters(access, ROLL_BACK).parameters == {"commit": newer_sha}


def test_rollback_is_not_confirmed_while_another_commit_is_being_deployed(
    gitlab: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    to_live = ActionCall(ROLL_BACK.action, {**ROLL_BACK.parameters, "commit": LIVE})
    assert gitlab.observe(access, to_live).state is ObservedState.DESIRED
    push_commit(simulators, "Next release")
    simulators.advance(30)
    assert gitlab.observe(access, to_live).state is ObservedState.OTHER
    assert gitlab.run_check(access, DEPLOYMENT_CHECK).passed is False


def test_failed_rollback_can_be_retried(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    for job_status, expected in (("failed", VerificationStatus.VIOLATED), ("success", VerificationStatus.SATISFIED)):
        simulators.update_settings("gitlab", run_status=job_status)
        apply_successfully(gitlab, access, TO_PREVIOUS, attempt_context)
        assert gitlab.verify(access, TO_PREVIOUS, attempt_context).status is VerificationStatus.NOT_YET
        simulators.advance(90)
        assert gitlab.verify(access, TO_PREVIOUS, attempt_context).status is expected


def test_retry_that_waits_for_approval_is_not_sent_again(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("gitlab", deploy_approvals=True)
    for _ in range(2):
        apply_successfully(gitlab, access, TO_PREVIOUS, attempt_context)
    assert gitlab.observe(access, TO_PREVIOUS, attempt_context).in_progress
    assert [effect["kind"] for effect in simulators.effects("gitlab")] == ["retry"]


def test_archived_job_is_not_reported_as_a_permission_error(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("gitlab", jobs_archived=True)
    outcome = gitlab.apply(access, TO_PREVIOUS, attempt_context)
    assert outcome.cause is not None
    assert (outcome.status, outcome.cause.category, outcome.needs_operator) == (403, ErrorCategory.REJECTED, True)


def test_setting_that_blocks_rollbacks_is_reported_by_check_plan_and_step(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    assert not gitlab.resolve_parameters(access, TO_PREVIOUS).notes
    simulators.update_settings("gitlab", rollback_allowed=False)
    assert get_finding_levels(gitlab.check_connection(access), "rollback") == {"warning"}
    assert [level for level, _ in gitlab.resolve_parameters(access, TO_PREVIOUS).notes] == ["warning"]
    outcome = gitlab.apply(access, TO_PREVIOUS, attempt_context)
    assert (outcome.kind, outcome.needs_operator, simulators.journal("gitlab")) == (OutcomeKind.REJECTED, True, [])
    # A Developer cannot read the setting, so GitLab rejects the request.
    simulators.update_settings("gitlab", role="developer")
    assert gitlab.apply(access, TO_PREVIOUS, attempt_context).status == 403
