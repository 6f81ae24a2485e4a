"""GitLab adapter: the actions shared with GitHub, GitLab-specific behaviour and project path parsing."""

import random
from dataclasses import replace
from typing import Any

import pytest
from django.test import Client

from rollback_portal.adapters.gitlab.client import normalise_config
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect
from tests.adapters.support.gitlab import (
    PROJECT,
    access,
    apply_successfully,
    get_finding_levels,
    get_project_state,
    gitlab,
    push_commit,
)
from tests.providers.factories import ConnectionFactory

__all__ = ["access", "gitlab"]
REVERT = ActionCall("revert_pull_request", {"pull_request": 47})
MERGE = ActionCall("merge_pull_request", {"branch": "hotfix/PP-9"})
HOTFIX = {"project": PROJECT, "branch": "hotfix/PP-9", "message": "Sign share links with key 1"}
RELEASE = ActionCall("dispatch_workflow", {"workflow": "release.yml", "inputs": {"version": "v2.30.4", "dry": False}})


def test_project_path_and_base_url_are_normalised() -> None:
    """Seeded random group paths, in every format that can be copied from GitLab."""
    rng = random.Random(20261224)
    letters = "abcXYZ019_-."
    for _ in range(300):
        names = ["a" + "".join(rng.choices(letters, k=rng.randint(0, 9))) + "z" for _ in range(rng.randint(2, 5))]
        path, root = "/".join(names), rng.choice(["", "/gitlab", "/tools/git"])
        base = f"https://git.example.com{root}"
        spellings = [
            path,
            f"/{path}/",
            f" {path} ",
            path.replace("/", "%2F"),
            f"{base}/{path}",
            f"{base}/{path}.git",
            f"{base}/{path}/-/merge_requests/7",
            f"{base}/{path}/-/",
            f"git@git.example.com:{path}.git",
        ]
        for text in spellings:
            url = rng.choice([base, f"{base}/", f"{base}/api/v4", f"{base}/api/v4/", f"{base}/api"])
            normalised = normalise_config(ConnectionConfig(url, {"project": text}, {}))
            assert (normalised.base_url, normalised.settings["project"]) == (base, path), (url, text)


@pytest.mark.parametrize("project", ["portal", "acme/../portal", "acme/portal?x=1", "", "acme//portal", "0"])
def test_invalid_project_is_never_requested(gitlab: Provider, connect: Connect, project: str, log: list[str]) -> None:
    (finding,) = gitlab.check_connection(connect("gitlab", settings={"project": project}))
    assert (finding.level, "Invalid GitLab project" in finding.message, log) == ("error", True, [])


def test_project_path_and_id_identify_same_account(
    gitlab: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    project_id = str(simulators.account("gitlab")["objects"]["id"])
    id_access = replace(access, settings={"project": project_id})
    (path_account,), (id_account,) = gitlab.accounts(access), gitlab.accounts(id_access)
    # The preflight discovers the project's other names, including its path.
    aliases = next(finding.names for finding in gitlab.check_connection(id_access) if finding.names)
    assert id_account.with_names(aliases).names >= path_account.names
    assert (
        gitlab.observe(id_access, ActionCall("keep_branch", {})).identity
        == gitlab.observe(access, ActionCall("keep_branch", {})).identity
    )


def test_renamed_project_is_found_by_id(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("gitlab", "rename", project=PROJECT, path="motion-mavericks/apps/portal")
    apply_successfully(gitlab, access, ActionCall("keep_branch", {}), attempt_context)
    assert get_finding_levels(gitlab.check_connection(access), "project") == {"ok"}


def test_interrupted_revert_resumes_without_repeating_requests(
    gitlab: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    second_attempt: AttemptContext,
    simulators: Simulators,
) -> None:
    # Lose the response to each of the first two requests in turn.
    for fault_path in ("repository/branches", "/revert"):
        simulators.inject_fault("reset_after", slug="gitlab", path=fault_path)
        assert gitlab.apply(access, REVERT, attempt_context).kind is OutcomeKind.AMBIGUOUS
        assert gitlab.observe(access, REVERT, attempt_context).state is ObservedState.OTHER
    apply_successfully(gitlab, access, REVERT, second_attempt)
    assert [effect["kind"] for effect in simulators.effects("gitlab")] == [
        "create_branch",
        "revert",
        "open_merge_request",
    ]
    apply_successfully(
        gitlab,
        access,
        ActionCall("merge_pull_request", {"reverts": 47}),
        replace(attempt_context, idempotency_key="merge"),
    )


def test_conflicting_revert_leaves_no_branch(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("gitlab", revert_conflicts=True)
    outcome = gitlab.apply(access, REVERT, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "Production was not changed" in outcome.message
    assert "restore_branch" in outcome.message
    assert not any("revert" in ref for ref in get_project_state(simulators)["refs"])


def test_merge_waits_for_running_pipeline(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # `runs=True` starts a pipeline for the merge request; it takes 90 seconds.
    simulators.run_action("gitlab", "propose", **HOTFIX, runs=True)
    apply_successfully(gitlab, access, MERGE, attempt_context)
    assert gitlab.verify(access, MERGE, attempt_context).status is VerificationStatus.NOT_YET
    simulators.advance(90)
    assert gitlab.verify(access, MERGE, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.parametrize("trains", [False, True])
def test_failed_pipeline_fails_merge_verification(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, trains: bool
) -> None:
    simulators.update_settings("gitlab", run_status="failed", merge_trains=trains)
    simulators.run_action("gitlab", "propose", **HOTFIX, runs=True)
    apply_successfully(gitlab, access, MERGE, attempt_context)
    simulators.advance(90)
    assert gitlab.verify(access, MERGE, attempt_context).status is VerificationStatus.VIOLATED


def test_merge_rejection_reports_reason(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("gitlab", "propose", **HOTFIX)
    simulators.update_settings("gitlab", approvals=1)
    outcome = gitlab.apply(access, MERGE, attempt_context)
    assert (outcome.needs_operator, "not approved" in outcome.message) == (True, True)
    simulators.update_settings("gitlab", approvals=0, role="reporter")
    assert "its user's project role" in gitlab.apply(access, MERGE, attempt_context).message


def test_reset_restores_files_and_requires_backup_branch(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    reset = ActionCall("reset_branch", {"commit": "v2.30.4"})
    # airlock() returns the preview for approvers; `refusals` lists what would block the action.
    preview = gitlab.preview_data_loss(access, reset)
    assert preview is not None
    assert preview.loses.startswith("7 commits on main after 4be02aa")
    assert "main has no backup" in gitlab.apply(access, reset, attempt_context).message
    apply_successfully(gitlab, access, ActionCall("keep_branch", {}), attempt_context)
    apply_successfully(gitlab, access, reset, attempt_context)
    # The reset adds a commit on top of v2.30.4 (4be02aa).
    project = get_project_state(simulators)
    head_commit = project["commits"][project["refs"]["heads/main"]]
    assert (head_commit["parents"][0][:7], "v2.31.0" in project["trees"][head_commit["tree"]]) == ("4be02aa", False)
    simulators.run_action("gitlab", "protect", project=PROJECT, branch="main")
    blocked_preview = gitlab.preview_data_loss(access, reset)
    assert blocked_preview is not None
    assert "blocks force pushes" in blocked_preview.refusals[0]


def test_reset_finds_a_file_among_many_directories(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Even the top level lists more directories before its first file than the adapter reads.
    target_sha = push_commit(simulators, "Monorepo", add=[f"package-{number}/src/main.py" for number in range(320)])
    push_commit(simulators, "Breaks the build")
    reset = ActionCall("reset_branch", {"commit": target_sha})
    apply_successfully(gitlab, access, ActionCall("keep_branch", {}), attempt_context)
    apply_successfully(gitlab, access, reset, attempt_context)
    assert gitlab.verify(access, reset, attempt_context).status is VerificationStatus.SATISFIED


def test_truncated_diff_blocks_only_the_actions_that_need_every_file(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    push_commit(simulators, "Large change")
    simulators.update_settings("gitlab", max_diff_files=0)
    reset = ActionCall("reset_branch", {"commit": "v2.31.0"})
    preview = gitlab.preview_data_loss(access, reset)
    assert preview is not None
    assert (preview.loses.startswith("1 commit on main"), preview.refusals) == (True, ())
    assert gitlab.observe(access, reset).state is ObservedState.OTHER, "an empty, truncated diff is still a difference"
    assert (
        gitlab.observe(access, ActionCall("create_branch", {"branch": "main", "source": "v2.30.4"})).state
        is ObservedState.DESIRED
    )
    simulators.update_settings("gitlab", max_diff_files=1)
    outcome = gitlab.apply(
        access, ActionCall("restore_branch", {"branch": "back", "commit": "v2.30.4"}), attempt_context
    )
    assert (outcome.kind, simulators.journal("gitlab")) == (OutcomeKind.REJECTED, [])


def test_deleted_lfs_file_is_not_restored_from_its_pointer(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    target_sha = push_commit(simulators, "Add the logo", add=["logo.psd"])
    push_commit(simulators, "Remove the logo", remove=["logo.psd"])
    outcome = gitlab.apply(
        access, ActionCall("restore_branch", {"branch": "back", "commit": target_sha}), attempt_context
    )
    assert (outcome.kind, "logo.psd" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("gitlab") == []


@pytest.mark.parametrize("version", [[17, 10], [18, 0]])
def test_merge_train_waits_for_running_pipeline(
    gitlab: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    version: list[int],
) -> None:
    simulators.update_settings("gitlab", merge_trains=True, version=version)
    simulators.run_action("gitlab", "propose", **HOTFIX, runs=True)
    apply_successfully(gitlab, access, MERGE, attempt_context)
    simulators.advance(90)
    assert gitlab.verify(access, MERGE, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.parametrize(
    ("option", "method", "warns"),
    [
        ("always", None, False),
        ("always", "squash", False),
        ("always", "merge", True),
        ("never", "squash", True),
        ("default_on", "merge", False),
    ],
)
def test_merge_follows_the_squash_option_of_the_project(
    gitlab: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    option: str,
    method: str | None,
    warns: bool,
) -> None:
    simulators.update_settings("gitlab", squash_option=option)
    simulators.run_action("gitlab", "propose", **HOTFIX)
    call = ActionCall(MERGE.action, {**MERGE.parameters, "method": method} if method else MERGE.parameters)
    assert bool(gitlab.resolve_parameters(access, call).notes) is warns
    apply_successfully(gitlab, access, call, attempt_context)
    assert gitlab.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED


def test_long_merge_request_title_is_moved_to_the_description(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.run_action("gitlab", "branch", **HOTFIX)
    call = ActionCall("open_pull_request", {"branch": HOTFIX["branch"], "title": "x" * 256})
    apply_successfully(gitlab, access, call, attempt_context)
    assert get_project_state(simulators)["requests"][-1]["description"].startswith("x" * 256)


@pytest.mark.parametrize(
    ("min_role", "is_allowed"), [("maintainer", True), ("owner", False), ("no_one_allowed", False)]
)
def test_minimum_role_for_variables_is_reported_by_check_and_plan(
    gitlab: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    min_role: str,
    is_allowed: bool,
) -> None:
    simulators.update_settings("gitlab", variables=min_role)
    expected_levels = set() if is_allowed else {"warning"}
    assert get_finding_levels(gitlab.check_connection(access), "variables") == expected_levels
    assert {level for level, _ in gitlab.resolve_parameters(access, RELEASE).notes} == expected_levels
    assert (gitlab.apply(access, RELEASE, attempt_context).kind is OutcomeKind.SUCCEEDED) is is_allowed


def test_pipeline_receives_workflow_and_inputs_as_variables(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(gitlab, access, RELEASE, attempt_context)
    variables = {
        variable["key"]: variable["value"] for variable in get_project_state(simulators)["pipelines"][-1]["variables"]
    }
    expected = {
        "WORKFLOW": "release.yml",
        "version": "v2.30.4",
        "dry": "false",
        "rollback_portal": attempt_context.marker,
    }
    assert variables == expected
    simulators.update_settings("gitlab", variables="no_one_allowed")
    outcome = gitlab.apply(access, RELEASE, replace(attempt_context, marker="other"))
    assert (outcome.kind, "minimum role" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert get_finding_levels(gitlab.check_connection(access), "variables") == {"warning"}


def test_success_of_other_workflow_does_not_pass_check(
    gitlab: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # The latest commit's deploy pipeline fails; a later, unrelated pipeline succeeds.
    simulators.update_settings("gitlab", run_status="failed")
    simulators.run_action("gitlab", "commit", project=PROJECT, message="Breaks the deployment")
    simulators.update_settings("gitlab", run_status="success")
    apply_successfully(gitlab, access, RELEASE, attempt_context)
    simulators.advance(90)
    assert gitlab.run_check(access, ActionCall("workflow_run", {"workflow": "deploy.yml"})).passed is False


def test_preflight_reports_potential_blockers(
    gitlab: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    assert {finding.level for finding in gitlab.check_connection(access)} == {"ok"}
    simulators.update_settings("gitlab", role="developer", respects_freeze=False, merge_trains=True)
    simulators.run_action(
        "gitlab", "freeze", project=PROJECT, freeze_start="0 23 * * 5", freeze_end="0 7 * * 1", cron_timezone="UTC"
    )
    findings = gitlab.check_connection(access)
    assert [get_finding_levels(findings, code) for code in ("rights", "merging", "freeze")] == [{"warning"}] * 3
    assert any("0 23 * * 5 to 0 7 * * 1 (UTC)" in finding.message for finding in findings)
    simulators.update_settings("gitlab", scopes=["read_api"])
    assert get_finding_levels(gitlab.check_connection(access), "scopes") == {"error"}
    # Make the token invalid.
    simulators.update_settings("gitlab", token_lives=False)
    assert get_finding_levels(gitlab.check_connection(access), "sign-in") == {"error"}


def test_user_text_cannot_trigger_quick_actions() -> None:
    text = "Back to v1\n/close\n  /label ~x\nsee https://a.example/b and and/or"
    assert "/close" not in escape_code_host_text(text)
    assert "/label" not in escape_code_host_text(text)
    assert "https://a.example/b and and/or" in escape_code_host_text(text)


def test_webhook_is_authenticated_by_secret_token(db: None) -> None:
    credentials = {"token": "glpat-1", "webhook_secret": "a-secret-of-the-webhook"}
    connection = ConnectionFactory(provider="gitlab", settings={"project": "acme/portal"}, credentials=credentials)
    path, body = f"/hooks/gitlab/{connection.pk}", {"object_kind": "pipeline"}

    def post(secret: str) -> Any:
        return Client().post(path, body, content_type="application/json", headers={"X-Gitlab-Token": secret})

    # "taken" is true for a new delivery and false for a duplicate.
    assert [post("a-secret-of-the-webhook").json()["taken"] for _ in range(2)] == [True, False]
    assert [post(wrong_secret).status_code for wrong_secret in ("", "another", "Bearer a-secret-of-the-webhook")] == [
        401,
        401,
        401,
    ]
