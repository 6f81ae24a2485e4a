"""Maintenance mode: one project routing rule redirects every visitor to a page, without a new build.

It is the same redirect as in the dashboard (`/*` to `/maintenance.html`, 307). Vercel versions its rules: a change
creates a draft, and publishing makes it live. That takes two requests, and a retry reuses the draft of an interrupted
attempt. A draft with anyone else's changes is never published. Source: REST reference, project-routes.

The rule has no host condition. Cron jobs call a deployment's own URL, and must not write during a database restore.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime

from rollback_portal.adapters.vercel import client, outcomes, routing_rules
from rollback_portal.adapters.vercel.actions import MAINTENANCE_OFF, MAINTENANCE_ON
from rollback_portal.adapters.vercel.client import API
from rollback_portal.adapters.vercel.routing_rules import RoutingRules, Rule
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ResolvedParameters,
)
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler
from rollback_portal.sdk.shared.partial_changes import continue_after_change
from rollback_portal.text import join_names

RULE_NAME = "Maintenance (rollback portal)"
DEFAULT_PAGE = "/maintenance.html"
TEMPORARY_REDIRECT = 307
MAX_RULE_ID_LENGTH = 256
MAX_LISTED_CRON_JOBS = 20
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
    if not rule or dig(rule, "enabled") is False:
        return OFF
    return str(dig(rule, "route", "dest") or OFF)


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Observe whether the maintenance rule is live and which page it redirects to."""
    rules = routing_rules.fetch_rules(access)
    current_page = get_redirect_target(rules.live)
    text = _describe_mode(current_page)
    needs_change = current_page != get_target_page(call)
    if needs_change and _has_unrelated_draft_changes(rules):
        text += " Vercel has other unpublished routing changes. Publish or discard them first."
    state = ObservedState.DESIRED if _matches_call(rules.live, call) else ObservedState.OTHER

    # A change to these values between planning and execution is reported as drift.
    if call.action == MAINTENANCE_ON.name:
        drift_values = {"maintenance": current_page}
    else:
        # Never report drift when turning maintenance mode off: an earlier step of the plan may have turned it on.
        drift_values = {"rule": RULE_NAME}
    values_for_undo = {"visitors": current_page, "let through": _parse_exempt_paths(rules.live)}
    return Observation(state, text, identity=drift_values, readings=values_for_undo, as_of=datetime.now(UTC))


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Stage the change unless a matching draft exists, then publish it."""
    rules = routing_rules.fetch_rules(access)
    target_page = get_target_page(call)
    if _matches_call(rules.live, call):
        return Outcome(
            OutcomeKind.SUCCEEDED,
            f"Maintenance mode is already in the requested state ({target_page}). Nothing was sent.",
        )
    if _has_unrelated_draft_changes(rules):
        return rejected_outcome(
            "Vercel has other unpublished routing changes that this step would also publish. Nothing was "
            "changed. Publish or discard them in Vercel, then retry.",
            needs_operator=True,
        )
    draft_id = rules.draft_id
    if rules.draft is None or not _matches_call(rules.draft, call):
        stage_result = _stage_draft(access, attempt, rules, call)
        if isinstance(stage_result, Outcome):  # staging failed
            return stage_result
        draft_id = stage_result
    draft_note = "The rule is saved as a draft and does not affect visitors until it is published."
    # The note is shown only if publishing fails.
    return continue_after_change(draft_note, lambda: _publish_draft(access, attempt, draft_id, target_page))


def inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores the previous maintenance state."""
    previous_page = str(baseline.readings.get("visitors", ""))  # where visitors were redirected, or OFF
    if not previous_page or previous_page == get_target_page(call):
        return None
    if previous_page == OFF:
        return ActionCall(MAINTENANCE_OFF.name, {})
    parameters: dict[str, object] = {"page": previous_page}
    if exempt_paths := baseline.readings.get("let through"):  # the paths that were not redirected
        parameters["excluded_paths"] = exempt_paths
    return ActionCall(MAINTENANCE_ON.name, parameters)


def warn_about_cron_jobs(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Name the cron jobs that the rule redirects, if the project can be read."""
    if call.action == MAINTENANCE_OFF.name:
        return ResolvedParameters()
    project_path = f"/v9/projects/{client.get_project_segment(access)}"
    crons = dig(client.fetch_optional(access, project_path, client.get_team_query(access)), "crons")
    jobs = () if dig(crons, "disabledAt") else dig(crons, "definitions") or ()
    paths = {str(dig(job, "path")).partition("?")[0] for job in jobs}
    redirected = sorted(sanitise_text(path) for path in paths if re.match(_build_source_pattern(call), path))
    if not redirected:
        return ResolvedParameters()
    text = (
        f"The redirect matches these cron jobs: {join_names(redirected, limit=MAX_LISTED_CRON_JOBS)}. Vercel does not "
        "follow it, or repeat the run. To keep a job running, add its path to “excluded_paths”."
    )
    return ResolvedParameters(notes=[("warning", text)])


def list_lasting_effects(call: ActionCall) -> Sequence[str]:
    if call.action == MAINTENANCE_OFF.name:
        return ("Cron jobs that were redirected during maintenance are not repeated.",)
    return (
        "The redirect also applies to previews, staging and each deployment's own URL, so you cannot check a "
        "deployment there.",
        "Cron jobs do not follow the redirect, so they are skipped unless their paths are in “excluded_paths”.",
        "Work that has already started, or that runs outside the project, is not stopped.",
        "Pages already open in a browser are not redirected until their next request.",
    )


def _describe_mode(page: str) -> str:
    if page == OFF:
        return "Maintenance mode is off."
    return f"Maintenance mode is on. Visitors are redirected to {page}."


def _get_exempt_paths(call: ActionCall) -> list[str]:
    return [str(path) for path in call.parameters.get("excluded_paths") or ()]


def _parse_exempt_paths(rules: Sequence[Rule]) -> list[str]:
    """Return the exempt paths recorded in the maintenance rule's description."""
    description = str(dig(_find_maintenance_rule(rules), "description") or "")
    _, _, paths = description.partition(EXEMPT_PATHS_LABEL)
    return paths.split()


def _matches_call(rules: Sequence[Rule], call: ActionCall) -> bool:
    """Return True if the rules already redirect as the call requests."""
    redirect_target = get_redirect_target(rules)
    if redirect_target != get_target_page(call):
        return False
    if redirect_target == OFF:
        return True
    source_pattern = dig(_find_maintenance_rule(rules), "route", "src")
    return bool(source_pattern == _build_source_pattern(call))


def _find_maintenance_rule(rules: Sequence[Rule]) -> Rule | None:
    return next((rule for rule in rules if dig(rule, "name") == RULE_NAME), None)


def _has_unrelated_draft_changes(rules: RoutingRules) -> bool:
    """Return True if a draft exists and changes any rule other than the maintenance rule."""
    return rules.draft is not None and _summarize_other_rules(rules.draft) != _summarize_other_rules(rules.live)


def _summarize_other_rules(rules: Sequence[Rule]) -> list[tuple[object, ...]]:
    """Return a comparison key for each rule except the maintenance rule. Rules are enabled by default."""
    return [
        (dig(rule, "id"), dig(rule, "name"), dig(rule, "route"), dig(rule, "enabled") is not False)
        for rule in rules
        if dig(rule, "name") != RULE_NAME
    ]


def _stage_draft(
    access: ConnectionConfig, attempt: AttemptContext, rules: RoutingRules, call: ActionCall
) -> str | Outcome:
    """Stage the change as a draft. Return the draft ID, or an Outcome on failure."""
    latest_rules = rules.draft if rules.draft is not None else rules.live
    existing_rule = _find_maintenance_rule(latest_rules)
    routes_path = f"/v1/projects/{client.get_project_segment(access)}/routes"
    query = client.get_team_query(access)
    rule_id = dig(existing_rule, "id")
    rule_segment = quote_path_segment(rule_id, "a routing rule ID", MAX_RULE_ID_LENGTH) if existing_rule else ""

    if get_target_page(call) == OFF:
        response = API.mutate(access, attempt, "DELETE", routes_path, query, body={"routeIds": [rule_id]})
    elif existing_rule:
        rule_path = f"{routes_path}/{rule_segment}"
        response = API.mutate(access, attempt, "PATCH", rule_path, query, body={"route": _build_rule(call)})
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
    text = f"Published the routing change. {_describe_mode(target_page)}"
    return Outcome(OutcomeKind.SUCCEEDED, text, status=response.status)


def _build_source_pattern(call: ActionCall) -> str:
    """Return the regex for the paths to redirect.

    Every spelling of the maintenance page is exempt to avoid a redirect loop: Vercel redirects /x.html to /x with clean
    URLs, and to /x/ with trailing slashes. Static assets and the `excluded_paths` paths are exempt too.
    """
    page = get_target_page(call)
    exempt_patterns = []
    if page.startswith("/"):  # a page on this site, as opposed to an external URL
        page_name = page.removeprefix("/").removesuffix(".html").rstrip("/")
        exempt_patterns.append(rf"{re.escape(page_name)}(?:\.html)?/?")
        exempt_patterns.append(STATIC_ASSET_PATTERN)
    for path in _get_exempt_paths(call):
        relative_path = path[1:]
        pattern = re.escape(relative_path.removesuffix("*"))
        if path.endswith("*"):
            pattern += ".*"
        exempt_patterns.append(pattern)

    if not exempt_patterns:
        return "^/.*$"
    exemptions = "|".join(exempt_patterns)
    return f"^/(?!(?:{exemptions})$).*$"  # any path that is not exactly one of the exemptions


def _build_rule(call: ActionCall) -> dict[str, object]:
    page = get_target_page(call)
    description = "Managed by Rollback Portal. Turn off maintenance mode in the portal."
    # Also list the paths in the description, from which `_parse_exempt_paths` reads them back.
    if exempt_paths := " ".join(_get_exempt_paths(call)):
        description += EXEMPT_PATHS_LABEL + exempt_paths
    return {
        "name": RULE_NAME,
        "description": description,
        "enabled": True,
        "srcSyntax": "regex",
        "route": {"src": _build_source_pattern(call), "dest": page, "status": TEMPORARY_REDIRECT},
    }


HANDLER = ActionHandler(
    observe,
    apply,
    list_lasting_effects=list_lasting_effects,
    inverse_of=inverse,
    resolve_parameters=warn_about_cron_jobs,
)
