"""Maintenance on and off: one routing rule of the project sends every visitor to a page, without a new build.

It is the redirect of the dashboard (`/*` to `/maintenance.html`, 307). Vercel keeps rules in versions: a change
makes a draft, and publishing the draft makes it live. So two requests are needed, and a repeat finds the draft that an
interrupted attempt has left. A draft of somebody else is never published. Source: REST reference, project-routes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from apps.providers.adapters.vercel import client, outcomes, routing_rules
from apps.providers.adapters.vercel.action_kind import Way
from apps.providers.adapters.vercel.actions import MAINTENANCE_OFF, MAINTENANCE_ON
from apps.providers.adapters.vercel.client import API
from apps.providers.adapters.vercel.routing_rules import Rules
from rollback_portal.sdk.api_client import segment
from rollback_portal.sdk.contract import Access, Call, Observation, Outcome, OutcomeKind, Seen, Sending
from rollback_portal.sdk.outcomes import LOOK, dig, refused, unknown

RULE_NAME = "Maintenance (rollback portal)"
DEFAULT_PAGE = "/maintenance.html"
TEMPORARY = 307
OFF = "off"
STATIC = r".*\.(?:css|js|mjs|svg|png|jpe?g|gif|webp|avif|ico|woff2?|ttf|webmanifest)"  # what the page itself may need
OPEN_PATH = re.compile(r"/(?!/)[A-Za-z0-9_./-]*\*?")
OPEN = " Open: "  # stands in the rule's description before the paths that are let through
PAGE = re.compile(r"/(?!/)[A-Za-z0-9_./-]*|https://[A-Za-z0-9.-]+(/[A-Za-z0-9_./-]*)?")


def page_of(call: Call) -> str:
    """Return where visitors are sent, "off" for nowhere."""
    if call.action == MAINTENANCE_OFF.name:
        return OFF
    return call.parameters.get("page") or DEFAULT_PAGE


def problem(call: Call) -> str:
    """Say why visitors cannot be sent to this page, or return an empty text."""
    page = page_of(call)
    if page != OFF and not PAGE.fullmatch(page):
        return "“page” must be a path such as /maintenance.html, or an https address."
    if not all(OPEN_PATH.fullmatch(path) for path in _open_paths(call)):
        return "“let_through” must be paths such as /health, with a “*” only at their end."
    return ""


def sends_to(rules: Sequence[Mapping[str, Any]]) -> str:
    """Return the page to which our rule sends visitors, or "off"."""
    rule = _ours(rules)
    return str(dig(rule, "route", "dest") or OFF) if rule and dig(rule, "enabled") is not False else OFF


def observe(access: Access, call: Call, sending: Sending | None) -> Observation:
    """Say whether the rule is live, and to which page it sends visitors."""
    rules, wanted = routing_rules.look(access), page_of(call)
    now = sends_to(rules.live)
    text = f"Every visitor is sent to {now}." if now != OFF else "Maintenance is off: nobody is redirected."
    if rules.draft is not None and now != wanted and not _ours_only(rules):
        text += " Somebody has prepared other routing rules and not published them; that has to be settled first."
    seen = Seen.DESIRED if _is_there(rules.live, call) else Seen.OTHER
    # To lift maintenance is right whatever page is on: the step that switched it on may stand in the same plan.
    identity = {"maintenance": now} if call.action == MAINTENANCE_ON.name else {"rule": RULE_NAME}
    readings = {"visitors": now, "let through": _let_through(rules.live)}
    return Observation(seen, text, identity, readings, datetime.now(UTC))


def apply(access: Access, call: Call, sending: Sending) -> Outcome:
    """Prepare the change where it is not prepared yet, then publish it."""
    rules, wanted = routing_rules.look(access), page_of(call)
    if _is_there(rules.live, call):
        return Outcome(OutcomeKind.SUCCEEDED, f"Maintenance is as wanted already ({wanted}). Nothing was sent.")
    if rules.draft is not None and not _ours_only(rules):
        return refused(
            "Somebody has prepared other routing rules at Vercel and not published them; publishing now would make "
            "those live too. Nothing was changed. Publish or discard them at Vercel, then try again.",
            needs_operator=True,
        )
    draft = rules.draft_id
    if rules.draft is None or not _is_there(rules.draft, call):
        staged = _stage(access, sending, rules, call)
        if isinstance(staged, Outcome):
            return staged
        draft = staged
    return _publish(access, sending, draft, wanted)


def inverse(call: Call, baseline: Observation) -> Call | None:
    """Return the call that brings back where visitors were sent before."""
    before = str(baseline.readings.get("visitors", ""))
    if not before or before == page_of(call):
        return None
    if before == OFF:
        return Call(MAINTENANCE_OFF.name, {})
    paths = baseline.readings.get("let through")
    return Call(MAINTENANCE_ON.name, {"page": before, **({"let_through": paths} if paths else {})})


def stays(call: Call) -> Sequence[str]:
    """Say what maintenance does not stop."""
    return (
        "Cron jobs, queues and everything that does not come through the project's addresses goes on.",
        "Pages that are open in browsers stay open until they ask the server again.",
    )


def _open_paths(call: Call) -> list[str]:
    return [str(path) for path in call.parameters.get("let_through") or ()]


def _let_through(rules: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the paths that our live rule lets through, as its description has them."""
    return str(dig(_ours(rules), "description") or "").partition(OPEN)[2].split()


def _is_there(rules: Sequence[Mapping[str, Any]], call: Call) -> bool:
    """Say whether visitors are sent as the call wants it."""
    if call.action == MAINTENANCE_OFF.name or sends_to(rules) == OFF:
        return sends_to(rules) == page_of(call)
    return dig(_ours(rules), "route", "src") == _source(call) and sends_to(rules) == page_of(call)


def _ours(rules: Sequence[Mapping[str, Any]]) -> Mapping[str, Any] | None:
    return next((rule for rule in rules if dig(rule, "name") == RULE_NAME), None)


def _ours_only(rules: Rules) -> bool:
    """Say whether the draft differs from what is live by our rule alone."""
    return _others(rules.draft or ()) == _others(rules.live)


def _others(rules: Sequence[Mapping[str, Any]]) -> list[tuple[Any, ...]]:
    told = ("id", "name", "route")
    return [
        (*(dig(rule, name) for name in told), dig(rule, "enabled") is not False)
        for rule in rules
        if dig(rule, "name") != RULE_NAME
    ]


def _stage(access: Access, sending: Sending, rules: Rules, call: Call) -> str | Outcome:
    """Prepare the change as a draft; returns the draft's id, or how it ended."""
    wanted = page_of(call)
    old = _ours(rules.draft if rules.draft is not None else rules.live)
    base, query = f"/v1/projects/{client.project_path(access)}/routes", client.scope(access)
    reference = segment(dig(old, "id"), "the id of a routing rule", 256) if old else ""
    if wanted == OFF:
        answer = API.change(access, sending, "DELETE", base, query, body={"routeIds": [dig(old, "id")]})
    elif old:
        answer = API.change(access, sending, "PATCH", f"{base}/{reference}", query, body={"route": _rule(call)})
    else:
        body = {"route": _rule(call), "position": {"placement": "start"}}
        answer = API.change(access, sending, "POST", base, query, body=body)
    if not answer.ok:
        return outcomes.refusal(access, answer, "prepare the maintenance rule")
    draft = dig(answer.json(), "version", "id")
    if not isinstance(draft, str):
        return unknown(f"Vercel answered {answer.status}, but did not name the draft. {LOOK}", answer)
    return draft


def _publish(access: Access, sending: Sending, draft: str, wanted: str) -> Outcome:
    path = f"/v1/projects/{client.project_path(access)}/routes/versions"
    body = {"id": draft, "action": "promote"}
    answer = API.change(access, sending, "POST", path, client.scope(access), body=body)
    if not answer.ok:
        ended = outcomes.refusal(access, answer, "publish the maintenance rule")
        text = "The rule is prepared as a draft; visitors are served as before as long as it is not published."
        return replace(ended, message=f"{ended.message.replace(' Nothing was changed.', '')} {text}")
    if not isinstance(dig(answer.json(), "version"), dict):
        return unknown(f"Vercel answered {answer.status}, but did not name the published version. {LOOK}", answer)
    text = "Maintenance is off." if wanted == OFF else f"Maintenance is on: every visitor is sent to {wanted}."
    return Outcome(OutcomeKind.SUCCEEDED, f"Vercel published it. {text}", status=answer.status)


def _source(call: Call) -> str:
    """Return the pattern of what is redirected.

    The page itself is let through in every spelling, or it would be sent to itself for ever: with clean URLs Vercel
    sends /x.html to /x, with trailing slashes to /x/. So is what it is made of, and what people want to go on.
    """
    page, free = page_of(call), []
    if page.startswith("/"):
        free = [rf"{re.escape(page[1:].removesuffix('.html').rstrip('/'))}(?:\.html)?/?", STATIC]
    free += [re.escape(path[1:].removesuffix("*")) + (".*" if path.endswith("*") else "") for path in _open_paths(call)]
    return f"^/(?!(?:{'|'.join(free)})$).*$" if free else "^/.*$"


def _rule(call: Call) -> dict[str, Any]:
    page, paths = page_of(call), " ".join(_open_paths(call))
    return {
        "name": RULE_NAME,
        "description": f"Switched on by the rollback portal, and off there too.{OPEN + paths if paths else ''}",
        "enabled": True,
        "srcSyntax": "regex",
        "route": {"src": _source(call), "dest": page, "status": TEMPORARY},
    }


WAY = Way(observe, apply, stays, inverse=inverse)
