"""Actions, checks and status tracking common to all issue trackers."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, Observation, ObservedState, ValueFormat
from rollback_portal.sdk.declarations import Action, Check, IdempotencyClass, Parameter, Reversibility, Risk

TRACKER_ROLE = "tracker"
SET_ISSUE_STATUS_ACTION = "set_status"
ISSUE_PRIORITIES = ("none", "urgent", "high", "medium", "low")


@dataclass(frozen=True)
class TrackerHelpTexts:
    """A tracker's name and its help texts for the shared action parameters."""

    name: str
    issue: str
    assignee: str
    status: str
    first_status: str
    labels: str
    text: str = "Markdown is supported."


def build_tracker_actions(
    help_texts: TrackerHelpTexts,
    idempotency_class: IdempotencyClass,
    roles: tuple[str, ...] = (),
    settle_seconds: float = 2.0,
) -> tuple[Action, ...]:
    """Return the actions that every tracker supports, so that a playbook works with any of them.

    `idempotency_class` applies to the actions that create something. `settle_seconds` is how long a new object may take
    to become searchable.
    """
    issue = Parameter("issue", "Issue", help=help_texts.issue, value_format=ValueFormat.TEXT)
    create = Action(
        name="create_issue",
        title="Create an issue",
        parameters=(
            Parameter("title", "Title", value_format=ValueFormat.TEXT),
            Parameter(
                "description", "Description", required=False, help=help_texts.text, value_format=ValueFormat.TEXT
            ),
            Parameter("priority", "Priority", kind="choice", required=False, choices=ISSUE_PRIORITIES),
            Parameter("status", "Status", required=False, help=help_texts.first_status),
            Parameter("labels", "Labels", kind="list", required=False, help=help_texts.labels),
            Parameter("assignee", "Assignee", required=False, help=help_texts.assignee),
        ),
        risk=Risk.SAFE,
        idempotency_class=idempotency_class,
        undo=f"Cancel the issue in {help_texts.name}.",
        usual_seconds=1,
        timeout_seconds=60,
        settle_seconds=settle_seconds,
        roles=roles,
    )
    comment = replace(
        create,
        name="comment",
        title="Comment on an issue",
        parameters=(issue, Parameter("body", "Comment", help=help_texts.text, value_format=ValueFormat.TEXT)),
        undo=f"Delete the comment in {help_texts.name}. Notifications may already have been sent.",
    )
    link = replace(
        create,
        name="link",
        title="Add a link to an issue",
        parameters=(
            issue,
            Parameter("url", "URL", value_format=ValueFormat.URL),
            Parameter("title", "Title", value_format=ValueFormat.TEXT),
        ),
        undo=f"Delete the link in {help_texts.name}.",
    )
    set_status = replace(
        create,
        name=SET_ISSUE_STATUS_ACTION,
        title="Set issue status",
        parameters=(issue, Parameter("status", "Status", help=help_texts.status)),
        idempotency_class=IdempotencyClass.ABSOLUTE,  # sets a state, so it is safe to repeat
        undo="Restore the previous status.",
        inverse=SET_ISSUE_STATUS_ACTION,
        reversibility=Reversibility.AUTOMATIC,
    )
    return create, comment, link, set_status


def build_issue_status_check(help_texts: TrackerHelpTexts, roles: tuple[str, ...] = ()) -> Check:
    """Return the check that an issue has a given status, used to confirm that prerequisite work is done."""
    parameters = (
        Parameter("issue", "Issue", help=help_texts.issue, value_format=ValueFormat.TEXT),
        Parameter("status", "Status", help=help_texts.status),
    )
    return Check("issue_status", "Issue has the expected status", parameters, roles=roles)


def build_issue_status_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores an issue's previous status, or None if the call did not change it."""
    if call.action != SET_ISSUE_STATUS_ACTION:
        return None
    had_other_status = baseline.state is ObservedState.OTHER  # before the call, it was not in the requested status
    previous_status = baseline.identity.get("status")
    if not had_other_status or not previous_status:
        return None
    return ActionCall(SET_ISSUE_STATUS_ACTION, {**call.parameters, "status": previous_status})


def describe_lasting_tracker_effects(call: ActionCall, tracker_name: str) -> Sequence[str]:
    """Return warnings about effects that remain in the tracker after a rollback is undone."""
    if call.action == SET_ISSUE_STATUS_ACTION:
        return ("Both status changes remain in the issue history.",)
    return (f"Content added to {tracker_name} is not removed, and notifications may already have been sent.",)


def validate_issue_and_link(call: ActionCall, get_issue_error: Callable[[str], str]) -> list[str]:
    """Return the error in the call's issue reference or link URL, if there is one."""
    if "issue" in call.parameters and (issue_error := get_issue_error(call.parameters["issue"])):
        return [issue_error]
    if call.action == "link" and not is_http_url(call.parameters["url"]):
        return ["“url” must be an HTTP or HTTPS URL."]
    return []


def is_http_url(url: object) -> bool:
    return str(url).startswith(("https://", "http://"))


@dataclass(frozen=True)
class IssueStatus:
    """The status of an issue. `name` is its unique key in the tracker and `status` the display name.

    `done` is True if the issue was closed as completed, not cancelled. `closed_at` is None if unknown.
    """

    name: str
    status: str
    closed: bool
    done: bool = False
    closed_at: datetime | None = None


@runtime_checkable
class SupportsIssueTracking(Protocol):
    """Optional capability: report when the issue linked to a task was closed. Test for it with `isinstance`."""

    def issue_at(self, access: ConnectionConfig, url: str) -> str:
        """Return the issue key for an issue URL, or "" for any other URL."""

    def fetch_issue_status(self, access: ConnectionConfig, name: str) -> IssueStatus:
        """Fetch an issue's current status. Raises ProviderError."""

    def parse_issue_statuses(self, access: ConnectionConfig, payload: Mapping[str, object]) -> Sequence[IssueStatus]:
        """Return the issue statuses in a verified webhook payload, usually none. Sends no request."""
