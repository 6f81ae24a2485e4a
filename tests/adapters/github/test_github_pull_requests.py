"""GitHub pull requests: opening and finding reverts, and merging at the observed head commit."""

import re
from dataclasses import replace
from typing import Any

import pytest

from rollback_portal.adapters.github import merge_methods, moved_repository
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.shared.escape_mentions import WORD_JOINER, escape_code_host_text
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Serve
from tests.adapters.support.hub import (
    PORTAL,
    REVERT,
    access,
    apply_successfully,
    build_access,
    get_repository_state,
    hub,
)
from tests.adapters.support.raw import respond_by_route, respond_with

__all__ = ["access", "hub"]


def test_revert_is_opened_found_and_merged_by_original_number(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # Pull request 47 shipped v2.31.0 and is the last one in the seed.
    merge = ActionCall("merge_pull_request", {"reverts": 47})
    assert hub.observe(access, merge, attempt_context).state is ObservedState.UNREADABLE, (
        "no revert has been opened yet"
    )
    assert hub.apply(access, merge, attempt_context).kind is OutcomeKind.REJECTED
    outcome = apply_successfully(hub, access, REVERT, attempt_context)
    assert outcome.evidence == {"pull_request": 48}
    assert outcome.external_url.endswith("/pull/48")
    text = get_repository_state(simulators)["pulls"][-1]["body"]
    assert "Reverts motion-mavericks/portal#47" in text
    assert attempt_context.marker in text
    apply_successfully(hub, access, merge, attempt_context)
    repository = get_repository_state(simulators)
    main_tree = repository["trees"][repository["commits"][repository["refs"]["heads/main"]]["tree"]]
    assert "v2.31.0" not in main_tree
    assert hub.verify(access, merge, attempt_context).status is VerificationStatus.SATISFIED
    # The revert is found by the original pull request's number, whatever the marker.
    assert hub.observe(access, REVERT, replace(attempt_context, marker="another")).state is ObservedState.DESIRED


def test_existing_revert_is_matched_by_exact_pull_request_number(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    params = {"repository": PORTAL, "branch": "mine", "message": "Revert", "body": "Reverts #470"}
    simulators.run_action("github", "propose", **params)
    assert hub.observe(access, REVERT).state is ObservedState.OTHER, "#470 is not #47"
    simulators.run_action("github", "propose", **{**params, "branch": "yours", "body": f"Reverts {PORTAL}#47"})
    assert hub.observe(access, REVERT).state is ObservedState.DESIRED


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        ({"errors": [{"type": "UNPROCESSABLE", "message": "It conflicts."}]}, OutcomeKind.REJECTED),
        ({"errors": [{"type": "FORBIDDEN", "message": "Resource not accessible"}]}, OutcomeKind.REJECTED),
        ({"errors": [{"type": "RATE_LIMITED", "message": "API rate limit exceeded"}]}, OutcomeKind.RETRY_LATER),
        ({"errors": [{"message": "Something went wrong while executing your query."}]}, OutcomeKind.AMBIGUOUS),
        ({"data": {"revertPullRequest": None}}, OutcomeKind.AMBIGUOUS),
        ({}, OutcomeKind.AMBIGUOUS),
    ],
)
def test_graphql_200_is_classified_by_its_body(
    hub: Provider, serve: Serve, attempt_context: AttemptContext, body: dict[str, Any], kind: OutcomeKind
) -> None:
    pull = {"number": 47, "node_id": "PR_1", "title": "Faster", "merged": True}
    routes = {"GET /repos/acme/portal/pulls/47": respond_with(200, pull), "POST /graphql": respond_with(200, body)}
    server = serve(respond_by_route(routes))
    assert hub.apply(build_access(server), REVERT, attempt_context).kind is kind
    (mutation,) = [request for request in server.requests if request.method == "POST"]
    assert mutation.json()["variables"]["id"] == "PR_1"


def test_graphql_200_with_exhausted_rate_limit_is_retried_later(
    hub: Provider, serve: Serve, attempt_context: AttemptContext
) -> None:
    pull = {"number": 47, "node_id": "PR_1", "title": "Faster", "merged": True}
    rate_limited = respond_with(200, {"errors": [{"message": "No."}]}, {"x-ratelimit-remaining": "0"})
    server = serve(
        respond_by_route({"GET /repos/acme/portal/pulls/47": respond_with(200, pull), "POST /graphql": rate_limited})
    )
    assert hub.apply(build_access(server), REVERT, attempt_context).kind is OutcomeKind.RETRY_LATER


def test_conflicting_revert_suggests_restore_branch(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("github", revert_conflicts=True)
    outcome = hub.apply(access, REVERT, attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "restore_branch" in outcome.message


def test_unmerged_pull_request_cannot_be_reverted(
    hub: Provider, access: ConnectionConfig, simulators: Simulators
) -> None:
    number = simulators.run_action("github", "propose", repository=PORTAL, branch="x", message="Open")["number"]
    observation = hub.observe(access, ActionCall("revert_pull_request", {"pull_request": number}))
    assert (observation.state, "not merged" in observation.summary) == (ObservedState.UNREADABLE, True)


@pytest.mark.usefixtures("team_plan")
def test_missing_reviews_block_merge(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(hub, access, REVERT, attempt_context)
    simulators.update_settings("github", reviews=1)
    outcome = hub.apply(access, ActionCall("merge_pull_request", {"reverts": 47}), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    assert "approving review" in outcome.message


@pytest.mark.parametrize("required_by", ["ruleset", "protection"])
@pytest.mark.usefixtures("team_plan")
def test_queued_merge_is_verified_once_queue_completes(
    required_by: str, hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(hub, access, REVERT, attempt_context)
    simulators.update_settings("github", merge_queue=required_by)
    call = ActionCall("merge_pull_request", {"reverts": 47})
    assert (
        "will be merged when the merge queue checks pass"
        in apply_successfully(hub, access, call, attempt_context).message
    )
    assert "in the merge queue: awaiting checks" in hub.verify(access, call, attempt_context).message
    simulators.advance(61)
    assert hub.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED


@pytest.mark.usefixtures("team_plan")
def test_removal_from_merge_queue_fails_verification(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(hub, access, REVERT, attempt_context)
    simulators.update_settings("github", merge_queue="ruleset", queue_fails="failed_checks")
    call = ActionCall("merge_pull_request", {"reverts": 47})
    apply_successfully(hub, access, call, attempt_context)
    simulators.advance(61)
    verification = hub.verify(access, call, attempt_context)
    assert (verification.status, "failed_checks" in verification.message) == (VerificationStatus.VIOLATED, True)


def test_merge_method_is_one_the_branch_rules_allow() -> None:
    linear_rule = {"type": "required_linear_history"}
    methods_rule = {"type": "pull_request", "parameters": {"allowed_merge_methods": ["merge", "rebase"]}}
    methods = [
        merge_methods.filter_by_rules(["merge", "squash", "rebase"], rules)[0]
        for rules in ([], [linear_rule], [methods_rule], [linear_rule, methods_rule])
    ]
    # Linear history rules out merge commits; the method must also be in the allowed list, if there is one.
    assert methods == ["merge", "squash", "merge", "rebase"]


def test_renamed_repository_is_found_under_new_name(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(moved_repository, "_renamed_repositories", {})
    simulators.run_action("github", "rename", repository=PORTAL, name="motion-mavericks/web")
    apply_successfully(hub, access, REVERT, attempt_context)
    assert hub.observe(access, REVERT, attempt_context).state is ObservedState.DESIRED
    (warning,) = [
        finding
        for finding in hub.check_connection(access)
        if finding.code == "repository" and finding.level == "warning"
    ]
    assert "The repository is now named motion-mavericks/web" in warning.message


@pytest.mark.parametrize(
    ("status", "message"),
    [(409, "Head branch was modified."), (405, "Base branch was modified. Review and try again.")],
)
def test_concurrent_push_during_merge_is_retried_later(
    hub: Provider, serve: Serve, attempt_context: AttemptContext, status: int, message: str
) -> None:
    pull = {"number": 9, "title": "Fix", "state": "open", "merged": False, "head": {"sha": "a" * 40, "ref": "x"}}
    routes = {
        "GET /repos/acme/portal/pulls/9": respond_with(200, pull),
        "PUT /repos/acme/portal/pulls/9/merge": respond_with(status, {"message": message}),
    }
    server = serve(respond_by_route(routes))
    call = ActionCall("merge_pull_request", {"pull_request": 9, "method": "squash"})
    attempt_context = replace(attempt_context, reason="Checkout broken, fixes #482 did not help")
    assert hub.apply(build_access(server), call, attempt_context).kind is OutcomeKind.RETRY_LATER
    body = server.requests[-1].json()
    assert (body["sha"], body["merge_method"]) == ("a" * 40, "squash")
    # The reason is escaped, so that "fixes #482" cannot close an issue.
    assert body["commit_message"] == escape_code_host_text(attempt_context.reason)


def test_user_text_cannot_trigger_github_references_or_commands() -> None:
    """The patterns are GitHub's issue references, mentions and workflow skip markers."""
    text = "Fixes #482, closes org/portal#3, resolves: https://github.com/o/r/issues/4, GH-5, @org/team [skip ci]"
    escaped_text = escape_code_host_text(text)
    assert escaped_text.replace(WORD_JOINER, "") == text
    for pattern in (r"#\d", r"GH-\d", r"(?<!\w)@\w", r"\[skip ci\]", r"(?i)\bresolves:? +https"):
        assert re.search(pattern, text)
        assert not re.search(pattern, escaped_text)
    assert escape_code_host_text("Mail kim@example.com about 5 # 6") == "Mail kim@example.com about 5 # 6"


def test_merge_requires_exactly_one_valid_selector(hub: Provider) -> None:
    for parameters in ({}, {"branch": "x", "reverts": 4}, {"pull_request": 1.5}, {"pull_request": 0}):
        assert hub.validate_action(ActionCall("merge_pull_request", parameters)), parameters
    assert not hub.validate_action(ActionCall("merge_pull_request", {"pull_request": 4}))


def test_long_title_is_moved_to_the_description(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    apply_successfully(
        hub, access, ActionCall("restore_branch", {"branch": "back", "commit": "v2.30.4"}), attempt_context
    )
    call = ActionCall("open_pull_request", {"branch": "back", "title": "x" * 257})
    apply_successfully(hub, access, call, attempt_context)
    assert get_repository_state(simulators)["pulls"][-1]["body"].startswith("x" * 257)
