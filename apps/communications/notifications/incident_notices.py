"""Notifies an incident's past recipients when their latest message is no longer true and no update says so.

It compares the recorded recipients with the current ones, so it does not depend on what caused the difference.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Exists, Max, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.approvals.outdated_requests import lock_rules_shared
from apps.communications import status_labels
from apps.communications.models import Notification, Route, StatusPage, Subscription, Update
from apps.communications.notifications.notices import Notice, send_notice
from apps.communications.notifications.past_recipients import (
    Destination,
    PastRecipient,
    Recipient,
    get_destinations,
    list_past_recipients,
)
from apps.communications.notifications.routes import list_eligible_routes
from apps.communications.notifications.scope_announcements import announce_scope_changes
from apps.communications.recipient_models import NotifiedRecipient, NotifiedStatus
from apps.communications.subscribers import mailing
from apps.communications.updates import resolution
from apps.communications.updates.approval import get_required_approval
from apps.communications.updates.posting import lock_incident
from apps.core.task_isolation import process_each
from apps.incidents import events
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.timeline.models import Visibility

MAX_RESOLUTION_AGE = timedelta(days=1)

WITHDRAWN = Notice(NotifiedStatus.WITHDRAWN, status_labels.WITHDRAWN, status_labels.INCIDENT_WITHDRAWN_BODY)
REINSTATED = Notice(NotifiedStatus.AFFECTED, status_labels.REINSTATED, status_labels.INCIDENT_REINSTATED_BODY)
REOPENED = Notice(NotifiedStatus.AFFECTED, *status_labels.MILESTONES["reopened"])


@dataclass(frozen=True)
class OpenIncident:
    """The facts about an open incident that decide which notice a past recipient needs."""

    destinations: set[Destination]  # those that an update would reach now
    reopened_at: datetime | None
    is_page_open: bool

    def select_notice(self, past: PastRecipient) -> Notice | None:
        """Return the notice that corrects the recipient's latest message, or None if it needs no correction."""
        if past.destination not in self.destinations:
            needs_withdrawal = past.status == NotifiedStatus.AFFECTED and not self._has_lapsed(past.recipient)
            return WITHDRAWN if needs_withdrawal else None
        if past.status == NotifiedStatus.WITHDRAWN:
            return REINSTATED
        was_reopened_since = self.reopened_at is not None and self.reopened_at > past.notified_at
        return REOPENED if past.status == NotifiedStatus.ENDED and was_reopened_since else None

    def _has_lapsed(self, recipient: Recipient) -> bool:
        """Return True if a subscriber's link expired or the page was closed, which says nothing about the impact."""
        if isinstance(recipient, Route) or recipient.person_id:
            return False
        return bool(recipient.link.over) if recipient.link else not self.is_page_open


def get_incidents_to_reconcile() -> QuerySet[Incident]:
    """Return the open incidents with past recipients, and recently resolved ones whose recipients may not know it."""
    own_records = NotifiedRecipient.objects.filter(incident=OuterRef("pk"))
    merged_records = NotifiedRecipient.objects.filter(incident__merged_into=OuterRef("pk"))
    has_recipients = Exists(own_records) | Exists(merged_records)
    not_ended = ~Q(status=NotifiedStatus.ENDED)
    has_waiting_recipients = Exists(own_records.filter(not_ended)) | Exists(merged_records.filter(not_ended))
    is_open = Q(resolved_at=None)
    is_recently_resolved = Q(marked_resolved_at__gt=Now() - MAX_RESOLUTION_AGE)
    return Incident.objects.unmerged().filter(
        (is_open & has_recipients) | (is_recently_resolved & has_waiting_recipients)
    )


def notify_past_recipients() -> int:
    """Queue the notices that are due and return the number of notifications. Idempotent."""
    return sum(process_each(get_incidents_to_reconcile(), _reconcile))


def _reconcile(incident: Incident) -> int:
    if not _select_notices(incident):  # the usual case, which must not hold the incident's lock
        return 0
    with transaction.atomic():
        lock_rules_shared(incident.organisation_id)
        incident = lock_incident(incident.pk, incident.organisation_id)
        if incident.merged_into_id or _has_unsent_updates(incident):
            return 0
        queued_count = announce_scope_changes(incident)  # a chat that gets this message needs no notice
        for notice, recipients in _select_notices(incident).items():
            queued_count += send_notice(incident, notice, _filter_ready(incident, recipients))
    return queued_count


def _has_unsent_updates(incident: Incident) -> bool:
    updates = Update.objects.filter(build_incident_filter(incident.pk), created_at__gt=Now() - resolution.SWEEP_WINDOW)
    return updates.filter(Q(routed_at=None) | Q(mailed_at=None)).exists()


def _select_notices(incident: Incident) -> dict[Notice, list[PastRecipient]]:
    if incident.resolved_at:
        return _select_resolution_notice(incident)
    recipients: list[Recipient] = [
        *mailing.list_followers(incident),
        *list_eligible_routes(incident, Visibility.PUBLIC),
    ]
    reopenings = incident.events.filter(kind=events.REOPENED.name)
    open_incident = OpenIncident(
        destinations=get_destinations(recipients),
        reopened_at=reopenings.aggregate(latest=Max("recorded_at"))["latest"],
        is_page_open=StatusPage.objects.filter(organisation=incident.organisation_id, open=True).exists(),
    )
    recipients_by_notice = defaultdict(list)
    for past in list_past_recipients(incident):
        if notice := open_incident.select_notice(past):
            recipients_by_notice[notice].append(past)
    return recipients_by_notice


def _select_resolution_notice(incident: Incident) -> dict[Notice, list[PastRecipient]]:
    """Select those whom no resolution update will reach, such as the recipients of internal updates."""
    if resolution.find_audience_awaiting_resolution(incident):
        return {}
    recipients = []
    for past in list_past_recipients(incident):
        may_view = isinstance(past.recipient, Route) or mailing.can_still_view(past.recipient, incident)
        if may_view and past.status != NotifiedStatus.ENDED:
            recipients.append(past)
    if not recipients:
        return {}
    notice = Notice(NotifiedStatus.ENDED, IncidentState.RESOLVED.label, resolution.get_resolution_text(incident))
    return {notice: recipients}


def _filter_ready(incident: Incident, recipients: list[PastRecipient]) -> list[PastRecipient]:
    """Hold back a notice that would bypass the approval of external updates or overtake an undelivered message."""
    needs_approval = get_required_approval(incident, Visibility.PUBLIC) is not None
    undelivered = Notification.objects.filter(build_incident_filter(incident.pk), state__in=["waiting", "sending"])
    busy_route_ids = set(undelivered.values_list("route", flat=True))
    has_undelivered_emails = undelivered.filter(subscribers__gt=0).exists()

    def is_ready(recipient: Recipient) -> bool:
        if isinstance(recipient, Subscription):
            return not needs_approval and not has_undelivered_emails
        is_allowed = recipient.audience == Visibility.INTERNAL or not needs_approval
        return is_allowed and recipient.pk not in busy_route_ids

    return [past for past in recipients if is_ready(past.recipient)]
