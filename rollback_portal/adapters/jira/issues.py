"""Jira action handlers: create an issue, comment and link. The attempt's marker identifies them on a retry.

Source: “The Jira Cloud platform REST API” (issue, comment, remotelink, search/jql). Data Center uses `search` instead
of `search/jql`.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from rollback_portal.adapters.jira import field_values, fields, transitions
from rollback_portal.adapters.jira.client import (
    API,
    build_api_path,
    build_failure,
    build_success,
    build_unconfirmed,
    get_issue_url,
    get_json,
    is_cloud,
    parse_issue_key,
)
from rollback_portal.adapters.jira.documents import extract_text, render_markdown
from rollback_portal.sdk.api_client import AccessDeniedError, Query
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.shared.action_handler import ActionHandler, PrerequisiteReadError, read_prerequisite
from rollback_portal.sdk.shared.titles import fit_title, shorten_title

MAX_TITLE_LENGTH = 255
MAX_GLOBAL_ID_LENGTH = 255
RECENT_ISSUES_JQL = 'project = "{}" AND created >= -2d AND creator = currentUser() ORDER BY created DESC'


def _observe_create(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the attempt created its issue. Before any attempt, only check that one can be created."""
    if attempt is None:
        fields.get_issue_type(access)  # raises if the project or issue type is not available
        issue = None
    else:
        issue = _find_issue_by_marker(access, attempt.marker)
    if issue is None:
        return Observation(ObservedState.OTHER, "The issue has not been created yet.", {"issue": "absent"})
    key = str(dig(issue, "key"))
    summary = f"Issue {key} exists: {sanitise_text(dig(issue, 'fields', 'summary'))}."
    return Observation(ObservedState.DESIRED, summary, {"issue": "made"}, {"page": get_issue_url(access, key)})


def _find_issue_by_marker(access: ConnectionConfig, marker: str) -> object:
    """Return the issue containing `marker` among those recently created by the token's user, or None."""
    endpoint = "/search/jql" if is_cloud(access) else "/search"
    query: Query = {
        "jql": RECENT_ISSUES_JQL.format(fields.get_project_key(access)),
        "fields": "summary,description",
        "maxResults": 100,
    }
    issues = dig(get_json(access, endpoint, query, "Recent issues"), "issues")
    if not isinstance(issues, list):
        raise ProviderError("Jira returned an invalid issue list.")
    for issue in issues:
        description = extract_text(dig(issue, "fields", "description"))
        if marker in description:
            return issue
    return None


def _apply_create(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    params = call.parameters
    issue_type = read_prerequisite(partial(fields.get_issue_type, access))
    issue_fields = _build_issue_fields(access, call, attempt, issue_type)
    if missing := issue_type.list_missing_fields(issue_fields):
        missing_text = (
            f"Missing required fields for issue type {issue_type.name} in {fields.get_project_key(access)}: "
            f"{', '.join(missing)}."
        )
        raise AccessDeniedError(f"{missing_text} Set them under “Additional fields” in the connection.")

    response = API.mutate(access, attempt, "POST", build_api_path(access, "/issue"), body={"fields": issue_fields})
    operation = f"create a {issue_type.name} in {fields.get_project_key(access)}"
    if not response.ok:
        return build_failure(access, response, operation)
    key = parse_issue_key(dig(response.json(), "key"))
    if not key:
        return build_unconfirmed(response, "an issue")

    message = f"Created {issue_type.name} {key} in Jira."
    if params.get("status"):
        failure_note = _set_initial_status(access, attempt, key, params["status"])
        message += failure_note
    return build_success(access, response, message, key)


def _build_issue_fields(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, issue_type: fields.IssueType
) -> dict[str, object]:
    """Return the fields of a new issue. Values that the project has no field for go into the description."""
    params = call.parameters
    title, description = fit_title(str(params["title"]), str(params.get("description") or ""), MAX_TITLE_LENGTH)
    paragraphs = [description] if description else []
    configured_fields = read_prerequisite(partial(field_values.get_configured_fields, access, issue_type))
    issue_fields: dict[str, Any] = {
        **configured_fields,
        "project": {"key": fields.get_project_key(access)},
        "issuetype": {"id": issue_type.id},
        "summary": title,
    }

    priority_name = str(params.get("priority") or "none")
    if priority := fields.map_priority(issue_type, priority_name):
        issue_fields["priority"] = priority
    elif priority_name != "none":
        paragraphs.append(f"Priority: {priority_name}")

    labels = [field_values.format_label(str(label)) for label in params.get("labels") or []]
    if labels and "labels" in issue_type.fields:
        configured_labels = issue_fields.get("labels", [])
        new_labels = [label for label in labels if label not in configured_labels]
        issue_fields["labels"] = [*configured_labels, *new_labels]
    elif labels:
        paragraphs.append(f"Labels: {', '.join(labels)}")

    if params.get("assignee"):
        assignee = str(params["assignee"]).strip()
        issue_fields["assignee"] = read_prerequisite(partial(fields.resolve_assignee, access, assignee))
    issue_fields["description"] = render_markdown(access, "\n\n".join(paragraphs), attempt.marker)
    return issue_fields


def _set_initial_status(access: ConnectionConfig, attempt: AttemptContext, key: str, status: str) -> str:
    """Transition a new issue to `status`. On failure, return a note instead of raising: the issue exists."""
    try:
        issue = transitions.get_issue(access, key)
        target_status = transitions.resolve_status(access, issue, status)
        if dig(issue, "fields", "status", "id") == dig(target_status, "id"):
            return ""
        outcome = transitions.transition_issue(access, attempt, issue, target_status)
    except (ProviderError, PrerequisiteReadError) as error:
        return f" Could not set the initial status: {error}"
    return "" if outcome.kind is OutcomeKind.SUCCEEDED else f" Could not set the initial status: {outcome.message}"


def _observe_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the comment was posted, by looking for the attempt's unique marker in the latest comments."""
    key = parse_issue_key(call.parameters["issue"])
    query: Query = {"orderBy": "-created", "maxResults": 50}
    page = get_json(access, f"/issue/{key}/comment", query, f"The comments on {key}")
    comments = dig(page, "comments")
    if not isinstance(comments, list):
        raise ProviderError("Jira returned an invalid comment list.")
    comment_texts = (extract_text(dig(comment, "body")) for comment in comments)
    if attempt is not None and any(attempt.marker in text for text in comment_texts):
        return Observation(ObservedState.DESIRED, f"The comment was added to {key}.", {"comment": "made"})
    return Observation(ObservedState.OTHER, f"The comment has not been added to {key} yet.", {"comment": "absent"})


def _apply_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    key = parse_issue_key(call.parameters["issue"])
    body = {"body": render_markdown(access, str(call.parameters["body"]), attempt.marker)}
    response = API.mutate(access, attempt, "POST", build_api_path(access, f"/issue/{key}/comment"), body=body)
    if not response.ok:
        return build_failure(access, response, f"comment on {key}")
    comment_id = dig(response.json(), "id")
    if not isinstance(comment_id, str):
        return build_unconfirmed(response, "a comment")
    return build_success(access, response, f"Added a comment to {key} in Jira.", key, comment=comment_id)


def _observe_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    key = parse_issue_key(call.parameters["issue"])
    url = call.parameters["url"]
    links = get_json(access, f"/issue/{key}/remotelink", subject=f"The links on {key}")
    if not isinstance(links, list):
        raise ProviderError("Jira returned an invalid link list.")
    if any(dig(link, "object", "url") == url for link in links):
        return Observation(ObservedState.DESIRED, f"{key} has a link to {sanitise_text(url)}.", {"link": "there"})
    return Observation(ObservedState.OTHER, f"{key} has no link to {sanitise_text(url)} yet.", {"link": "absent"})


def _apply_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Add a remote link. Idempotent: Jira updates an existing link with the same `globalId`."""
    key = parse_issue_key(call.parameters["issue"])
    url = call.parameters["url"]
    title = shorten_title(call.parameters["title"], MAX_TITLE_LENGTH)
    global_id = f"rollback-portal={url}"[:MAX_GLOBAL_ID_LENGTH]
    body = {"globalId": global_id, "object": {"url": url, "title": title}}
    response = API.mutate(access, attempt, "POST", build_api_path(access, f"/issue/{key}/remotelink"), body=body)
    if not response.ok:
        return build_failure(access, response, f"add a link to {key}")
    link_id = dig(response.json(), "id")
    if not isinstance(link_id, int):
        return build_unconfirmed(response, "a link")
    return build_success(access, response, f"Added a link to {key} in Jira.", key, link=link_id)


ACTION_HANDLERS = {
    "create_issue": ActionHandler(_observe_create, _apply_create),
    "comment": ActionHandler(_observe_comment, _apply_comment),
    "link": ActionHandler(_observe_link, _apply_link),
    "set_status": transitions.SET_STATUS_HANDLER,
}
