"""What trackers share: the actions and the check that playbooks name, and how an issue stands that is a task here."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access, Call, Observation, Seen
from rollback_portal.sdk.declarations import Action, Check, IdempotencyClass, Parameter, Reversibility, Risk

TRACKER = "tracker"
SET_STATUS = "set_status"
PRIORITIES = ("none", "urgent", "high", "medium", "low")


@dataclass(frozen=True)
class Words:
    """How one tracker calls things: itself, its issues, the people in them, their statuses and how text is written."""

    name: str
    issue: str
    assignee: str
    status: str
    first_status: str
    labels: str
    text: str = "In Markdown."


def actions(
    words: Words, repeats: IdempotencyClass, roles: tuple[str, ...] = (), settle_seconds: float = 2.0
) -> tuple[Action, ...]:
    """Return what every tracker can do, so that a playbook works with each. `repeats` is the class of what is made.

    `settle_seconds` is how long something that was made may take until it is found.
    """
    issue = Parameter("issue", "Issue", help=words.issue)
    create = Action(
        name="create_issue",
        title="Make an issue",
        parameters=(
            Parameter("title", "Title"),
            Parameter("description", "Description", required=False, help=words.text),
            Parameter("priority", "Priority", kind="choice", required=False, choices=PRIORITIES),
            Parameter("status", "Status", required=False, help=words.first_status),
            Parameter("labels", "Labels", kind="list", required=False, help=words.labels),
            Parameter("assignee", "Assignee", required=False, help=words.assignee),
        ),
        risk=Risk.SAFE,
        idempotency_class=repeats,
        undo=f"Cancel the issue in {words.name}.",
        usual_seconds=1,
        gives_up_seconds=60,
        settle_seconds=settle_seconds,
        roles=roles,
    )
    comment = replace(
        create,
        name="comment",
        title="Comment on an issue",
        parameters=(issue, Parameter("body", "Text", help=words.text)),
        undo=f"Delete the comment in {words.name}; people may have been notified.",
    )
    link = replace(
        create,
        name="link",
        title="Link an issue to an address",
        parameters=(issue, Parameter("url", "Address"), Parameter("title", "Title")),
        undo=f"Delete the link in {words.name}.",
    )
    status = replace(
        create,
        name=SET_STATUS,
        title="Change the status of an issue",
        parameters=(issue, Parameter("status", "Status", help=words.status)),
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo="Set the former status.",
        inverse=SET_STATUS,
        reversibility=Reversibility.AUTOMATIC,
    )
    return create, comment, link, status


def issue_status(words: Words, roles: tuple[str, ...] = ()) -> Check:
    """Return the check that proves that work which has to come first is done."""
    parameters = (Parameter("issue", "Issue", help=words.issue), Parameter("status", "Status", help=words.status))
    return Check("issue_status", "An issue has a status", parameters, roles=roles)


def former_status(call: Call, baseline: Observation) -> Call | None:
    """Return the call that puts the status back that an issue had, or None for what leaves no status."""
    before = baseline.identity.get("status")
    if call.action != SET_STATUS or baseline.seen is not Seen.OTHER or not before:
        return None
    return Call(SET_STATUS, {**call.parameters, "status": before})


def what_stays(call: Call, name: str) -> Sequence[str]:
    """Say what undoing a rollback does not take back in the tracker called `name`."""
    if call.action == SET_STATUS:
        return ("The history of the issue shows both changes.",)
    return (f"What was written in {name} stays there; people may have been notified.",)


def is_web_address(url: Any) -> bool:
    """Say whether an issue can lead to it."""
    return str(url).startswith(("https://", "http://"))


@dataclass(frozen=True)
class Standing:
    """How an issue stands. `name` is its own in the whole tracker, `status` what people read there.

    `done` is whether it was closed because the work is done, and not dropped. `closed_at` may be unknown.
    """

    name: str
    status: str
    closed: bool
    done: bool = False
    closed_at: datetime | None = None


@runtime_checkable
class Tracking(Protocol):
    """Optional ability, as `isinstance(provider, Tracking)` tells: to say when the issue of a task was closed."""

    def issue_at(self, access: Access, page: str) -> str:
        """Return the name of the issue whose page this is, or an empty text for any other address."""

    def standing(self, access: Access, name: str) -> Standing:
        """Return how an issue stands now. Raises ProviderError."""

    def standings_told(self, access: Access, told: Mapping[str, Any]) -> Sequence[Standing]:
        """Return what a signed delivery says of issues; most say nothing of the kind. Asks nobody."""
