"""Maintenance mode: one project routing rule redirects every visitor to a page, without a new build.

It is the same redirect as in the dashboard (`/*` to `/maintenance.html`, 307). Vercel versions its rules: a change
creates a draft, and publishing makes it live. That takes two requests, and a retry reuses the draft of an interrupted
attempt. A draft with anyone else's changes is never published. Source: REST reference, project-routes.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime

from apps.providers.adapters.vercel import client, outcomes, routing_rules
from apps.providers.adapters.vercel.actions import MAINTENANCE_OFF, MAINTENANCE_ON
from apps.providers.adapters.vercel.client import API
from apps.providers.adapters.vercel.routing_rules import RoutingRules, Rule
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig, rejected_outcome
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.partial_changes import continue_after_change

RULE_NAME = "Maintenance (rollback portal)"
DEFAULT_PAGE = "/maintenance.html"
TEMPORARY_REDIRECT = 307
OFF = "off"
STATIC_ASSET_PATTERN = (
    r".*\.(?:css|js|mjs|svg|png|jpe?g|gif|webp|avif|ico|woff2?|ttf|webmanifest)"  # assets the page may load
)
EXEMPT_PATH_RE = re.compile(r"/(?!/)[A-Za-z0-9_./-]*\*?")
EXEMPT_PATHS_LABEL = " Open: "  # precedes the exempt paths in the rule's description
PAGE_RE = re.compile(r"/(?!/)[A-Za-z0-9_./-]*|https://[A-Za-z0-9.-]+(/[A-Za-z0-9_./-]*)?")


def get_target_page(call: ActionCall) -> str:
    """Return the page that the call redirects visitors to, or "off"."""
    if call.action == MAINTENANCE_OFF.name:
        return OFF
    return call.parameters.get("page") or DEFAULT_PAGE


def validate_call(call: ActionCall) -> str:
    """Return an error message if the page or an exempt path is invalid, otherwise an empty string."""
    page = get_target_page(call)
    if page != OFF and not PAGE_RE.fullmatch(page):
        return "“page” must be a path, such as /maintenance.html, or an HTTPS URL."
    if not all(EXEMPT_PATH_RE.fullmatch(path) for path in _get_exempt_paths(call)):
        return "“excluded_paths” must contain paths, such as /health. “*” is only allowed at the end of a path."
    return ""


def get_redirect_target(rules: Sequence[Rule]) -> str:
    """Return the destination of the maintenance rule, or "off" if it is absent or disabled."""
    rule = _find_maintenance_rule(rules)
    return str(dig(rule, "route", "dest") or OFF) if rule and dig(rule, "enabled") is not False else OFF


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether the maintenance rule is live and which page it redirects to."""
    rules, target_page = routing_rules.fetch_rules(access), get_target_page(call)
    current_page = get_redirect_target(rules.live)
    text = (
        f"Maintenance mode is on. Visitors are redirected to {current_page}."
        if current_page != OFF
        else "Maintenance mode is off."
    )
    if rules.draft is not None and current_page != target_page and not _is_draft_safe_to_publish(rules):
        text += " Vercel has other unpublished routing changes. Publish or discard them first."
    state = ObservedState.DESIRED if _matches_call(rules.live, call) else ObservedState.OTHER
    # Disabling is valid whichever page is active, because an earlier step of the same plan may have enabled it.
    identity = {"maintenance": current_page} if call.action == MAINTENANCE_ON.name else {"rule": RULE_NAME}
    readings = {"visitors": current_page, "let through": _parse_exempt_paths(rules.live)}
    return Observation(state, text, identity, readings, datetime.now(UTC))


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Stage the change unless a matching draft exists, then publish it."""
    rules, target_page = routing_rules.fetch_rules(access), get_target_page(call)
    if _matches_call(rules.live, call):
        return Outcome(
            OutcomeKind.SUCCEEDED,
            f"Maintenance mode is already in the requested state ({target_page}). Nothing was sent.",
        )
    if rules.draft is not None and not _is_draft_safe_to_publish(rules):
        return rejected_outcome(
            "Vercel has other unpublished routing changes that this step would also publish. Nothing was "
            "changed. Publish or discard them in Vercel, then retry.",
            needs_operator=True,
        )
    draft_id = rules.draft_id
    if rules.draft is None or not _matches_call(rules.draft, call):
        stage_result = _stage_draft(access, attempt, rules, call)
        if isinstance(stage_result, Outcome):
            return stage_result
        draft_id = stage_result
    return continue_after_change(
        "The rule is saved as a draft and does not affect visitors until it is published.",
        lambda: _publish_draft(access, attempt, draft_id, target_page),
    )


def inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores the previous maintenance state."""
    previous_page = str(baseline.readings.get("visitors", ""))
    if not previous_page or previous_page == get_target_page(call):
        return None
    if previous_page == OFF:
        return ActionCall(MAINTENANCE_OFF.name, {})
    exempt_paths = baseline.readings.get("let through")
    return ActionCall(
        MAINTENANCE_ON.name, {"page": previous_page, **({"excluded_paths": exempt_paths} if exempt_paths else {})}
    )


def list_lasting_effects(call: ActionCall) -> Sequence[str]:
    """List what maintenance mode does not stop."""
    return (
        "Cron jobs, queues and any other work that bypasses the project's domains keep running.",
        "Pages already open in a browser are not redirected until their next request.",
    )


def _get_exempt_paths(call: ActionCall) -> list[str]:
    return [str(path) for path in call.parameters.get("excluded_paths") or ()]


def _parse_exempt_paths(rules: Sequence[Rule]) -> list[str]:
    """Return the exempt paths recorded in the maintenance rule's description."""
    return str(dig(_find_maintenance_rule(rules), "description") or "").partition(EXEMPT_PATHS_LABEL)[2].split()


def _matches_call(rules: Sequence[Rule], call: ActionCall) -> bool:
    """Return True if the rules already redirect as the call requests."""
    redirect_target = get_redirect_target(rules)
    if call.action == MAINTENANCE_OFF.name or redirect_target == OFF:
        return redirect_target == get_target_page(call)
    source_pattern = dig(_find_maintenance_rule(rules), "route", "src")
    return source_pattern == _build_source_pattern(call) and redirect_target == get_target_page(call)


def _find_maintenance_rule(rules: Sequence[Rule]) -> Rule | None:
    return next((rule for rule in rules if dig(rule, "name") == RULE_NAME), None)


def _is_draft_safe_to_publish(rules: RoutingRules) -> bool:
    """Return True if the draft differs from the live rules only in the maintenance rule."""
    return _summarize_other_rules(rules.draft or ()) == _summarize_other_rules(rules.live)


def _summarize_other_rules(rules: Sequence[Rule]) -> list[tuple[object, ...]]:
    compared_fields = ("id", "name", "route")
    return [
        (*(dig(rule, name) for name in compared_fields), dig(rule, "enabled") is not False)
        for rule in rules
        if dig(rule, "name") != RULE_NAME
    ]


def _stage_draft(
    access: ConnectionConfig, attempt: AttemptContext, rules: RoutingRules, call: ActionCall
) -> str | Outcome:
    """Stage the change as a draft. Return the draft ID, or an Outcome on failure."""
    target_page = get_target_page(call)
    existing_rule = _find_maintenance_rule(rules.draft if rules.draft is not None else rules.live)
    routes_path, query = f"/v1/projects/{client.get_project_segment(access)}/routes", client.get_team_query(access)
    rule_id = quote_path_segment(dig(existing_rule, "id"), "a routing rule ID", 256) if existing_rule else ""
    if target_page == OFF:
        response = API.mutate(
            access, attempt, "DELETE", routes_path, query, body={"routeIds": [dig(existing_rule, "id")]}
        )
    elif existing_rule:
        response = API.mutate(
            access, attempt, "PATCH", f"{routes_path}/{rule_id}", query, body={"route": _build_rule(call)}
        )
    else:
        body = {"route": _build_rule(call), "position": {"placement": "start"}}
        response = API.mutate(access, attempt, "POST", routes_path, query, body=body)
    if not response.ok:
        return outcomes.classify_error(access, response, "stage the maintenance rule")
    draft_id = dig(response.json(), "version", "id")
    if not isinstance(draft_id, str):
        return ambiguous_outcome(
            f"Vercel returned {response.status} without a draft ID. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    return draft_id


def _publish_draft(access: ConnectionConfig, attempt: AttemptContext, draft_id: str, target_page: str) -> Outcome:
    path = f"/v1/projects/{client.get_project_segment(access)}/routes/versions"
    body = {"id": draft_id, "action": "promote"}
    response = API.mutate(access, attempt, "POST", path, client.get_team_query(access), body=body)
    if not response.ok:
        return outcomes.classify_error(access, response, "publish the maintenance rule")
    if not isinstance(dig(response.json(), "version"), dict):
        return ambiguous_outcome(
            f"Vercel returned {response.status} without the published version. {UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    text = (
        "Maintenance mode is off."
        if target_page == OFF
        else f"Maintenance mode is on. Visitors are redirected to {target_page}."
    )
    return Outcome(OutcomeKind.SUCCEEDED, f"Published the routing change. {text}", status=response.status)


def _build_source_pattern(call: ActionCall) -> str:
    """Return the regex for the paths to redirect.

    Every spelling of the maintenance page is exempt to avoid a redirect loop: Vercel redirects /x.html to /x with clean
    URLs, and to /x/ with trailing slashes. Static assets and the `excluded_paths` paths are exempt too.
    """
    page, exempt_patterns = get_target_page(call), []
    if page.startswith("/"):
        exempt_patterns = [
            rf"{re.escape(page[1:].removesuffix('.html').rstrip('/'))}(?:\.html)?/?",
            STATIC_ASSET_PATTERN,
        ]
    exempt_patterns += [
        re.escape(path[1:].removesuffix("*")) + (".*" if path.endswith("*") else "") for path in _get_exempt_paths(call)
    ]
    return f"^/(?!(?:{'|'.join(exempt_patterns)})$).*$" if exempt_patterns else "^/.*$"


def _build_rule(call: ActionCall) -> dict[str, object]:
    page, paths = get_target_page(call), " ".join(_get_exempt_paths(call))
    return {
        "name": RULE_NAME,
        "description": (
            "Managed by Rollback Portal. Turn off maintenance mode in the "
            f"portal.{EXEMPT_PATHS_LABEL + paths if paths else ''}"
        ),
        "enabled": True,
        "srcSyntax": "regex",
        "route": {"src": _build_source_pattern(call), "dest": page, "status": TEMPORARY_REDIRECT},
    }


HANDLER = ActionHandler(observe, apply, list_lasting_effects=list_lasting_effects, inverse_of=inverse)
