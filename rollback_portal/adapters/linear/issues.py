"""Linear actions: create an issue, comment, link and change status."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TypeVar

from rollback_portal.adapters.linear import outcomes, search
from rollback_portal.adapters.linear.client import derive_entity_id, send_mutation
from rollback_portal.sdk.api_client import AccessDeniedError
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
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import dig, sanitise_text

CREATE_ISSUE_MUTATION = (
    "mutation($input: IssueCreateInput!) { issueCreate(input: $input)"
    " { success issue { id identifier url state { id name } } } }"
)
CREATE_COMMENT_MUTATION = (
    "mutation($input: CommentCreateInput!) { commentCreate(input: $input) { success comment { id url } } }"
)
CREATE_ATTACHMENT_MUTATION = (
    "mutation($input: AttachmentCreateInput!) { attachmentCreate(input: $input) { success attachment { id url } } }"
)
UPDATE_ISSUE_MUTATION = (
    "mutation($id: String!, $input: IssueUpdateInput!) { issueUpdate(id: $id, input: $input)"
    " { success issue { id identifier url state { id name } } } }"
)
PRIORITIES = {"none": 0, "urgent": 1, "high": 2, "medium": 3, "low": 4}
T = TypeVar("T")


class PrerequisiteReadError(Exception):
    """A read that must precede the mutation failed temporarily. The mutation was not sent."""


def observe(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Read the current state of the action's target. Raises ProviderError."""
    return OBSERVE_HANDLERS[call.action](access, call, attempt)


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Read the prerequisites and send one mutation. Raises NotSentError, ResponseLostError or ProviderError."""
    try:
        return APPLY_HANDLERS[call.action](access, call, attempt)
    except PrerequisiteReadError as error:
        return Outcome(OutcomeKind.RETRY_LATER, f"{error} Nothing was sent.", retryable=True)


def _observe_create(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the attempt created its issue. Before any attempt, only check that the team exists."""
    if attempt:
        issue = search.find_by_id(access, "issue", derive_entity_id(attempt))
    else:
        search.get_team(access)  # raises if the team does not exist
        issue = None
    if issue is None:
        return Observation(ObservedState.OTHER, "The issue has not been created yet.", {"issue": "absent"})
    summary = f"Issue {sanitise_text(dig(issue, 'identifier'))} exists: {sanitise_text(dig(issue, 'title'))}."
    issue_url = str(dig(issue, "url") or "")
    return Observation(ObservedState.DESIRED, summary, identity={"issue": "made"}, readings={"page": issue_url})


def _apply_create(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Create an issue. Every attempt of a step derives the same issue ID, so a retry cannot create a duplicate."""
    params = call.parameters
    team = _read_prerequisite(partial(search.get_team, access))
    issue_input: dict[str, object] = {"id": derive_entity_id(attempt), "teamId": team["id"], "title": params["title"]}
    if params.get("description"):
        issue_input["description"] = params["description"]
    if params.get("priority"):
        issue_input["priority"] = PRIORITIES[params["priority"]]
    if params.get("status"):
        status = _read_prerequisite(partial(search.resolve_status, access, team["id"], params["status"]))
        issue_input["stateId"] = status["id"]
    if params.get("labels"):
        issue_input["labelIds"] = [
            _read_prerequisite(partial(search.get_label_id, access, team["id"], label_name))
            for label_name in params["labels"]
        ]
    if params.get("assignee"):
        issue_input["assigneeId"] = _read_prerequisite(partial(search.get_user_id, access, params["assignee"]))

    response = send_mutation(access, attempt, CREATE_ISSUE_MUTATION, {"input": issue_input})
    operation = f"create an issue in {sanitise_text(dig(team, 'key'))}"
    outcome = outcomes.from_response(access, response, field="issueCreate", entity_key="issue", operation=operation)
    return _accept_if_already_created(access, "issue", attempt, outcome)


def _observe_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the step has added its comment. Before any attempt, only check that the issue exists."""
    identifier = call.parameters["issue"]
    if attempt:
        comment = search.find_by_id(access, "comment", derive_entity_id(attempt))
    else:
        search.get_issue(access, identifier)  # raises if the issue does not exist
        comment = None
    if comment is None:
        return Observation(
            ObservedState.OTHER, f"The comment has not been added to {identifier} yet.", {"comment": "absent"}
        )
    return Observation(ObservedState.DESIRED, f"The comment was added to {identifier}.", {"comment": "made"})


def _apply_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    issue = _read_prerequisite(partial(search.get_issue, access, call.parameters["issue"]))
    comment_input = {"id": derive_entity_id(attempt), "issueId": issue["id"], "body": call.parameters["body"]}
    response = send_mutation(access, attempt, CREATE_COMMENT_MUTATION, {"input": comment_input})
    operation = f"comment on {call.parameters['issue']}"
    outcome = outcomes.from_response(access, response, "commentCreate", "comment", operation)
    return _accept_if_already_created(access, "comment", attempt, outcome)


def _observe_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    identifier, url = call.parameters["issue"], call.parameters["url"]
    if search.find_link(access, identifier, url) is None:
        return Observation(
            ObservedState.OTHER, f"{identifier} has no link to {sanitise_text(url)} yet.", {"link": "absent"}
        )
    return Observation(ObservedState.DESIRED, f"{identifier} has a link to {sanitise_text(url)}.", {"link": "there"})


def _apply_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Attach a URL to an issue. A rejection counts as success if the issue already has the link."""
    params = call.parameters
    issue = _read_prerequisite(partial(search.get_issue, access, params["issue"]))
    attachment_input = {
        "id": derive_entity_id(attempt),
        "issueId": issue["id"],
        "url": params["url"],
        "title": params["title"],
    }
    response = send_mutation(access, attempt, CREATE_ATTACHMENT_MUTATION, {"input": attachment_input})
    outcome = outcomes.from_response(
        access, response, "attachmentCreate", "attachment", f"add a link to {params['issue']}"
    )
    if outcome.kind is not OutcomeKind.REJECTED:
        return outcome
    if existing := _try_lookup(search.find_link, access, params["issue"], params["url"]):
        return outcomes.build_already_applied(
            f"{params['issue']} already has a link to {sanitise_text(params['url'])}.", existing
        )
    return outcome


def _observe_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    issue = search.get_issue(access, call.parameters["issue"])
    target_status = search.resolve_status(access, str(dig(issue, "team", "id")), call.parameters["status"])
    identifier = sanitise_text(dig(issue, "identifier"))
    current_name = str(dig(issue, "state", "name"))
    state = ObservedState.DESIRED if dig(issue, "state", "id") == dig(target_status, "id") else ObservedState.OTHER
    return Observation(state, f"{identifier} has the status {sanitise_text(current_name)}.", {"status": current_name})


def _apply_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Move an issue to the requested status. The outcome is unknown if Linear reports success with another status."""
    params = call.parameters
    issue = _read_prerequisite(partial(search.get_issue, access, params["issue"]))
    team_id = str(dig(issue, "team", "id"))
    target_status = _read_prerequisite(partial(search.resolve_status, access, team_id, params["status"]))
    response = send_mutation(
        access, attempt, UPDATE_ISSUE_MUTATION, {"id": issue["id"], "input": {"stateId": target_status["id"]}}
    )
    operation = f"move {params['issue']} to “{sanitise_text(dig(target_status, 'name'))}”"
    outcome = outcomes.from_response(access, response, field="issueUpdate", entity_key="issue", operation=operation)
    if outcome.kind is OutcomeKind.SUCCEEDED:
        actual_status_id = dig(response.json(), "data", "issueUpdate", "issue", "state", "id")
        if actual_status_id is not None and actual_status_id != target_status["id"]:
            return outcomes.build_unconfirmed(response, operation)
    return outcome


def _accept_if_already_created(
    access: ConnectionConfig, entity_type: str, attempt: AttemptContext, outcome: Outcome
) -> Outcome:
    """Turn a rejection into success if an earlier attempt already created the object with the same ID."""
    if outcome.kind is not OutcomeKind.REJECTED:
        return outcome
    if existing := _try_lookup(search.find_by_id, access, entity_type, derive_entity_id(attempt)):
        return outcomes.build_already_applied(f"This step's {entity_type} already exists in Linear.", existing)
    return outcome


def _try_lookup(lookup: Callable[..., object], *args: object) -> object:
    """Return the lookup's result, or None if it fails, so that the original rejection is reported."""
    try:
        return lookup(*args)
    except ProviderError:
        return None


def _read_prerequisite(read: Callable[[], T]) -> T:
    """Run a read that must precede the mutation. A temporary failure raises PrerequisiteReadError."""
    try:
        return read()
    except NotSentError, AccessDeniedError:
        raise
    except ProviderError as error:
        raise PrerequisiteReadError(str(error)) from error


OBSERVE_HANDLERS = {
    "create_issue": _observe_create,
    "comment": _observe_comment,
    "link": _observe_link,
    "set_status": _observe_status,
}
APPLY_HANDLERS = {
    "create_issue": _apply_create,
    "comment": _apply_comment,
    "link": _apply_link,
    "set_status": _apply_status,
}
