"""Registry of callbacks for decided approval requests. Apps register their kinds in `registrations.py`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.models import Person
from apps.approvals.approver_preview import RunPredictor
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.core.clock import database_now
from apps.core.discovery import Registry
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.timeline.audit_log import System

# (request, viewer) → a template context that names its template in "template", or None
SectionBuilder = Callable[[ApprovalRequest, Person], Mapping[str, object] | None]
# (request, user) → what granting the request with break-glass would amount to
EmergencyBuilder = Callable[[ApprovalRequest, Person], EmergencyAction]


@dataclass(frozen=True)
class Fact:
    """A labelled piece of information shown to approvers."""

    label: str
    text: str
    has_generated_times: bool = False  # the portal wrote the text, so a page may convert its times


@dataclass(frozen=True)
class DecisionHandlers:
    """The callbacks for one request kind. Decision callbacks run inside the deciding transaction.

    `consumes_votes` is False if the action itself has Postgres count and consume the votes. Break-glass covers
    only the kinds that have `emergency`. `section` adds content to the request's page.
    """

    granted: Callable[[ApprovalRequest, Person | System], None]
    rejected: Callable[[ApprovalRequest, Person], None] | None = None
    expired: Callable[[ApprovalRequest], None] | None = None
    facts: Callable[[ApprovalRequest], Sequence[Fact]] | None = None
    consumes_votes: bool = True
    emergency: EmergencyBuilder | None = None
    section: SectionBuilder | None = None
    is_withdrawable: bool = False  # by its requester, on the request's page
    predict: RunPredictor | None = None  # answers Check approvers


DECISION_HANDLERS: Registry[str, DecisionHandlers] = Registry("registrations")


def register_decision_handlers(
    kind: str,
    *,
    granted: Callable[[ApprovalRequest, Person | System], None],
    rejected: Callable[[ApprovalRequest, Person], None] | None = None,
    expired: Callable[[ApprovalRequest], None] | None = None,
    facts: Callable[[ApprovalRequest], Sequence[Fact]] | None = None,
    consumes_votes: bool = True,
    emergency: EmergencyBuilder | None = None,
    section: SectionBuilder | None = None,
    is_withdrawable: bool = False,
    predict: RunPredictor | None = None,
) -> None:
    """Register the callbacks for granted, rejected and expired requests of `kind`. Call from `registrations.py`.

    `facts` and `section` supply content for approvers. Pass `consumes_votes=False` if the approved action itself has
    Postgres count the votes and mark them as used.
    """
    handlers = DecisionHandlers(
        granted, rejected, expired, facts, consumes_votes, emergency, section, is_withdrawable, predict
    )
    DECISION_HANDLERS.register(kind, handlers)


def get_predictor(kind: str) -> RunPredictor | None:
    handlers = DECISION_HANDLERS.get(kind)
    return handlers.predict if handlers else None


def get_facts(approval_request: ApprovalRequest) -> Sequence[Fact]:
    """Return the facts that the requesting app provides for approvers."""
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    return handlers.facts(approval_request) if handlers and handlers.facts else []


def has_section(approval_request: ApprovalRequest) -> bool:
    """Return whether the request has content besides its facts, such as a diff, which only its page shows."""
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    return bool(handlers and handlers.section)


def may_review(person: Person, approval_request: ApprovalRequest) -> PermissionResult:
    """Check that the person can see all of the request's content, without which they may not vote."""
    if has_section(approval_request) and build_section(approval_request, person) is None:
        return deny("You cannot decide on this request because you cannot view all of its content.")
    return ALLOWED


def build_section(approval_request: ApprovalRequest, viewer: Person) -> Mapping[str, object] | None:
    """Return the content that the requesting app shows beside the decision form, if any."""
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    return handlers.section(approval_request, viewer) if handlers and handlers.section else None


def close_request(approval_request: ApprovalRequest, state: ApprovalState) -> None:
    """Set the request's final state. The caller must hold its row lock and record the event."""
    approval_request.state = state
    approval_request.decided_at = database_now()
    approval_request.save(update_fields=["state", "decided_at"])
