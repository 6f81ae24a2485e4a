"""GitHub Issues as a tracker: create, comment, link, open and close. A marker makes writes findable.

An issue is either open or closed with a reason. A link is a comment that contains the URL. Sources:
github/rest-api-description (`issues`), github/docs “Transferring an issue”.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial

from rollback_portal.adapters.github import issue_states, outcomes
from rollback_portal.adapters.github.client import (
    API,
    MAX_PAGES,
    MAX_TITLE_LENGTH,
    PER_PAGE,
    build_read_error,
    detect_move,
    get_json,
    get_repository_path,
    paginate,
)
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    CheckResult,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared import trackers
from rollback_portal.sdk.shared.action_handler import ActionHandler, read_prerequisite
from rollback_portal.sdk.shared.escape_mentions import escape_code_host_text
from rollback_portal.sdk.shared.titles import fit_title
from rollback_portal.sdk.shared.trackers import TRACKER_ROLE, IssueStatus

TERMINOLOGY = trackers.TrackerHelpTexts(
    name="GitHub",
    issue="The issue number, such as 12.",
    assignee="A GitHub username. An email address is added to the description instead.",
    status=f"One of: {', '.join(issue_states.STATE_LABELS)}.",
    first_status="Defaults to open.",
    labels="Label names. GitHub creates any that do not exist.",
)
ACTIONS = trackers.build_tracker_actions(TERMINOLOGY, IdempotencyClass.FINDABLE, (TRACKER_ROLE,))
ISSUE_STATUS = trackers.build_issue_status_check(TERMINOLOGY, (TRACKER_ROLE,))
RETRY_WINDOW = timedelta(days=2)  # how far back to search for the portal's comments
_ISSUE_REFERENCE_RE = re.compile(
    r"(?:https?://[^/]+/)?(?:(?P<repository>[\w.-]+/[\w.-]+)(?:/issues/|#)|#)?(?P<number>[1-9][0-9]{0,9})\Z"
)


def validate_parameters(parameters: Mapping[str, object]) -> Sequence[str]:
    """Return errors for an invalid issue reference, status or URL."""
    errors = []  # the helpers return "" for a valid value, which is filtered out at the end
    if "issue" in parameters:
        errors.append(get_reference_error(parameters["issue"]))
    if status := parameters.get("status"):
        errors.append(issue_states.get_status_error(status))
        is_new_issue = "title" in parameters  # only issue creation takes both a status and a title
        is_valid_so_far = not any(errors)  # `parse_status` raises for an invalid status
        if is_new_issue and is_valid_so_far and issue_states.parse_status(status).is_closed:
            errors.append("New GitHub issues are always open. Omit “status” and close the issue with “set_status”.")
    if "url" in parameters and not trackers.is_http_url(parameters["url"]):
        errors.append("“url” must be an HTTP or HTTPS URL.")
    return [error for error in errors if error]


def get_reference_error(reference: object) -> str:
    """Return an error message if the value is not an issue reference, otherwise an empty string."""
    if _ISSUE_REFERENCE_RE.match(str(reference).strip()):
        return ""
    return f"Invalid GitHub issue “{sanitise_text(reference)}”: expected an issue number, such as 12, or a URL."


def parse_issue_number(access: ConnectionConfig, reference: object) -> int:
    """Return the issue number. Raises AccessDeniedError if the issue is in another repository."""
    match = _ISSUE_REFERENCE_RE.match(str(reference).strip())
    if match is None:
        raise AccessDeniedError(get_reference_error(reference))
    if referenced_repository := match["repository"]:
        repository = get_repository_path(access).removeprefix("/repos/")
        if referenced_repository.lower() != repository.lower():
            raise AccessDeniedError(
                f"Issue {sanitise_text(reference)} is not in this connection's repository, {repository}."
            )
    return int(match["number"])


def get_issue(access: ConnectionConfig, name: object) -> object:
    """Fetch an issue. Raises AccessDeniedError if it does not exist or was transferred."""
    issue_number = parse_issue_number(access, name)
    response = API.read(access, f"{get_repository_path(access)}/issues/{issue_number}")
    if detect_move(response):
        # Either the repository or the issue has moved. This read raises RepositoryMovedError if it is the repository.
        get_json(access, "", subject="The repository")
        raise AccessDeniedError(f"Issue #{issue_number} was transferred to another repository. Use its new reference.")
    if not response.ok:
        raise build_read_error(access, response, f"Issue #{issue_number}")
    body = response.json()
    if dig(body, "number") != issue_number or not isinstance(dig(body, "state"), str):
        raise ProviderError(f"Unexpected response from GitHub: expected issue #{issue_number}.")
    return body


def _observe_created(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether this attempt's issue exists. Before any attempt, check that the repository allows issues."""
    if attempt is None:
        repository = get_json(access, "", subject="The repository")
        if dig(repository, "has_issues") is False:
            raise AccessDeniedError("Issues are disabled for this repository. Enable them in the repository settings.")
    issue = _find_issue_by_marker(access, attempt.marker) if attempt else None
    if issue is None:
        return Observation(ObservedState.OTHER, "The issue has not been created yet.", {"issue": "absent"})
    summary = f"Issue #{dig(issue, 'number')} exists: {sanitise_text(dig(issue, 'title'))}."
    issue_url = str(dig(issue, "html_url") or "")
    return Observation(ObservedState.DESIRED, summary, identity={"issue": "made"}, readings={"page": issue_url})


def _find_issue_by_marker(access: ConnectionConfig, marker: str) -> object:
    """Return the latest issue or pull request whose body contains a step's unique `marker`, or None."""
    query = {"state": "all", "sort": "created", "direction": "desc"}
    issues = paginate(access, "/issues", query, subject="The issue list")
    return next((issue for issue in issues if marker in str(dig(issue, "body") or "")), None)


def _build_issue_payload(call: ActionCall, attempt: AttemptContext) -> dict[str, object]:
    """Return the request body for a new issue. Values that GitHub has no field for are appended to its description."""
    parameters = call.parameters
    paragraphs = [str(parameters.get("description") or "")]
    if parameters.get("priority") not in (None, "", "none"):
        paragraphs.append(f"Priority: {parameters['priority']}")
    assignee = str(parameters.get("assignee") or "").strip().removeprefix("@")
    is_email_address = "@" in assignee  # GitHub assigns by username only
    if is_email_address:
        paragraphs.append(f"Assignee: {assignee}")
    description = escape_code_host_text("\n\n".join(filter(None, paragraphs)))
    title, description = fit_title(escape_code_host_text(parameters["title"]), description, MAX_TITLE_LENGTH)

    # `verbatim` avoids escaping the description twice. The marker lets a retry find this issue.
    body: dict[str, object] = {"title": title, "body": _append_marker(description, attempt, verbatim=True)}
    if parameters.get("labels"):
        body["labels"] = list(parameters["labels"])
    if assignee and not is_email_address:
        body["assignees"] = [assignee]
    return body


def _create_issue(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    body = _build_issue_payload(call, attempt)
    response = API.mutate(access, attempt, "POST", f"{get_repository_path(access)}/issues", body=body)
    if not response.ok:
        return outcomes.classify_failure(access, response, "create an issue")
    issue = response.json()
    issue_number = dig(issue, "number")
    if not isinstance(issue_number, int):
        return outcomes.unconfirmed(response, "an issue")
    html_url = str(dig(issue, "html_url") or "")
    return outcomes.confirmed(
        response, f"Created GitHub issue #{issue_number}.", evidence={"issue": issue_number}, html_url=html_url
    )


def _observe_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the step's comment exists, by the marker in its body. `attempt` is None before the step runs."""
    reference = f"#{parse_issue_number(access, call.parameters['issue'])}"
    if attempt is None:
        get_issue(access, call.parameters["issue"])  # raises if the issue does not exist
    elif any(attempt.marker in body for body in _list_comment_bodies(access, call, RETRY_WINDOW)):
        return Observation(ObservedState.DESIRED, f"The comment was posted on {reference}.", {"comment": "made"})
    message = f"The comment has not been posted on {reference} yet."
    return Observation(ObservedState.OTHER, message, {"comment": "absent"})


def _add_comment(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    return _post_comment(access, call, attempt, str(call.parameters["body"]), noun="comment")


def _observe_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    """Report whether the issue's description or any of its comments contains the URL."""
    issue = get_issue(access, call.parameters["issue"])
    url = call.parameters["url"]
    reference = f"#{dig(issue, 'number')}"
    description = str(dig(issue, "body") or "")
    comments = _list_comment_bodies(access, call)
    reached_page_limit = len(comments) >= PER_PAGE * MAX_PAGES
    if reached_page_limit:  # comments are listed oldest first, so fetch the recent ones separately
        comments += _list_comment_bodies(access, call, within=RETRY_WINDOW)
    if any(_contains_url(url, text) for text in [description, *comments]):
        return Observation(ObservedState.DESIRED, f"{reference} links to {sanitise_text(url)}.", {"link": "there"})
    return Observation(
        ObservedState.OTHER, f"{reference} does not link to {sanitise_text(url)} yet.", {"link": "absent"}
    )


def _add_link(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    # Escape the backslashes and brackets that would break the Markdown link.
    title = re.sub(r"([\\\[\]])", r"\\\1", str(call.parameters["title"]))
    link = f"[{escape_code_host_text(title)}](<{call.parameters['url']}>)"
    return _post_comment(access, call, attempt, link, noun="link", verbatim=True)


def _post_comment(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, text: str, *, noun: str, verbatim: bool = False
) -> Outcome:
    """Comment on the issue. `noun` names the comment in result messages, and `verbatim` skips escaping `text`."""
    issue_number = parse_issue_number(access, call.parameters["issue"])
    body = {"body": _append_marker(text, attempt, verbatim=verbatim)}
    response = API.mutate(
        access, attempt, "POST", f"{get_repository_path(access)}/issues/{issue_number}/comments", body=body
    )
    if not response.ok:
        return outcomes.classify_failure(access, response, f"add a {noun} to issue #{issue_number}")
    comment = response.json()
    if not isinstance(dig(comment, "id"), int):
        return outcomes.unconfirmed(response, "a comment")
    html_url = str(dig(comment, "html_url") or "")
    message = f"Added a {noun} to GitHub issue #{issue_number}."
    return outcomes.confirmed(response, message, evidence={"comment": dig(comment, "id")}, html_url=html_url)


def _observe_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None) -> Observation:
    issue = get_issue(access, call.parameters["issue"])
    if dig(issue, "pull_request"):
        raise AccessDeniedError(
            f"#{dig(issue, 'number')} is a pull request, not an issue. Merge it, or close it manually."
        )
    current_state = issue_states.get_state(issue)
    desired_state = issue_states.parse_status(call.parameters["status"])
    observed_state = ObservedState.DESIRED if current_state == desired_state else ObservedState.OTHER
    return Observation(
        observed_state, f"Issue #{dig(issue, 'number')} is {current_state.label}.", {"status": current_state.label}
    )


def _set_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Open or close the issue. GitHub does not change the reason of an issue that is already closed."""
    issue = read_prerequisite(partial(get_issue, access, call.parameters["issue"]))
    issue_number = dig(issue, "number")
    current_state = issue_states.get_state(issue)
    desired_state = issue_states.parse_status(str(call.parameters["status"]))
    if current_state.is_closed and desired_state.is_closed and current_state != desired_state:
        message = (
            f"Issue #{issue_number} is already closed as {current_state.label}, and GitHub does not update "
            "the reason on a closed issue."
        )
        return rejected_outcome(f"{message} Nothing was changed. Reopen the issue first.", needs_operator=True)

    body = {"state": "closed", "state_reason": desired_state.reason} if desired_state.is_closed else {"state": "open"}
    response = API.mutate(access, attempt, "PATCH", f"{get_repository_path(access)}/issues/{issue_number}", body=body)
    operation = f"set issue #{issue_number} to “{desired_state.label}”"
    if not response.ok:
        return outcomes.classify_failure(access, response, operation)
    updated_issue = response.json()
    if dig(updated_issue, "number") != issue_number or issue_states.get_state(updated_issue) != desired_state:
        return outcomes.unconfirmed(response, f"the status “{desired_state.label}”")
    html_url = str(dig(updated_issue, "html_url") or "")
    return outcomes.confirmed(
        response, f"Marked GitHub issue #{issue_number} as {desired_state.label}.", html_url=html_url
    )


def check_status(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Check that an issue has the given status, to verify that prerequisite work is done."""
    observation = _observe_status(access, call, None)
    passed = observation.state is ObservedState.DESIRED
    return CheckResult.from_message(passed, observation.summary)


def get_issue_status(access: ConnectionConfig, name: str) -> IssueStatus:
    """Return the status of the referenced issue. The repository may have been renamed since."""
    repository, _, number = name.rpartition("#")
    return issue_states.build_issue_status(repository, get_issue(access, number))


def get_page_path(call: ActionCall) -> str:
    """Return the path of the call's issue, relative to the repository's web URL."""
    match = _ISSUE_REFERENCE_RE.match(str(call.parameters.get("issue") or "").strip())
    return f"/issues/{match['number']}" if match else "/issues"


def _list_comment_bodies(access: ConnectionConfig, call: ActionCall, within: timedelta | None = None) -> list[str]:
    issue_number = parse_issue_number(access, call.parameters["issue"])
    since = f"{datetime.now(UTC) - within:%Y-%m-%dT%H:%M:%SZ}" if within else None
    comments = paginate(
        access, f"/issues/{issue_number}/comments", {"since": since}, subject=f"The comments on #{issue_number}"
    )
    return [str(dig(comment, "body") or "") for comment in comments]


def _contains_url(url: str, text: str) -> bool:
    """Return True if the text contains exactly this URL, not just a longer one that starts with it."""
    return bool(re.search(rf"{re.escape(url)}(?![\w/?&=%#-])", text))


def _append_marker(text: str, attempt: AttemptContext, *, verbatim: bool = False) -> str:
    """Return the text with the attempt's marker appended as an HTML comment."""
    return f"{text if verbatim else escape_code_host_text(text)}\n\n<!-- {attempt.marker} -->"


HANDLERS = {
    "create_issue": ActionHandler(_observe_created, _create_issue),
    "comment": ActionHandler(_observe_comment, _add_comment),
    "link": ActionHandler(_observe_link, _add_link),
    "set_status": ActionHandler(_observe_status, _set_status),
}
