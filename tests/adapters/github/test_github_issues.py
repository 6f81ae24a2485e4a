"""GitHub as an issue tracker: lookup by marker, and open or closed states with a reason."""

import socket
from dataclasses import replace
from typing import Any

import pytest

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
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.hub import PORTAL, access, apply_successfully, build_access, hub
from tests.adapters.support.raw import RawRequest, respond_by_route, respond_with

__all__ = ["access", "hub"]
CREATE = ActionCall("create_issue", {"title": "Share links fail"})
COMMENT = ActionCall("comment", {"issue": "12", "body": "Rolled back."})
LINK = ActionCall("link", {"issue": "#12", "url": "https://portal.example/r/1", "title": "RB-1 [back]"})


def set_status_call(name: str, issue: str = "12") -> ActionCall:
    return ActionCall("set_status", {"issue": issue, "status": name})


def get_issue(simulators: Simulators, number: int) -> Any:
    """Return the simulator's state of an issue."""
    issues = simulators.state("github")["repositories"][PORTAL]["issues"]
    return next(issue for issue in issues if issue["number"] == number)


@pytest.mark.parametrize("call", [CREATE, COMMENT, LINK], ids=lambda call: call.action)
def test_created_object_is_found_after_lost_response(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, call: ActionCall
) -> None:
    assert hub.observe(access, call, attempt_context).state is ObservedState.OTHER
    simulators.inject_fault("reset_after", slug="github")
    assert hub.apply(access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert hub.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
    other_marker_state = hub.observe(access, call, replace(attempt_context, marker="rp-marker-2")).state
    # Links are found by URL, whatever the marker.
    assert other_marker_state is (ObservedState.DESIRED if call is LINK else ObservedState.OTHER)


def test_unsupported_fields_are_written_to_issue_body(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    fields = {"description": "Since v2.31.0, @org/team", "priority": "urgent", "status": "Todo", "labels": ["Incident"]}
    outcome = apply_successfully(
        hub,
        access,
        ActionCall("create_issue", {**CREATE.parameters, **fields, "assignee": "ada@x.example"}),
        attempt_context,
    )
    issue = get_issue(simulators, int(outcome.evidence["issue"]))
    assert outcome.external_url.endswith(f"/issues/{issue['number']}")
    assert (issue["labels"], issue["assignees"]) == (["Incident"], [])
    assert "Priority: urgent\n\nAssignee: " in issue["body"]
    assert "@org/team" not in issue["body"], "user text must not trigger mentions"
    assigned_call = ActionCall("create_issue", {**CREATE.parameters, "assignee": "@rollback-portal"})
    second_outcome = apply_successfully(hub, access, assigned_call, replace(attempt_context, marker="rp-marker-2"))
    assert get_issue(simulators, int(second_outcome.evidence["issue"]))["assignees"] == ["rollback-portal"]


def test_status_names_of_other_trackers_are_mapped(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext
) -> None:
    # Issue 12 is open, which is what "In Progress" maps to.
    assert hub.observe(access, set_status_call("In Progress")).state is ObservedState.DESIRED
    assert hub.observe(access, set_status_call("Done")).identity == {"status": "open"}
    apply_successfully(hub, access, set_status_call("Won’t do"), attempt_context)
    # GitHub cannot change the reason of a closed issue, so it has to be reopened first.
    observation = hub.observe(access, set_status_call("done"))
    assert (observation.state, observation.identity) == (ObservedState.OTHER, {"status": "not planned"})
    outcome = hub.apply(access, set_status_call("done"), attempt_context)
    assert (outcome.kind, outcome.needs_operator) == (OutcomeKind.REJECTED, True)
    inverse = hub.inverse_of(set_status_call("open"), hub.observe(access, set_status_call("open")))
    assert inverse == set_status_call("not planned")
    apply_successfully(hub, access, set_status_call("open"), attempt_context)
    apply_successfully(hub, access, set_status_call("resolved"), attempt_context)
    assert hub.run_check(access, ActionCall("issue_status", set_status_call("Done").parameters)).passed is True


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (set_status_call("Shipped"), "open, done, not planned or duplicate"),
        (set_status_call("done", "PP-12"), "expected an issue number"),
        (replace(LINK, parameters={**LINK.parameters, "url": "javascript:alert(1)"}), "must be an HTTP or HTTPS URL"),
        (ActionCall("create_issue", {**CREATE.parameters, "status": "Done"}), "New GitHub issues are always open"),
    ],
)
def test_invalid_call_is_rejected_before_any_mutation(
    hub: Provider,
    access: ConnectionConfig,
    attempt_context: AttemptContext,
    simulators: Simulators,
    call: ActionCall,
    message: str,
) -> None:
    assert message in hub.apply(access, call, attempt_context).message
    assert simulators.journal("github") == []


def test_issue_reference_must_belong_to_this_repository(hub: Provider, access: ConnectionConfig) -> None:
    for name in ("12", "#12", f"{PORTAL}#12", f"https://github.com/{PORTAL}/issues/12"):
        assert hub.observe(access, set_status_call("open", name)).state is ObservedState.DESIRED, name
    observation = hub.observe(access, set_status_call("open", "acme/other#12"))
    assert (
        observation.state,
        "not in this connection's repository, motion-mavericks/portal" in observation.summary,
    ) == (
        ObservedState.UNREADABLE,
        True,
    )
    # Number 47 is a pull request, not an issue.
    assert "pull request" in hub.observe(access, set_status_call("open", "47")).summary


def test_transferred_issue_redirect_is_not_followed(hub: Provider, serve: Serve) -> None:
    headers = {"location": "https://api.github.com/repositories/99/issues/5"}
    routes = {
        "GET /repos/acme/portal/issues/12": respond_with(301, {"message": "Moved Permanently"}, headers),
        "GET /repos/acme/portal": respond_with(200, {"full_name": "acme/portal"}),
    }
    server = serve(respond_by_route(routes))
    observation = hub.observe(
        ConnectionConfig(server.url, {"repository": "acme/portal"}, {"token": "ghp_123456"}), set_status_call("open")
    )
    assert "transferred to another repository" in observation.summary
    assert not any("repositories/99" in request.target for request in server.requests)


def test_disabled_issues_are_reported(
    hub: Provider, connect: Connect, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    simulators.update_settings("github", issues=False)
    outcome = hub.apply(connect("github"), CREATE, attempt_context)
    assert (outcome.kind, "disabled" in outcome.message) == (OutcomeKind.REJECTED, True)


@pytest.mark.parametrize("title", ["x" * 257, "@team " + "x" * 250], ids=["long", "long after escaping"])
def test_long_title_is_moved_to_the_description(
    hub: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, title: str
) -> None:
    outcome = apply_successfully(hub, access, ActionCall("create_issue", {"title": title}), attempt_context)
    issue = get_issue(simulators, outcome.evidence["issue"])
    assert (len(issue["title"]), issue["body"].startswith(escape_code_host_text(title))) == (256, True)


def test_link_is_found_on_an_issue_with_many_comments(hub: Provider, serve: Serve) -> None:
    def list_comments(request: RawRequest, connection: socket.socket) -> None:
        if "since=" in request.target:
            respond_with(200, [{"body": LINK.parameters["url"]}])(request, connection)
        else:
            respond_with(200, [{"body": "Old"}] * 100, {"Link": '<next>; rel="next"'})(request, connection)

    routes = {
        "GET /repos/acme/portal/issues/12": respond_with(200, {"number": 12, "state": "open"}),
        "GET /repos/acme/portal/issues/12/comments": list_comments,
    }
    assert hub.observe(build_access(serve(respond_by_route(routes))), LINK).state is ObservedState.DESIRED
