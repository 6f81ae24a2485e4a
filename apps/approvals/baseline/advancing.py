"""Advances the baseline: after an approval, or after a change by the server's operator or a user who works alone.

Any other change stays out of the baseline until it is reviewed. Postgres checks the same conditions (`check_baseline`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from uuid import UUID

from django.db import connection

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.models import Person
from apps.accounts.permissions import Actor
from apps.approvals.baseline.entries import Entry, build_rule, load_changes, load_entries
from apps.approvals.models import ApprovalRequest, Baseline, BaselineAuthority
from apps.approvals.rules.descriptions import requires_approval
from apps.approvals.rules.removed_approvers import find_recent_removal, works_alone
from apps.timeline.audit_log import SYSTEM

_approved_changes: ContextVar[list[Entry] | None] = ContextVar("approved_changes", default=None)


def record_change(organisation_id: UUID, by: Actor, selectors: Sequence[Selector]) -> None:
    """Implement `dual_control.record_change`."""
    if (approved_changes := _approved_changes.get()) is not None:
        approved_changes += load_changes(organisation_id, selectors)
    elif by is SYSTEM:
        advance(organisation_id, load_changes(organisation_id, selectors), BaselineAuthority.OPERATOR)
    elif isinstance(by, Person) and not _has_other_approver(by) and find_recent_removal(by) is None:
        changes = load_changes(organisation_id, selectors)
        if any(map(_extends_waivers, changes)) and not works_alone(by):
            changes = [change for change in changes if not _extends_waivers(change)]
        advance(organisation_id, changes, BaselineAuthority.SOLE_APPROVER, person=by)


@contextmanager
def leave_unreviewed() -> Iterator[None]:
    """Keep the changes in the block out of the baseline, whoever makes them."""
    token = _approved_changes.set([])
    try:
        yield
    finally:
        _approved_changes.reset(token)


def _extends_waivers(change: Entry) -> bool:
    """Return whether the change can let a run start without a vote. Only a team of one may do that alone."""
    if change.kind == EntryKind.RULE:
        return change.live is not None and not requires_approval(build_rule(change.subject_id, change.live))
    return change.kind in (EntryKind.CONNECTION, EntryKind.NAMES, EntryKind.PLAYBOOK, EntryKind.BREAK_GLASS)


@contextmanager
def record_approved_changes(approval_request: ApprovalRequest, listed: Sequence[Entry] = ()) -> Iterator[None]:
    """Wrap the action of a granted request. The baseline gains what the action changes, and the `listed` changes.

    `listed` are the earlier changes that the request showed. One is left out if the baseline has moved past it.
    Nothing is added unless a voter can approve rollbacks under the baseline, which a playbook's reviewer may not.
    """
    organisation_id = approval_request.organisation_id
    selectors = [entry.selector for entry in listed]
    unreviewed_before = {entry.selector for entry in load_changes(organisation_id, selectors)} if listed else set()
    changes: list[Entry] = []
    token = _approved_changes.set(changes)
    try:
        yield
    finally:
        _approved_changes.reset(token)
    if not (listed or changes) or not _has_eligible_vote(approval_request):
        return
    _execute("SELECT lock_baseline(%s)", organisation_id)
    current = load_entries(organisation_id, selectors)
    approved = {entry.selector: entry.approved for entry in current}
    # The action may undo a listed change, for example by retiring a rule that was never reviewed.
    undone = unreviewed_before - {entry.selector for entry in current if entry.is_changed}
    applicable = [
        entry for entry in listed if approved.get(entry.selector) == entry.approved and entry.selector not in undone
    ]
    advance(organisation_id, [*applicable, *changes], BaselineAuthority.APPROVAL, approval_request=approval_request)


def record_approved_revision(approval_request: ApprovalRequest, playbook_id: UUID) -> AbstractContextManager[None]:
    """Wrap the publication of an approved revision. The baseline gains it only if it has the revision before it.

    Reviewers see the difference from the published revision, so they do not approve an unreviewed one beneath it.
    """
    unreviewed_changes = load_changes(approval_request.organisation_id, [Selector(EntryKind.PLAYBOOK, playbook_id)])
    return nullcontext() if unreviewed_changes else record_approved_changes(approval_request)


def advance(
    organisation_id: UUID,
    changes: Sequence[Entry],
    authority: BaselineAuthority,
    *,
    person: Person | None = None,
    approval_request: ApprovalRequest | None = None,
) -> None:
    """Store the next baseline, in which the entries have their live content. Of two versions, the later one counts."""
    latest_changes = {change.selector: change for change in changes}.values()
    if not latest_changes:
        return
    Baseline.objects.create(
        organisation_id=organisation_id,
        changes=[
            {"kind": change.kind, "subject_id": str(change.subject_id), "part": change.part, "content": change.live}
            for change in latest_changes
        ],
        authority=authority,
        person=person,
        approval_request=approval_request,
    )


def _has_other_approver(person: Person) -> bool:
    return _execute("SELECT has_other_baseline_approver(%s, %s)", person.organisation_id, person.pk)


def _has_eligible_vote(approval_request: ApprovalRequest) -> bool:
    return _execute("SELECT has_baseline_vote(%s, %s)", approval_request.organisation_id, approval_request.pk)


def _execute(sql: str, *ids: UUID) -> bool:
    with connection.cursor() as cursor:
        cursor.execute(sql, ids)
        return bool(cursor.fetchone()[0])
