"""Issues at GitHub as a tracker: make one, comment on one, link one, open or close one. Found again by our marker.

An issue is open or closed there, and closed for a reason. A link is a comment with the address. Sources:
github/rest-api-description (`issues`), github/docs “Transferring an issue”.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from apps.providers.adapters.github import issue_states, outcomes
from apps.providers.adapters.github.client import API, ask, listed, moved, repository, unreadable
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import (
    Access,
    Call,
    CheckResult,
    IdempotencyClass,
    Observation,
    Outcome,
    ProviderError,
    Seen,
    Sending,
)
from rollback_portal.sdk.outcomes import dig, quoted, refused
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import Deed, prepared
from rollback_portal.sdk.shared.escape_mentions import quiet
from rollback_portal.sdk.shared.trackers import TRACKER, Standing

WORDS = trackers.Words(
    name="GitHub",
    issue="Its number, such as 12.",
    assignee="The person's name at GitHub. An e-mail address is written into the text.",
    status=f"One of: {', '.join(issue_states.KNOWN)}.",
    first_status="Open when empty.",
    labels="Names of labels; GitHub makes those that there are not yet.",
)
ACTIONS = trackers.actions(WORDS, IdempotencyClass.FINDABLE, (TRACKER,))
ISSUE_STATUS = trackers.issue_status(WORDS, (TRACKER,))
RETRIED_WITHIN = timedelta(days=2)  # how far back our comments are looked for
_ISSUE = re.compile(r"(?:https?://[^/]+/)?(?:([\w.-]+/[\w.-]+)(?:/issues/|#)|#)?([1-9][0-9]{0,9})\Z")


def problems(given: Mapping[str, Any]) -> Sequence[str]:
    """Refuse what can be no issue, status or address."""
    found = [issue_problem(given["issue"])] if "issue" in given else []
    found += [issue_states.problem(given["status"])] if given.get("status") else []
    if "title" in given and given.get("status") and not any(found) and issue_states.wanted(given["status"]).closed:
        found.append("GitHub makes every issue open: leave “status” out, and close it by “set_status”.")
    found += ["“url” must be a web address."] if "url" in given and not trackers.is_web_address(given["url"]) else []
    return [text for text in found if text]


def issue_problem(name: Any) -> str:
    """Return why a text cannot name an issue, or an empty text."""
    if _ISSUE.match(str(name).strip()):
        return ""
    return f"“{quoted(name)}” cannot be a GitHub issue: write its number, such as 12, or its address."


def number_of(access: Access, name: Any) -> int:
    """Return the number of an issue of the connection's repository. Raises Denied for one of another repository."""
    found = _ISSUE.match(str(name).strip())
    if found is None:
        raise Denied(issue_problem(name))
    if found[1] and found[1].lower() != repository(access)[7:].lower():
        raise Denied(f"The issue {quoted(name)} is not in {repository(access)[7:]}, where this connection leads.")
    return int(found[2])


def issue(access: Access, name: Any) -> Any:
    """Return an issue. Raises Denied where there is none, or where it was moved to another repository."""
    number = number_of(access, name)
    answer = API.read(access, f"{repository(access)}/issues/{number}")
    if moved(answer):
        ask(access, "", what="The repository")  # raises Moved where it is the repository that has another name now
        raise Denied(f"The issue #{number} was transferred to another repository. Name it there.")
    if not answer.ok:
        raise unreadable(access, answer, f"The issue #{number}")
    body = answer.json()
    if dig(body, "number") != number or not isinstance(dig(body, "state"), str):
        raise ProviderError(f"GitHub answered with something that is not the issue #{number}.")
    return body


def _observe_created(access: Access, call: Call, sending: Sending | None) -> Observation:
    if sending is None and dig(ask(access, "", what="The repository"), "has_issues") is False:
        raise Denied("This repository has its issues switched off. Switch them on in its settings.")
    found = _made(access, sending.marker) if sending else None
    if found is None:
        return Observation(Seen.OTHER, "The issue has not been made yet.", {"issue": "absent"})
    text = f"The issue #{dig(found, 'number')} is there: {quoted(dig(found, 'title'))}."
    return Observation(Seen.DESIRED, text, {"issue": "made"}, {"page": str(dig(found, "html_url") or "")})


def _made(access: Access, marker: str) -> Any:
    """Return the newest issue with our marker, or None. GitHub lists pull requests among them."""
    query = {"state": "all", "sort": "created", "direction": "desc"}
    every = listed(access, "/issues", query, what="The list of issues")
    return next((one for one in every if marker in str(dig(one, "body") or "")), None)


def _create(access: Access, call: Call, sending: Sending) -> Outcome:
    """Make the issue; what GitHub has no field for stands in its text."""
    given = call.parameters
    lines = [str(given.get("description") or "")]
    if given.get("priority") not in (None, "", "none"):
        lines.append(f"Priority: {given['priority']}")
    assignee = str(given.get("assignee") or "").strip().removeprefix("@")
    if "@" in assignee:
        lines.append(f"For: {assignee}")
    body: dict[str, Any] = {"title": quiet(given["title"]), "body": _marked("\n\n".join(filter(None, lines)), sending)}
    if given.get("labels"):
        body["labels"] = list(given["labels"])
    if assignee and "@" not in assignee:
        body["assignees"] = [assignee]
    answer = API.change(access, sending, "POST", f"{repository(access)}/issues", body=body)
    if not answer.ok:
        return outcomes.failed(access, answer, "make an issue")
    made = answer.json()
    if not isinstance(number := dig(made, "number"), int):
        return outcomes.unconfirmed(answer, "an issue")
    page = str(dig(made, "html_url") or "")
    return outcomes.confirmed(answer, f"GitHub made the issue #{number}.", evidence={"issue": number}, page=page)


def _observe_comment(access: Access, call: Call, sending: Sending | None) -> Observation:
    name = f"#{number_of(access, call.parameters['issue'])}"
    if sending is None:
        issue(access, call.parameters["issue"])
    if sending is None or not any(sending.marker in text for text in _comments(access, call, RETRIED_WITHIN)):
        return Observation(Seen.OTHER, f"The comment is not on {name} yet.", {"comment": "absent"})
    return Observation(Seen.DESIRED, f"The comment is on {name}.", {"comment": "made"})


def _comment(access: Access, call: Call, sending: Sending) -> Outcome:
    return _say(access, call, sending, str(call.parameters["body"]), "comment on")


def _observe_link(access: Access, call: Call, sending: Sending | None) -> Observation:
    found, url = issue(access, call.parameters["issue"]), call.parameters["url"]
    name = f"#{dig(found, 'number')}"
    if _leads_to(url, str(dig(found, "body") or "")) or any(_leads_to(url, one) for one in _comments(access, call)):
        return Observation(Seen.DESIRED, f"{name} has a link to {quoted(url)}.", {"link": "there"})
    return Observation(Seen.OTHER, f"{name} has no link to {quoted(url)} yet.", {"link": "absent"})


def _link(access: Access, call: Call, sending: Sending) -> Outcome:
    title = re.sub(r"([\\\[\]])", r"\\\1", str(call.parameters["title"]))
    return _say(access, call, sending, f"[{quiet(title)}](<{call.parameters['url']}>)", "link", as_it_is=True)


def _say(access: Access, call: Call, sending: Sending, text: str, doing: str, *, as_it_is: bool = False) -> Outcome:
    number = number_of(access, call.parameters["issue"])
    body = {"body": _marked(text, sending, as_it_is=as_it_is)}
    answer = API.change(access, sending, "POST", f"{repository(access)}/issues/{number}/comments", body=body)
    if not answer.ok:
        return outcomes.failed(access, answer, f"{doing} the issue #{number}")
    made = answer.json()
    if not isinstance(dig(made, "id"), int):
        return outcomes.unconfirmed(answer, "a comment")
    page = str(dig(made, "html_url") or "")
    text = f"GitHub did it when asked to {doing} the issue #{number}."
    return outcomes.confirmed(answer, text, evidence={"comment": dig(made, "id")}, page=page)


def _observe_status(access: Access, call: Call, sending: Sending | None) -> Observation:
    found = issue(access, call.parameters["issue"])
    if dig(found, "pull_request"):
        raise Denied(f"#{dig(found, 'number')} is a pull request and no issue: merge it, or close it by hand.")
    now, wanted = issue_states.state_of(found), issue_states.wanted(call.parameters["status"])
    seen = Seen.DESIRED if now == wanted else Seen.OTHER
    return Observation(seen, f"The issue #{dig(found, 'number')} is {now.words}.", {"status": now.words})


def _set_status(access: Access, call: Call, sending: Sending) -> Outcome:
    """Open or close the issue. Of one that is closed already GitHub does not change the reason."""
    found = prepared(partial(issue, access, call.parameters["issue"]))
    number, now, wanted = dig(found, "number"), issue_states.state_of(found), issue_states.wanted(_status(call))
    if now.closed and wanted.closed and now != wanted:
        text = f"The issue #{number} is closed already, as {now.words}, and GitHub does not change the reason."
        return refused(f"{text} Nothing was changed. Set it to “open” first.", needs_operator=True)
    body = {"state": "closed", "state_reason": wanted.reason} if wanted.closed else {"state": "open"}
    answer = API.change(access, sending, "PATCH", f"{repository(access)}/issues/{number}", body=body)
    doing = f"set the issue #{number} to “{wanted.words}”"
    if not answer.ok:
        return outcomes.failed(access, answer, doing)
    if dig(answer.json(), "number") != number or issue_states.state_of(answer.json()) != wanted:
        return outcomes.unconfirmed(answer, f"the status “{wanted.words}”")
    page = str(dig(answer.json(), "html_url") or "")
    return outcomes.confirmed(answer, f"GitHub has the issue #{number} as {wanted.words}.", page=page)


def examine(access: Access, call: Call) -> CheckResult:
    """Ask whether an issue has a status: the proof that work which has to come first is done."""
    seen = _observe_status(access, call, None)
    holds = seen.seen is Seen.DESIRED
    return CheckResult(holds, seen.summary, (("done" if holds else "failed", seen.summary),))


def standing(access: Access, name: str) -> Standing:
    """Return how the issue stands that was called `name`; the repository may have another name by now."""
    return issue_states.standing_of(name.rpartition("#")[0], issue(access, name.rpartition("#")[2]))


def page_of(call: Call) -> str:
    """Return where under the repository's page people see what a call is about."""
    found = _ISSUE.match(str(call.parameters.get("issue") or "").strip())
    return f"/issues/{found[2]}" if found else "/issues"


def _comments(access: Access, call: Call, within: timedelta | None = None) -> list[str]:
    number = number_of(access, call.parameters["issue"])
    since = f"{datetime.now(UTC) - within:%Y-%m-%dT%H:%M:%SZ}" if within else None
    found = listed(access, f"/issues/{number}/comments", {"since": since}, what=f"The comments on #{number}")
    return [str(dig(one, "body") or "") for one in found]


def _leads_to(url: str, text: str) -> bool:
    """Say whether a text has the whole address, and not only one that begins so."""
    return bool(re.search(rf"{re.escape(url)}(?![\w/?&=%#-])", text))


def _marked(text: str, sending: Sending, *, as_it_is: bool = False) -> str:
    """Return the text with our marker behind it, where nobody reads it."""
    return f"{text if as_it_is else quiet(text)}\n\n<!-- {sending.marker} -->"


def _status(call: Call) -> str:
    return str(call.parameters["status"])


DEEDS = {
    "create_issue": Deed(_observe_created, _create),
    "comment": Deed(_observe_comment, _comment),
    "link": Deed(_observe_link, _link),
    "set_status": Deed(_observe_status, _set_status),
}
