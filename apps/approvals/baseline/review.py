"""Reviews unreviewed changes: one user asks, and an approver under the current baseline accepts exactly those."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from django.db import transaction

from apps.accounts.dual_control import PendingChange, SensitiveChange
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import ADMINISTER, APPROVE, PROPOSE, PUBLISH_PLAYBOOKS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals import control_changes, events
from apps.approvals.baseline.advancing import advance
from apps.approvals.baseline.binding import Binding
from apps.approvals.baseline.descriptions import describe_changes
from apps.approvals.baseline.entries import Entry
from apps.approvals.baseline.unreviewed import list_unconfirmed_waivers, list_unreviewed_changes
from apps.approvals.models import BaselineAuthority
from apps.approvals.requests.lifecycle import StaleRequestError, hash_content
from apps.approvals.rules.removed_approvers import works_alone
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny
from apps.timeline.audit_log import SYSTEM, System, record_event

REQUESTER_PERMISSIONS = (ADMINISTER, PUBLISH_PLAYBOOKS, PROPOSE, APPROVE)


def list_reviewable(organisation: Organisation) -> list[Entry]:
    """Return everything that a review would cover: the unreviewed changes, then the waivers that one user made."""
    return [*list_unreviewed_changes(organisation.pk), *list_unconfirmed_waivers(organisation.pk)]


def hash_changes(changes: Sequence[Entry]) -> str:
    return hash_content({"changes": [change.as_json() for change in changes]})


def may_request_review(person: Person) -> PermissionResult:
    """Allow users who see the whole configuration, and whose role needed a second approval, to be one of the two."""
    if may(person, SEE_INTERNAL) and any(may(person, permission) for permission in REQUESTER_PERMISSIONS):
        return ALLOWED
    return deny("Only administrators, and users who can propose, approve or publish everywhere, can request a review.")


@transaction.atomic
def request_review(organisation: Organisation, *, by: Person, changes_hash: str) -> PendingChange | None:
    """Ask a second user to approve the changes that `by` saw. Return None if `by` works alone and approved them.

    Raises ForbiddenError, StaleRequestError if `changes_hash` is outdated, or ApplicationError.
    """
    may_request_review(by).raise_if_denied()
    changes = list_reviewable(organisation)
    if not changes:
        raise ApplicationError("There are no changes to review.", code="nothing_to_review")
    if hash_changes(changes) != changes_hash:
        raise StaleRequestError(
            "The configuration changed while you were reading this list. Nothing was requested. Read it again.",
            changes_hash=hash_changes(changes),
        )
    title = f"Review {len(changes)} configuration change{'s' if len(changes) > 1 else ''}"
    change = SensitiveChange(control_changes.REVIEW_ACTION, organisation, title, {}, frozenset({APPROVE}))
    if pending_change := control_changes.request_second_approval(change, by, Binding(changes)):
        return pending_change
    if not works_alone(by):
        raise ApplicationError(
            "A review needs two users, and no one else can approve. Ask a colleague to request it so that you can "
            "approve it, or assign another user a role that can approve.",
            code="nobody_else",
        )
    _approve_alone(organisation, changes, by)
    return None


@transaction.atomic
def approve_as_operator(organisation: Organisation) -> list[Entry]:
    """Approve everything that awaits review, as the server's operator, and return it."""
    changes = list_reviewable(organisation)
    if changes:
        _approve_alone(organisation, changes, SYSTEM)
    return changes


def _approve_alone(organisation: Organisation, changes: Sequence[Entry], by: Person | System) -> None:
    if isinstance(by, Person):
        advance(organisation.pk, changes, BaselineAuthority.SOLE_APPROVER, person=by)
    else:
        advance(organisation.pk, changes, BaselineAuthority.OPERATOR)
    record_event(events.CHANGES_APPROVED, organisation, by=by, changes=describe_changes(organisation.pk, changes))


def apply_approved_review(by: Person, arguments: Mapping[str, object]) -> None:
    """Check that the requester still qualifies. The changes are already live, and the approval adds them itself."""
    may_request_review(by).raise_if_denied()
