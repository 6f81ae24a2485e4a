"""Issues at GitHub as a tracker: found again by the marker, open or closed for a reason."""

from dataclasses import replace
from typing import Any

import pytest

from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import Access, Call, OutcomeKind, Proof, Provider, Seen, Sending
from tests.providers.conftest import Connect, Serve
from tests.providers.hub import PORTAL, access, done, hub
from tests.providers.raw import answer, routed

__all__ = ["access", "hub"]
CREATE = Call("create_issue", {"title": "Share links fail"})
COMMENT = Call("comment", {"issue": "12", "body": "Rolled back."})
LINK = Call("link", {"issue": "#12", "url": "https://portal.example/r/1", "title": "RB-1 [back]"})


def status(name: str, issue: str = "12") -> Call:
    """Return the call that gives an issue a status."""
    return Call("set_status", {"issue": issue, "status": name})


def kept(simulators: Simulators, number: int) -> Any:
    """Return an issue as the simulator keeps it."""
    every = simulators.state("github")["repositories"][PORTAL]["issues"]
    return next(one for one in every if one["number"] == number)


@pytest.mark.parametrize("call", [CREATE, COMMENT, LINK], ids=lambda call: call.action)
def test_what_was_made_is_found_after_a_lost_answer(
    hub: Provider, access: Access, sending: Sending, simulators: Simulators, call: Call
) -> None:
    assert hub.observe(access, call, sending).seen is Seen.OTHER
    simulators.fault("reset_after", slug="github")
    assert hub.apply(access, call, sending).kind is OutcomeKind.AMBIGUOUS
    assert hub.verify(access, call, sending).proof is Proof.SATISFIED
    other = hub.observe(access, call, replace(sending, marker="rp-marker-2")).seen
    assert other is (Seen.DESIRED if call is LINK else Seen.OTHER)


def test_what_github_has_no_field_for_stands_in_the_text(
    hub: Provider, access: Access, sending: Sending, simulators: Simulators
) -> None:
    more = {"description": "Since v2.31.0, @org/team", "priority": "urgent", "status": "Todo", "labels": ["Incident"]}
    outcome = done(
        hub, access, Call("create_issue", {**CREATE.parameters, **more, "assignee": "ada@x.example"}), sending
    )
    made = kept(simulators, int(outcome.evidence["issue"]))
    assert outcome.external_url.endswith(f"/issues/{made['number']}")
    assert (made["labels"], made["assignees"]) == (["Incident"], [])
    assert "Priority: urgent\n\nFor: " in made["body"]
    assert "@org/team" not in made["body"], "nobody is called by the words of others"
    person = Call("create_issue", {**CREATE.parameters, "assignee": "@rollback-portal"})
    again = done(hub, access, person, replace(sending, marker="rp-marker-2"))
    assert kept(simulators, int(again.evidence["issue"]))["assignees"] == ["rollback-portal"]


def test_the_statuses_of_other_trackers_are_understood(hub: Provider, access: Access, sending: Sending) -> None:
    assert hub.observe(access, status("In Progress")).seen is Seen.DESIRED
    assert hub.observe(access, status("Done")).identity == {"status": "open"}
    done(hub, access, status("Won’t do"), sending)
    seen = hub.observe(access, status("done"))
    assert (seen.seen, seen.identity) == (Seen.OTHER, {"status": "not planned"})
    refused = hub.apply(access, status("done"), sending)
    assert (refused.kind, refused.needs_operator) == (OutcomeKind.REJECTED, True)
    back = hub.inverse_of(status("open"), hub.observe(access, status("open")))
    assert back == status("not planned")
    done(hub, access, status("open"), sending)
    done(hub, access, status("resolved"), sending)
    assert hub.examine(access, Call("issue_status", status("Done").parameters)).holds is True


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (status("Shipped"), "open, done, not planned or duplicate"),
        (status("done", "PP-12"), "write its number"),
        (replace(LINK, parameters={**LINK.parameters, "url": "javascript:alert(1)"}), "web address"),
        (Call("create_issue", {**CREATE.parameters, "status": "Done"}), "makes every issue open"),
    ],
)
def test_what_cannot_be_is_refused_before_anything_is_sent(
    hub: Provider, access: Access, sending: Sending, simulators: Simulators, call: Call, words: str
) -> None:
    assert words in hub.apply(access, call, sending).message
    assert simulators.journal("github") == []


def test_an_issue_is_named_by_number_or_address_of_this_repository_only(hub: Provider, access: Access) -> None:
    for name in ("12", "#12", f"{PORTAL}#12", f"https://github.com/{PORTAL}/issues/12"):
        assert hub.observe(access, status("open", name)).seen is Seen.DESIRED, name
    seen = hub.observe(access, status("open", "acme/other#12"))
    assert (seen.seen, "not in motion-mavericks/portal" in seen.summary) == (Seen.UNREADABLE, True)
    assert "pull request" in hub.observe(access, status("open", "47")).summary


def test_an_issue_that_was_transferred_takes_the_repository_nowhere(hub: Provider, serve: Serve) -> None:
    there = {"location": "https://api.github.com/repositories/99/issues/5"}
    table = {
        "GET /repos/acme/portal/issues/12": answer(301, {"message": "Moved Permanently"}, there),
        "GET /repos/acme/portal": answer(200, {"full_name": "acme/portal"}),
    }
    server = serve(routed(table))
    seen = hub.observe(Access(server.url, {"repository": "acme/portal"}, {"token": "ghp_123456"}), status("open"))
    assert "transferred to another repository" in seen.summary
    assert not any("repositories/99" in one.target for one in server.requests)


def test_a_repository_without_issues_says_so(
    hub: Provider, connect: Connect, sending: Sending, simulators: Simulators
) -> None:
    simulators.settings("github", issues=False)
    outcome = hub.apply(connect("github"), CREATE, sending)
    assert (outcome.kind, "disabled" in outcome.message) == (OutcomeKind.REJECTED, True)
