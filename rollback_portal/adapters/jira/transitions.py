"""Resolve Jira statuses and transition issues. Status names differ by team and language.

A status is matched by name. Without an exact match, a common English name selects the status category instead: “Done”
resolves to “Fertig” if that is the only status in the done category, not counting those such as “Cancelled”.

Source: “The Jira Cloud platform REST API”.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from rollback_portal.adapters.jira.client import (
    API,
    build_api_path,
    build_failure,
    build_success,
    build_unconfirmed,
    get_json,
    parse_issue_key,
)
from rollback_portal.adapters.jira.issue_status import ABANDONED_NAMES, DONE_CATEGORY, is_abandoned, normalise_name
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite

CATEGORY_BY_STATUS_NAME = {
    **dict.fromkeys(("to do", "todo", "open", "backlog", "new", "reopened"), "new"),
    **dict.fromkeys(("in progress", "started", "doing"), "indeterminate"),
    **dict.fromkeys(("done", "closed", "resolved", "completed", "fixed"), "done"),
}


class FilledTransition(NamedTuple):
    """A transition, the required fields that the portal can fill, and the names of those that it cannot."""

    id: str
    fields: dict[str, object]
    missing_fields: list[str]


def get_issue(access: ConnectionConfig, name: object) -> object:
    """Fetch an issue with its status, project and type. Raises ProviderError."""
    key = parse_issue_key(name)
    issue = get_json(access, f"/issue/{key}", {"fields": "status,project,issuetype"}, f"Issue {key}")
    if not isinstance(dig(issue, "key"), str) or not isinstance(dig(issue, "fields", "status", "id"), str):
        raise ProviderError(f"Jira returned an invalid response for issue {key}.")
    return issue


def resolve_status(access: ConnectionConfig, issue: object, status_name: str) -> object:
    """Return the status that `status_name` refers to in the issue's workflow.

    If it is unknown or ambiguous, raises AccessDeniedError, the SDK's error for a read that a retry cannot fix.
    """
    project = dig(issue, "fields", "project", "key")
    statuses = _fetch_statuses(access, project, type_id=dig(issue, "fields", "issuetype", "id"))
    name = status_name.strip().casefold()
    category = CATEGORY_BY_STATUS_NAME.get(name)

    matches = [status for status in statuses if str(dig(status, "name")).casefold() == name]
    if not matches and category:  # a generic name such as "done" matches any status in that Jira category
        in_category = [status for status in statuses if dig(status, "statusCategory", "key") == category]
        matches = [status for status in in_category if not is_abandoned(status)]

    # Never guess among done statuses: one may mean “cancelled”.
    is_ambiguous = category == DONE_CATEGORY and len(matches) > 1
    if not matches or is_ambiguous:
        available = ", ".join(sanitise_text(dig(status, "name")) for status in statuses)
        raise AccessDeniedError(
            f"Status “{sanitise_text(status_name)}” not found in {project}. Available statuses: {available}."
        )
    return matches[0]


def _fetch_statuses(access: ConnectionConfig, project: str, type_id: str) -> list[object]:
    """Return the statuses of one issue type's workflow. Raises ProviderError."""
    issue_types = get_json(access, f"/project/{project}/statuses", subject=f"The statuses in {project}")
    if not isinstance(issue_types, list):
        raise ProviderError("Jira returned an invalid status list.")
    for issue_type in issue_types:
        if dig(issue_type, "id") == type_id:
            return dig(issue_type, "statuses") or []
    return []


def _observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    issue = get_issue(access, call.parameters["issue"])
    target_status = resolve_status(access, issue, call.parameters["status"])
    current_name = sanitise_text(dig(issue, "fields", "status", "name"))
    has_target_status = dig(issue, "fields", "status", "id") == dig(target_status, "id")
    state = ObservedState.DESIRED if has_target_status else ObservedState.OTHER
    return Observation(state, f"{dig(issue, 'key')} has the status {current_name}.", {"status": current_name})


def _apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    issue = read_prerequisite(partial(get_issue, access, call.parameters["issue"]))
    target_status = read_prerequisite(partial(resolve_status, access, issue, call.parameters["status"]))
    return transition_issue(access, attempt, issue, target_status)


def transition_issue(
    access: ConnectionConfig, attempt: AttemptContext, issue: object, target_status: object
) -> Outcome:
    """Perform the workflow transition to `target_status`, filling in the required resolution if there is one."""
    key = str(dig(issue, "key"))
    status_name = sanitise_text(dig(target_status, "name"))
    endpoint = f"/issue/{key}/transitions"
    body = read_prerequisite(
        partial(get_json, access, endpoint, {"expand": "transitions.fields"}, f"The transitions for {key}")
    )
    available = dig(body, "transitions") or []
    to_target = [candidate for candidate in available if dig(candidate, "to", "id") == dig(target_status, "id")]
    if not to_target:
        reachable_names = [sanitise_text(dig(candidate, "to", "name")) for candidate in available]
        reachable = ", ".join(reachable_names) or "none"
        current_name = sanitise_text(dig(issue, "fields", "status", "name"))
        message = f"The workflow has no transition from “{current_name}” to “{status_name}”"
        return rejected_outcome(
            f"{message}. Available statuses: {reachable}. {key} was not changed.", needs_operator=True
        )

    # Several transitions can lead to the status. Prefer the one with the fewest required fields left unfilled.
    transition = min(map(_fill_required_fields, to_target), key=lambda candidate: len(candidate.missing_fields))
    if transition.missing_fields:
        missing = ", ".join(transition.missing_fields)
        message = f"Could not move {key} to “{status_name}”. Missing required fields: {missing}. Nothing was changed."
        return rejected_outcome(
            f"{message} Change the status in Jira, then mark this step as done.", needs_operator=True
        )
    return _send_transition(access, attempt, key, transition, status_name)


def _send_transition(
    access: ConnectionConfig, attempt: AttemptContext, key: str, transition: FilledTransition, status_name: str
) -> Outcome:
    payload: dict[str, object] = {"transition": {"id": transition.id}}
    if transition.fields:
        payload["fields"] = transition.fields
    response = API.mutate(access, attempt, "POST", build_api_path(access, f"/issue/{key}/transitions"), body=payload)
    if response.status == 204:
        return build_success(access, response, f"Moved {key} to “{status_name}” in Jira.", key)
    if response.ok:  # only 204 confirms the transition, so the result is unknown
        return build_unconfirmed(response, f"the status “{status_name}”")
    return build_failure(access, response, f"move {key} to “{status_name}”")


def _fill_required_fields(transition: object) -> FilledTransition:
    """Fill in the resolution, which is the only required field that the portal can choose."""
    fields: dict[str, object] = {}
    missing = []
    screen_fields = dig(transition, "fields") or {}
    for field_id, field in screen_fields.items():
        if not dig(field, "required") or dig(field, "hasDefaultValue"):
            continue
        resolution = None
        if field_id == "resolution":
            allowed_resolutions = dig(field, "allowedValues") or []
            resolution = _choose_resolution(allowed_resolutions, status=dig(transition, "to"))
        if resolution:
            fields[field_id] = {"id": str(dig(resolution, "id"))}
        else:
            missing.append(sanitise_text(dig(field, "name") or field_id))
    return FilledTransition(str(dig(transition, "id")), fields, missing)


def _choose_resolution(resolutions: Sequence[object], status: object) -> object:
    """Return a Jira resolution that suits the status, or None.

    "Abandoned" means closed without doing the work. The status and its resolution must agree on that.
    """
    if not is_abandoned(status):
        return next((resolution for resolution in resolutions if not is_abandoned(resolution)), None)
    by_name = {normalise_name(resolution): resolution for resolution in resolutions}
    for name in (normalise_name(status), *ABANDONED_NAMES):  # prefer the resolution named like the status
        if name in by_name:
            return by_name[name]
    return None


SET_STATUS_HANDLER = ActionHandler(_observe, _apply)
