"""Jira adapter: Cloud and Data Center, both text formats, localised workflows and required fields."""

import json
import random
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.registry import get_provider
from rollback_portal.adapters.jira.client import normalise_config, parse_issue_key
from rollback_portal.adapters.jira.documents import extract_text, render_markdown
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    ObservedState,
    Outcome,
    OutcomeKind,
    Provider,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.shared.trackers import SupportsIssueTracking
from rollback_portal.simulators import Simulators
from rollback_portal.simulators.providers.jira.fields import TEAM_ID
from tests.adapters.conftest import Connect

CREATE = ActionCall("create_issue", {"title": "Share links fail"})
COMMENT = ActionCall("comment", {"issue": "MOT-12", "body": "Rolled back."})
LINK = ActionCall("link", {"issue": "MOT-12", "url": "https://portal.example/r/1", "title": "RB-1"})


@pytest.fixture
def jira() -> Provider:
    """The adapter."""
    return get_provider("jira")


@pytest.fixture(params=["cloud", "data center"])
def access(request: pytest.FixtureRequest, connect: Connect) -> ConnectionConfig:
    """Connection config for each edition. An email address selects Cloud."""
    return connect("jira", settings={"email": ""} if request.param == "data center" else {})


def set_status_call(name: str) -> ActionCall:
    return ActionCall("set_status", {"issue": "MOT-12", "status": name})


def get_issue(simulators: Simulators, number: int) -> Any:
    """Return the simulator's state of an issue."""
    return simulators.state("jira")["projects"]["MOT"]["issues"][str(number)]


def apply_successfully(jira: Provider, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Apply a call and assert that it succeeded."""
    outcome = jira.apply(access, call, attempt)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    return outcome


def get_finding_levels(findings: list[Finding], code: str) -> set[str]:
    return {finding.level for finding in findings if finding.code == code}


@pytest.mark.parametrize("call", [CREATE, COMMENT, LINK], ids=lambda call: call.action)
def test_created_object_is_found_after_lost_response(
    jira: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators, call: ActionCall
) -> None:
    assert jira.observe(access, call, attempt_context).state is ObservedState.OTHER
    simulators.inject_fault("reset_after", slug="jira")
    assert jira.apply(access, call, attempt_context).kind is OutcomeKind.AMBIGUOUS
    assert jira.verify(access, call, attempt_context).status is VerificationStatus.SATISFIED
    # Links are identified by URL; issues and comments by the attempt's marker.
    other_marker_state = jira.observe(access, call, replace(attempt_context, marker="other")).state
    assert other_marker_state is (ObservedState.DESIRED if call is LINK else ObservedState.OTHER)


def test_issue_is_created_with_all_fields(
    jira: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    fields = {
        "description": "**Since** v2.31.0",
        "priority": "urgent",
        "status": "In Progress",
        "labels": ["share links"],
    }
    assignee_email = "technical-lead@motion-mavericks.example"
    outcome = apply_successfully(
        jira,
        access,
        ActionCall("create_issue", {**CREATE.parameters, **fields, "assignee": assignee_email}),
        attempt_context,
    )
    issue = get_issue(simulators, 13)
    assert (outcome.external_url, outcome.evidence["issue"]) == (f"{access.base_url}/browse/MOT-13", "MOT-13")
    # Simulator IDs: priority "1" is the highest, and status "2" is In Progress.
    assert (issue["priority"], issue["status"], issue["labels"]) == ("1", "2", ["share-links"])
    # Cloud uses account IDs and ADF documents; Data Center uses usernames and wiki markup.
    assert issue["assignee"] == ("557058:2" if access.settings["email"] else "lead")
    assert isinstance(issue["description"], dict if access.settings["email"] else str)


def test_status_is_matched_in_localised_workflow(
    jira: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # A German workflow whose last transition requires a resolution; "Fertig" is German for "Done".
    simulators.update_settings("jira", language="de", asks_resolution=True)
    apply_successfully(jira, access, set_status_call("Done"), attempt_context)
    assert jira.observe(access, set_status_call("fertig")).identity == {"status": "Fertig"}
    assert get_issue(simulators, 12)["resolution"] == "2", "expected the “Done” resolution"
    # "Closed" is accepted as a synonym. An unknown status lists the localised ones.
    assert jira.run_check(access, ActionCall("issue_status", set_status_call("Closed").parameters)).passed is True
    observation = jira.observe(access, set_status_call("Shipped"))
    assert (observation.state, "Zu erledigen, In Arbeit" in observation.summary) == (ObservedState.UNREADABLE, True)
    inverse = jira.inverse_of(set_status_call("To Do"), jira.observe(access, set_status_call("To Do")))
    assert inverse == set_status_call("Fertig")


def test_missing_required_field_is_reported_before_any_mutation(
    jira: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    # The project requires a custom Team field.
    simulators.update_settings("jira", wants_team=True)
    assert get_finding_levels(jira.check_connection(access), "fields") == {"error"}
    outcome = jira.apply(access, CREATE, attempt_context)
    assert (outcome.kind, "Team (customfield_10001)" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("jira") == []
    configured_access = with_fields(access, {"team": "Portal"})
    assert {finding.level for finding in jira.check_connection(configured_access)} == {"ok"}
    apply_successfully(jira, configured_access, CREATE, attempt_context)


def with_fields(access: ConnectionConfig, values: dict[str, Any]) -> ConnectionConfig:
    settings: Any = {**access.settings, "fields": values}
    return replace(access, settings=settings)


def test_required_fields_are_sent_in_the_format_of_their_schema(
    jira: Provider, access: ConnectionConfig, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    values = {
        "environment": "Production",
        "parent": "mot-11",
        "duedate": "2027-01-31",
        "timetracking": {"originalEstimate": "1h"},
        "components": ["web"],
        "labels": "from portal",
        "customfield_10002": f"https://home.atlassian.com/o/1/people/team/{TEAM_ID}?cloudId=2",
        "customfield_10003": "First line\nSecond line",
        "customfield_10004": "Technical Lead",
        "customfield_10005": "3",
    }
    simulators.update_settings("jira", required_fields=list(values))
    access = with_fields(access, values)
    assert {finding.level for finding in jira.check_connection(access)} == {"ok"}
    call = ActionCall("create_issue", {**CREATE.parameters, "labels": ["incident"]})
    apply_successfully(jira, access, call, attempt_context)
    sent = get_issue(simulators, 13)["fields"]
    assert (sent["labels"], sent["parent"]) == (["from-portal", "incident"], {"key": "MOT-11"})


@pytest.mark.parametrize(
    ("field_id", "value", "level"),
    [
        ("customfield_10001", "No such option", "error"),
        ("customfield_10002", "Portal", "error"),  # a team's name instead of its ID
        ("customfield_10004", "no-one@example.com", "error"),
        ("customfield_10005", "many", "error"),
        ("parent", "the epic", "error"),
        ("duedate", "tomorrow", "error"),
        ("environment", "", "error"),
        ("timetracking", "1h", "warning"),
        ("labels", [], "warning"),
    ],
)
def test_check_names_each_field_that_would_fail(
    jira: Provider,
    connect: Connect,
    attempt_context: AttemptContext,
    simulators: Simulators,
    field_id: str,
    value: Any,
    level: str,
) -> None:
    simulators.update_settings("jira", required_fields=[field_id])
    access = with_fields(connect("jira"), {field_id: value})
    (finding,) = (finding for finding in jira.check_connection(access) if finding.code == "fields")
    assert (finding.level, f"({field_id})" in finding.message) == (level, True)
    assert jira.apply(access, CREATE, attempt_context).kind is OutcomeKind.REJECTED


def test_cancelled_issue_is_not_done(
    jira: Provider, connect: Connect, attempt_context: AttemptContext, simulators: Simulators
) -> None:
    access = connect("jira")
    assert isinstance(jira, SupportsIssueTracking)
    simulators.run_action("jira", "move", issue="MOT-12", status="Cancelled", resolution="Done")
    issue_state = jira.fetch_issue_status(access, "MOT-12")
    assert (issue_state.closed, issue_state.done) == (True, False)
    assert jira.run_check(access, ActionCall("issue_status", set_status_call("Closed").parameters)).passed is False
    simulators.update_settings("jira", asks_resolution=True)
    call = ActionCall("set_status", {"issue": "MOT-11", "status": "Cancelled"})
    apply_successfully(jira, access, call, attempt_context)
    assert get_issue(simulators, 11)["resolution"] == "1", "expected the “Won't Do” resolution"


def test_preflight_reports_wrong_edition_and_missing_permissions(
    jira: Provider, connect: Connect, simulators: Simulators
) -> None:
    wrong_access = connect("jira", settings={"email": "someone@else.example"})
    (finding,) = jira.check_connection(wrong_access)
    assert (finding.level, "leave the email address blank" in finding.message) == ("error", True)
    with pytest.raises(NotSentError, match="email address"):
        normalise_config(ConnectionConfig("https://acme.atlassian.net", {"project": "PP"}, {"token": "a-token"}))
    simulators.update_settings("jira", rights="read")
    assert get_finding_levels(jira.check_connection(connect("jira")), "rights") == {"warning"}


def test_issue_state_is_derived_from_category_and_resolution(
    jira: Provider, connect: Connect, simulators: Simulators
) -> None:
    access = connect("jira")
    simulators.update_settings("jira", language="de")
    assert isinstance(jira, SupportsIssueTracking)
    # standing() returns the issue's state. "Won't Do" closes an issue without it counting as done.
    assert jira.fetch_issue_status(access, "MOT-12").closed is False
    simulators.run_action("jira", "move", issue="MOT-12", status="Done", resolution="Won't Do")
    issue_state = jira.fetch_issue_status(access, "MOT-12")
    assert (issue_state.status, issue_state.closed, issue_state.done, issue_state.closed_at is not None) == (
        "Fertig",
        True,
        False,
        True,
    )


@pytest.mark.parametrize("root", ["", "/jira", "/tools/tracker"])
def test_page_urls_are_normalised_to_base_url_project_and_issue_key(root: str) -> None:
    base = f"https://jira.example.com{root}"
    for page in ("", "/", "/browse/PP-12", "/projects/PP/issues", "/secure/RapidBoard.jspa?rapidView=7", "/rest/api/2"):
        assert (
            normalise_config(ConnectionConfig(base + page, {"project": "pp"}, {"token": "a-token"})).base_url == base
        ), page
    board = f"{base}/jira/software/projects/PP/boards/1"
    for project in ("PP", "pp", f"{base}/projects/PP", f"{base}/browse/PP-12", board):
        assert (
            normalise_config(ConnectionConfig(base, {"project": project}, {"token": "a-token"})).settings["project"]
            == "PP"
        ), project
    pages = (f"{base}/browse/PP-12", f"{base}/browse/PP-12?focusedId=1", f"{base}/x?selectedIssue=PP-12")
    for name in ("PP-12", "pp-12 ", *pages):
        assert parse_issue_key(name) == "PP-12", name
    for name in ("12", "PP", "PP-0", "PP-1; x", "../x", ""):
        assert parse_issue_key(name) == "", name


def test_text_survives_conversion_to_both_formats() -> None:
    """Seeded random text: no word is lost, no text node is empty and the marker is preserved."""
    rng = random.Random(20261224)
    parts = [
        "word",
        "**bold**",
        "`code`",
        "[title](https://a.example/b)",
        "https://a.example/c.",
        "# h",
        "- item",
        "2. two",
        "```",
        "\n",
        "\n\n",
        "*",
        "[",
        "](",
        "{x}",
        "_a_",
        "-x-",
        " ",
        "@org",
        "ÄÖ 🚀",
        "|",
    ]
    cloud, server, marker = (
        ConnectionConfig("", {"email": "a@b.example"}, {}),
        ConnectionConfig("", {}, {}),
        "rollback-portal:0_a-b",
    )
    for _ in range(500):
        text = "".join(rng.choices([*parts, " "], k=rng.randint(0, 25)))
        document = render_markdown(cloud, text, marker)
        assert marker in extract_text(document)
        assert marker in render_markdown(server, text, marker)
        assert '"text": ""' not in json.dumps(document), text
        for word in ("word", "bold", "code", "title", "item", "ÄÖ"):
            assert "```" in text or extract_text(document).count(word) >= text.count(word), text
