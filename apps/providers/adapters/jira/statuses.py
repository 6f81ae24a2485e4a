"""Statuses of issues and the ways between them: each team has its own, in its own language.

A status is looked for by its name. Where the project has none of that name, a usual English one stands for its
category: “Done” is “Fertig” then, if nothing else ends the work. Source: “The Jira Cloud platform REST API”.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from apps.providers.adapters.jira.client import API, ask, confirmed, failed, issue_key, path, unconfirmed
from apps.providers.adapters.jira.issue_status import DONE, DROPPED
from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, ProviderError, Seen, Sending
from rollback_portal.sdk.outcomes import dig, quoted, refused
from rollback_portal.sdk.shared.action_handler import Deed, prepared

CATEGORIES = {
    **dict.fromkeys(("to do", "todo", "open", "backlog", "new", "reopened"), "new"),
    **dict.fromkeys(("in progress", "started", "doing"), "indeterminate"),
    **dict.fromkeys(("done", "closed", "resolved", "completed", "fixed"), "done"),
}


def issue(access: Access, name: Any) -> Any:
    """Return an issue with its status. Raises ProviderError."""
    key = issue_key(name)
    found = ask(access, f"/issue/{key}", {"fields": "status,project,issuetype"}, f"The issue {key}")
    if not isinstance(dig(found, "key"), str) or not isinstance(dig(found, "fields", "status", "id"), str):
        raise ProviderError(f"Jira answered with something that is not the issue {key}.")
    return found


def named(access: Access, found: Any, wanted: str) -> Any:
    """Return the status that is called so for an issue of this project and kind. Raises Denied."""
    project, kind = dig(found, "fields", "project", "key"), dig(found, "fields", "issuetype", "id")
    kinds = ask(access, f"/project/{project}/statuses", what=f"The statuses of {project}")
    if not isinstance(kinds, list):
        raise ProviderError("Jira answered with something that is not a list of statuses.")
    every = next((dig(one, "statuses") for one in kinds if dig(one, "id") == kind), None) or []
    exact = [one for one in every if str(dig(one, "name")).casefold() == wanted.strip().casefold()]
    category = CATEGORIES.get(wanted.strip().casefold())
    fitting = exact or [one for one in every if category and dig(one, "statusCategory", "key") == category]
    if category != DONE:
        fitting = fitting[:1]  # the first one is where work begins; but of two ends one may be that it was dropped
    if len(fitting) != 1:
        names = ", ".join(quoted(dig(one, "name")) for one in every)
        raise Denied(f"{project} has no status “{quoted(wanted)}”. It has: {names}.")
    return fitting[0]


def _observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    found = issue(access, call.parameters["issue"])
    wanted = named(access, found, call.parameters["status"])
    now = quoted(dig(found, "fields", "status", "name"))
    seen = Seen.DESIRED if dig(found, "fields", "status", "id") == dig(wanted, "id") else Seen.OTHER
    return Observation(seen, f"{dig(found, 'key')} has the status {now}.", {"status": now})


def _apply(access: Access, call: Call, sending: Sending) -> Outcome:
    found = prepared(partial(issue, access, call.parameters["issue"]))
    wanted = prepared(partial(named, access, found, call.parameters["status"]))
    return move(access, sending, found, wanted)


def move(access: Access, sending: Sending, found: Any, wanted: Any) -> Outcome:
    """Take the way of the workflow that leads to a status, with what its screen insists on."""
    key, name = str(dig(found, "key")), quoted(dig(wanted, "name"))
    rest = f"/issue/{key}/transitions"
    body = prepared(partial(ask, access, rest, {"expand": "transitions.fields"}, f"The ways on from {key}"))
    ways = [one for one in dig(body, "transitions") or [] if dig(one, "to", "id") == dig(wanted, "id")]
    if not ways:
        leads = ", ".join(quoted(dig(one, "to", "name")) for one in dig(body, "transitions") or []) or "nowhere"
        text = f"The workflow does not lead from “{quoted(dig(found, 'fields', 'status', 'name'))}” to “{name}”"
        return refused(f"{text}, only to: {leads}. {key} was not changed.", needs_operator=True)
    filled = [(one, *_filled(one)) for one in ways]
    way, fields, missing = min(filled, key=lambda one: len(one[2]))
    if missing:
        text = f"To set {key} to “{name}”, Jira wants more to be entered: {', '.join(missing)}. Nothing was changed."
        return refused(f"{text} Do it in Jira, then adopt this step.", needs_operator=True)
    sent = {"transition": {"id": str(dig(way, "id"))}, **({"fields": fields} if fields else {})}
    answer = API.change(access, sending, "POST", path(access, rest), body=sent)
    if answer.status == 204:
        return confirmed(access, answer, f"Jira set {key} to “{name}”.", key)
    return (
        unconfirmed(answer, f"the status “{name}”") if answer.ok else failed(access, answer, f"set {key} to “{name}”")
    )


def _filled(way: Any) -> tuple[dict[str, Any], list[str]]:
    """Return what a way's screen gets from us (a resolution), and the names of what it wants besides."""
    fields, missing = dict[str, Any](), []
    for name, one in (dig(way, "fields") or {}).items():
        if not dig(one, "required") or dig(one, "hasDefaultValue"):
            continue
        values = dig(one, "allowedValues") or []
        good = [each for each in values if str(dig(each, "name")).replace("’", "'").casefold() not in DROPPED]
        if name == "resolution" and good:
            fields[name] = {"id": str(dig(good, 0, "id"))}
        else:
            missing.append(quoted(dig(one, "name") or name))
    return fields, missing


STATUS = Deed(_observe, _apply)
