"""What can be done in Jira besides changing a status: make an issue, comment, link. Found again by our marker.

Source: “The Jira Cloud platform REST API” (issue, comment, remotelink, search/jql). A data center has search instead.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.jira import fields, statuses
from apps.providers.adapters.jira.client import (
    API,
    ask,
    confirmed,
    failed,
    is_cloud,
    issue_key,
    page_of,
    path,
    unconfirmed,
)
from apps.providers.adapters.jira.documents import plain_text, written
from rollback_portal.sdk.api_client import Denied, Query
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, OutcomeKind, ProviderError, Seen, Sending
from rollback_portal.sdk.outcomes import dig, quoted
from rollback_portal.sdk.shared.action_handler import Deed, Unready, prepared

LONGEST_TITLE = 255
MINE = 'project = "{}" AND created >= -2d AND creator = currentUser() ORDER BY created DESC'


def _observe_created(access: Access, call: Call, sending: Sending | None) -> Observation:
    if sending is None:
        fields.kind_of_issue(access)
    found = _made(access, sending.marker) if sending else None
    if found is None:
        return Observation(Seen.OTHER, "The issue has not been made yet.", {"issue": "absent"})
    key = str(dig(found, "key"))
    text = f"The issue {key} is there: {quoted(dig(found, 'fields', 'summary'))}."
    return Observation(Seen.DESIRED, text, {"issue": "made"}, {"page": page_of(access, key)})


def _made(access: Access, marker: str) -> Any:
    """Return the issue with our marker among the newest ones of the token's user, or None."""
    rest = "/search/jql" if is_cloud(access) else "/search"
    query: Query = {"jql": MINE.format(fields.project_key(access)), "fields": "summary,description", "maxResults": 100}
    found = dig(ask(access, rest, query, "The newest issues"), "issues")
    if not isinstance(found, list):
        raise ProviderError("Jira answered with something that is not a list of issues.")
    return next((one for one in found if marker in plain_text(dig(one, "fields", "description"))), None)


def _create(access: Access, call: Call, sending: Sending) -> Outcome:
    given = call.parameters
    kind = prepared(partial(fields.kind_of_issue, access))
    body = _body(access, call, sending, kind)
    if missing := kind.missing(body):
        wants = f"{fields.project_key(access)} wants more of a {kind.name}: {', '.join(missing)}."
        raise Denied(f"{wants} Enter it as “fields” in the connection.")
    answer = API.change(access, sending, "POST", path(access, "/issue"), body={"fields": body})
    doing = f"make a {kind.name} in {fields.project_key(access)}"
    if not answer.ok:
        return failed(access, answer, doing)
    if not (key := issue_key(dig(answer.json(), "key"))):
        return unconfirmed(answer, "an issue")
    text = f"Jira did it when asked to {doing}: it is {key}."
    if given.get("status"):
        text += _begun(access, sending, key, given["status"])
    return confirmed(access, answer, text, key)


def _body(access: Access, call: Call, sending: Sending, kind: fields.Kind) -> dict[str, Any]:
    """Return the fields of a new issue. What the project has no field for stands in the text."""
    given, lines = call.parameters, [str(call.parameters.get("description") or "")]
    title = " ".join(str(given["title"]).split())
    if len(title) > LONGEST_TITLE:
        lines.insert(0, title)
        title = f"{title[: LONGEST_TITLE - 1]}…"
    body = {
        **prepared(partial(fields.own, access, kind)),
        "project": {"key": fields.project_key(access)},
        "issuetype": {"id": kind.id},
        "summary": title,
    }
    wanted = str(given.get("priority") or "none")
    if level := fields.priority(kind, wanted):
        body["priority"] = level
    elif wanted != "none":
        lines.append(f"Priority: {wanted}")
    labels = ["-".join(str(one).split()) for one in given.get("labels") or []]  # Jira takes none with spaces
    if labels and "labels" in kind.fields:
        body["labels"] = labels
    elif labels:
        lines.append(f"Labels: {', '.join(labels)}")
    if given.get("assignee"):
        body["assignee"] = prepared(partial(fields.assignee, access, str(given["assignee"]).strip()))
    return {**body, "description": written(access, "\n\n".join(filter(None, lines)), sending.marker)}


def _begun(access: Access, sending: Sending, key: str, status: str) -> str:
    """Give a new issue its status; return a sentence where it keeps the first one. It is made either way."""
    try:
        found = statuses.issue(access, key)
        wanted = statuses.named(access, found, status)
        if dig(found, "fields", "status", "id") == dig(wanted, "id"):
            return ""
        outcome = statuses.move(access, sending, found, wanted)
    except (ProviderError, Unready) as error:
        return f" Its status stays the first one: {error}"
    return "" if outcome.kind is OutcomeKind.SUCCEEDED else f" Its status stays the first one: {outcome.message}"


def _observe_comment(access: Access, call: Call, sending: Sending | None) -> Observation:
    key = issue_key(call.parameters["issue"])
    query: Query = {"orderBy": "-created", "maxResults": 50}
    found = dig(ask(access, f"/issue/{key}/comment", query, f"The comments on {key}"), "comments")
    if not isinstance(found, list):
        raise ProviderError("Jira answered with something that is not a list of comments.")
    if sending is None or not any(sending.marker in plain_text(dig(one, "body")) for one in found):
        return Observation(Seen.OTHER, f"The comment is not on {key} yet.", {"comment": "absent"})
    return Observation(Seen.DESIRED, f"The comment is on {key}.", {"comment": "made"})


def _comment(access: Access, call: Call, sending: Sending) -> Outcome:
    key = issue_key(call.parameters["issue"])
    body = {"body": written(access, str(call.parameters["body"]), sending.marker)}
    answer = API.change(access, sending, "POST", path(access, f"/issue/{key}/comment"), body=body)
    if not answer.ok:
        return failed(access, answer, f"comment on {key}")
    if not isinstance(number := dig(answer.json(), "id"), str):
        return unconfirmed(answer, "a comment")
    return confirmed(access, answer, f"Jira has the comment on {key}.", key, comment=number)


def _observe_link(access: Access, call: Call, sending: Sending | None) -> Observation:
    key, url = issue_key(call.parameters["issue"]), call.parameters["url"]
    found = ask(access, f"/issue/{key}/remotelink", what=f"The links of {key}")
    if not isinstance(found, list):
        raise ProviderError("Jira answered with something that is not a list of links.")
    if any(dig(one, "object", "url") == url for one in found):
        return Observation(Seen.DESIRED, f"{key} has a link to {quoted(url)}.", {"link": "there"})
    return Observation(Seen.OTHER, f"{key} has no link to {quoted(url)} yet.", {"link": "absent"})


def _link(access: Access, call: Call, sending: Sending) -> Outcome:
    """Link the issue. The same global id again changes the link that is there, so there is only one."""
    key, url = issue_key(call.parameters["issue"]), call.parameters["url"]
    body = {"globalId": f"rollback-portal={url}"[:255], "object": {"url": url, "title": call.parameters["title"]}}
    answer = API.change(access, sending, "POST", path(access, f"/issue/{key}/remotelink"), body=body)
    if not answer.ok:
        return failed(access, answer, f"link {key}")
    if not isinstance(number := dig(answer.json(), "id"), int):
        return unconfirmed(answer, "a link")
    return confirmed(access, answer, f"Jira has the link on {key}.", key, link=number)


DEEDS = {
    "create_issue": Deed(_observe_created, _create),
    "comment": Deed(_observe_comment, _comment),
    "link": Deed(_observe_link, _link),
    "set_status": statuses.STATUS,
}
