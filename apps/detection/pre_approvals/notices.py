"""Notifies people before a pre-approval expires, and when it stops applying or applies again.

Each notice follows from the present status and the last notice in the audit log, so no cause has to report itself.
"""

from __future__ import annotations

from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import get_scope, may
from apps.approvals.rules import get_participants
from apps.detection import events
from apps.detection.models import PreApproval, Watch
from apps.detection.pre_approvals.lifecycle import is_expiring
from apps.detection.pre_approvals.status import PreApprovalState, PreApprovalStatus, load_status
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import Event

EVENT_KINDS_BY_STATE = {
    PreApprovalState.ACTIVE: events.PRE_APPROVAL_RESUMED,
    PreApprovalState.SUSPENDED: events.PRE_APPROVAL_SUSPENDED,
    PreApprovalState.EXPIRED: events.PRE_APPROVAL_EXPIRED,
}
SUBJECTS = {
    events.PRE_APPROVAL_RESUMED.name: "{}: the pre-approval applies again",
    events.PRE_APPROVAL_SUSPENDED.name: "{}: automatic rollbacks are suspended",
    events.PRE_APPROVAL_EXPIRED.name: "{}: the pre-approval has expired",
    events.PRE_APPROVAL_EXPIRING.name: "{}: the pre-approval expires soon",
    events.UNKNOWN_MIGRATIONS_ANNOUNCED.name: "{}: automatic rollbacks may wait for you",
}


def announce_suspension_change(watch: Watch, status: PreApprovalStatus | None = None) -> None:
    """Audit and send the notice that the watch's pre-approval is due, if any. Idempotent.

    Pass `status` if it is already loaded.
    """
    if _find_due_notice(watch, status or load_status(watch)) is None:
        return
    with transaction.atomic():
        Watch.objects.select_for_update(no_key=True).get(pk=watch.pk)
        status = load_status(watch)  # it may have been renewed, or announced by another worker
        if kind := _find_due_notice(watch, status):
            _send(watch, status, kind)


def announce_unknown_migrations(watch: Watch, pre_approval: PreApproval, explanation: str) -> None:
    """Tell people that unknown migrations would make the rollback wait. Once per watch, as they may prefer that."""
    announcements = get_events_about(watch).filter(kind=events.UNKNOWN_MIGRATIONS_ANNOUNCED.name)
    if announcements.exists():
        return
    with transaction.atomic():
        Watch.objects.select_for_update(no_key=True).get(pk=watch.pk)
        if announcements.exists():
            return
        names = {"playbook": watch.playbook.name, "environment": str(watch.environment)}
        event = record_event(events.UNKNOWN_MIGRATIONS_ANNOUNCED, watch, names, by=SYSTEM)
        text = (
            f"“{watch.playbook.name}” is pre-approved in {watch.environment}, but waits for a person whenever "
            f"migrations are unknown.\n{explanation}"
        )
        _notify(watch, pre_approval, event, text)


def _find_due_notice(watch: Watch, status: PreApprovalStatus) -> EventKind | None:
    pre_approval, kind = status.pre_approval, EVENT_KINDS_BY_STATE.get(status.state)
    if pre_approval is None or kind is None:
        return None
    state_kinds = [state_kind.name for state_kind in EVENT_KINDS_BY_STATE.values()]
    notices = get_events_about(pre_approval).filter(kind__in=state_kinds).newest_first()
    announced_kind = notices.values_list("kind", flat=True).first() or events.PRE_APPROVAL_RESUMED.name
    if kind.name != announced_kind:
        return kind
    if not status.is_active or status.pending or not is_expiring(pre_approval):
        return None
    # A pre-approval that is carried over keeps its expiry, and needs no second reminder.
    for version in watch.pre_approvals.filter(until=pre_approval.until):
        if get_events_about(version).filter(kind=events.PRE_APPROVAL_EXPIRING.name).exists():
            return None
    return events.PRE_APPROVAL_EXPIRING


def _send(watch: Watch, status: PreApprovalStatus, kind: EventKind) -> None:
    pre_approval = status.pre_approval
    assert pre_approval is not None
    event = record_event(
        kind,
        pre_approval,
        by=SYSTEM,
        playbook=watch.playbook.name,
        environment=str(watch.environment),
        until=f"{pre_approval.until:%-d %b %Y, %H:%M} UTC",
        cause=status.cause,
    )
    if kind is events.PRE_APPROVAL_EXPIRING:
        advice = "Renew it before then to keep rollbacks starting automatically."
    elif status.is_active:
        advice = "Revoke it if you no longer want rollbacks to start automatically."
    else:
        advice = f"This rollback no longer starts automatically. {status.reason}"
    _notify(watch, pre_approval, event, f"{event.text}.\n{advice}")


def _notify(watch: Watch, pre_approval: PreApproval, event: Event, text: str) -> None:
    notify_people(
        RecipientChannels(_list_recipients(watch, pre_approval), watch.environment, watch.organisation_id),
        text,
        deduplication_key=f"pre-approval:{event.pk}",
        scopes=[get_scope(watch.environment)],
        subject=fit_subject(SUBJECTS[event.kind], watch.environment),
        link_url=f"{reverse('detection:automatic_rollbacks')}#watch-{watch.pk}",
    )


def _list_recipients(watch: Watch, pre_approval: PreApproval) -> list[Person]:
    """Return its requester and the watch's owner if they can renew it, or else everyone who can."""
    owners = list(dict.fromkeys([pre_approval.approval_request.requester, watch.person]))
    for candidates in (owners, get_participants(watch.organisation_id)):
        if permitted := [person for person in candidates if may(person, PROPOSE, watch.environment)]:
            return permitted
    return [person for person in owners if person.active]
