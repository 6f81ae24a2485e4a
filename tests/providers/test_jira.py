"""Jira: two editions, texts in two notations, workflows in any language, and what a project insists on."""

import json
import random
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.adapters.jira.client import issue_key, plain
from apps.providers.adapters.jira.documents import plain_text, written
from apps.providers.registry import provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import Access, Call, Finding, Outcome, OutcomeKind, Proof, Provider, Seen, Sending
from rollback_portal.sdk.http_client import NotSent
from rollback_portal.sdk.shared.trackers import Tracking
from tests.providers.conftest import Connect

CREATE = Call("create_issue", {"title": "Share links fail"})
COMMENT = Call("comment", {"issue": "MOT-12", "body": "Rolled back."})
LINK = Call("link", {"issue": "MOT-12", "url": "https://portal.example/r/1", "title": "RB-1"})


@pytest.fixture
def jira() -> Provider:
    """The adapter."""
    return provider("jira")


@pytest.fixture(params=["cloud", "data center"])
def access(request: pytest.FixtureRequest, connect: Connect) -> Access:
    """The access to the simulator, which is both editions: an e-mail address tells them apart."""
    return connect("jira", settings={"email": ""} if request.param == "data center" else {})


def status(name: str) -> Call:
    """Return the call that gives an issue a status."""
    return Call("set_status", {"issue": "MOT-12", "status": name})


def kept(simulators: Simulators, number: int) -> Any:
    """Return an issue as the simulator keeps it."""
    return simulators.state("jira")["projects"]["MOT"]["issues"][str(number)]


def done(jira: Provider, access: Access, call: Call, sending: Sending) -> Outcome:
    """Apply a call that has to succeed."""
    outcome = jira.apply(access, call, sending)
    assert outcome.kind is OutcomeKind.SUCCEEDED, outcome.message
    return outcome


def levels(found: list[Finding], code: str) -> set[str]:
    return {one.level for one in found if one.code == code}


@pytest.mark.parametrize("call", [CREATE, COMMENT, LINK], ids=lambda call: call.action)
def test_what_was_made_is_found_after_a_lost_answer(
    jira: Provider, access: Access, sending: Sending, simulators: Simulators, call: Call
) -> None:
    assert jira.observe(access, call, sending).seen is Seen.OTHER
    simulators.fault("reset_after", slug="jira")
    assert jira.apply(access, call, sending).kind is OutcomeKind.AMBIGUOUS
    assert jira.verify(access, call, sending).proof is Proof.SATISFIED
    other = jira.observe(access, call, replace(sending, marker="other")).seen
    assert other is (Seen.DESIRED if call is LINK else Seen.OTHER)


def test_an_issue_is_made_as_it_was_written(
    jira: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    more = {
        "description": "**Since** v2.31.0",
        "priority": "urgent",
        "status": "In Progress",
        "labels": ["share links"],
    }
    person = "technical-lead@motion-mavericks.example"
    outcome = done(jira, access, Call("create_issue", {**CREATE.parameters, **more, "assignee": person}), sending)
    made = kept(simulators, 13)
    assert (outcome.external_url, outcome.evidence["issue"]) == (f"{access.base_url}/browse/MOT-13", "MOT-13")
    assert (made["priority"], made["status"], made["labels"]) == ("1", "2", ["share-links"])
    assert made["assignee"] == ("557058:2" if access.settings["email"] else "lead")
    assert isinstance(made["description"], dict if access.settings["email"] else str)


def test_a_status_is_found_in_every_language(
    jira: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.settings("jira", language="de", asks_resolution=True)
    done(jira, access, status("Done"), sending)
    assert jira.observe(access, status("fertig")).identity == {"status": "Fertig"}
    assert kept(simulators, 12)["resolution"] == "2", "done, and not dropped"
    assert jira.examine(access, Call("issue_status", status("Closed").parameters)).holds is True
    seen = jira.observe(access, status("Shipped"))
    assert (seen.seen, "Zu erledigen, In Arbeit" in seen.summary) == (Seen.UNREADABLE, True)
    back = jira.inverse_of(status("To Do"), jira.observe(access, status("To Do")))
    assert back == status("Fertig")


def test_what_a_project_insists_on_is_named_before_anything_is_sent(
    jira: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    simulators.settings("jira", wants_team=True)
    assert levels(jira.check(access), "fields") == {"error"}
    outcome = jira.apply(access, CREATE, sending)
    assert (outcome.kind, "Team (customfield_10001)" in outcome.message) == (OutcomeKind.REJECTED, True)
    assert simulators.journal("jira") == []
    given: Any = {**access.settings, "fields": {"team": "Portal"}}
    entered = replace(access, settings=given)
    assert {one.level for one in jira.check(entered)} == {"ok"}
    done(jira, entered, CREATE, sending)


def test_the_wrong_edition_is_told(jira: Provider, connect: Connect, simulators: Simulators) -> None:
    wrong = connect("jira", settings={"email": "somebody@else.example"})
    (finding,) = jira.check(wrong)
    assert (finding.level, "leave the e-mail address empty" in finding.message) == ("error", True)
    with pytest.raises(NotSent, match="e-mail address"):
        plain(Access("https://acme.atlassian.net", {"project": "PP"}, {"token": "a-token"}))
    simulators.settings("jira", rights="read")
    assert levels(jira.check(connect("jira")), "rights") == {"warning"}


def test_how_an_issue_stands_is_told_by_category_and_resolution(
    jira: Provider, connect: Connect, simulators: Simulators
) -> None:
    access = connect("jira")
    simulators.settings("jira", language="de")
    assert isinstance(jira, Tracking)
    assert jira.standing(access, "MOT-12").closed is False
    simulators.do("jira", "move", issue="MOT-12", status="Done", resolution="Won't Do")
    found = jira.standing(access, "MOT-12")
    assert (found.status, found.closed, found.done, found.closed_at is not None) == ("Fertig", True, False, True)


@pytest.mark.parametrize("root", ["", "/jira", "/tools/tracker"])
def test_addresses_of_pages_lead_to_jira_and_its_project(root: str) -> None:
    base = f"https://jira.example.com{root}"
    for page in ("", "/", "/browse/PP-12", "/projects/PP/issues", "/secure/RapidBoard.jspa?rapidView=7", "/rest/api/2"):
        assert plain(Access(base + page, {"project": "pp"}, {"token": "a-token"})).base_url == base, page
    board = f"{base}/jira/software/projects/PP/boards/1"
    for project in ("PP", "pp", f"{base}/projects/PP", f"{base}/browse/PP-12", board):
        assert plain(Access(base, {"project": project}, {"token": "a-token"})).settings["project"] == "PP", project
    pages = (f"{base}/browse/PP-12", f"{base}/browse/PP-12?focusedId=1", f"{base}/x?selectedIssue=PP-12")
    for name in ("PP-12", "pp-12 ", *pages):
        assert issue_key(name) == "PP-12", name
    for name in ("12", "PP", "PP-0", "PP-1; x", "../x", ""):
        assert issue_key(name) == "", name


def test_whatever_is_written_arrives_in_both_notations() -> None:
    """Seeded: no word is lost, no text node is empty, and the marker is found as it is."""
    dice = random.Random(20261224)
    parts = ["word", "**bold**", "`code`", "[title](https://a.example/b)", "https://a.example/c.", "# h", "- item",
             "2. two", "```", "\n", "\n\n", "*", "[", "](", "{x}", "_a_", "-x-", " ", "@org", "ÄÖ 🚀", "|"]  # fmt: skip
    cloud, server, marker = Access("", {"email": "a@b.example"}, {}), Access("", {}, {}), "rollback-portal:0_a-b"
    for _ in range(500):
        text = "".join(dice.choices([*parts, " "], k=dice.randint(0, 25)))
        document = written(cloud, text, marker)
        assert marker in plain_text(document)
        assert marker in written(server, text, marker)
        assert '"text": ""' not in json.dumps(document), text
        for word in ("word", "bold", "code", "title", "item", "ÄÖ"):
            assert "```" in text or plain_text(document).count(word) >= text.count(word), text
