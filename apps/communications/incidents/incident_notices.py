"""Notifies an incident's past recipients when their latest message is no longer true and no update says so.

A notice needs a change to the incident since the recipient's latest message. Changes to the status page, a subscription
or a role say nothing about the impact.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Exists, Max, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.incidents import events
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import get_environment_ids, get_environments, list_affected_environments
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.notifications.models import Notification
from apps.status_pages import status_labels
from apps.status_pages.models import NotifiedRecipient, NotifiedStatus, Route, Subscription
from apps.status_pages.route_matching import list_eligible_routes
from apps.status_pages.subscribers import (
    Notice,
    PastRecipient,
    Recipient,
    can_still_view,
    get_destinations,
    get_follower_emails,
    get_records,
    list_past_recipients,
    send_notice,
)
from apps.status_pages.updates import (
    find_audience_awaiting_resolution,
    get_required_approval,
    get_resolution_text,
    lock_incident,
)
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.consumers import is_pending
from apps.timeline.models import Event, Visibility

MAX_CHANGE_AGE = timedelta(days=1)
CHANGE_KINDS = events.SCOPE_EVENT_KINDS | {
    kind.name for kind in (events.CLIENTS_MARKED, events.DUPLICATE_ADDED, events.FACTS_CORRECTED, events.REOPENED)
}
PRECEDING_HANDLERS = ("route status updates", "email status updates", "announce incident scope changes")

WITHDRAWN = Notice(NotifiedStatus.WITHDRAWN, status_labels.WITHDRAWN, status_labels.INCIDENT_WITHDRAWN_BODY)
REINSTATED = Notice(NotifiedStatus.AFFECTED, status_labels.REINSTATED, status_labels.INCIDENT_REINSTATED_BODY)
REOPENED = Notice(NotifiedStatus.AFFECTED, *status_labels.MILESTONES["reopened"])


@dataclass(frozen=True)
class RecentChanges:
    """When an open incident last changed, lost an environment and was reopened, within `MAX_CHANGE_AGE`."""

    changed_at: datetime | None
    environment_removed_at: datetime | None
    reopened_at: datetime | None

    def select_notice(self, past: PastRecipient) -> Notice | None:
        """Return the correction for an outdated recipient, or None unless the change came after their last message."""
        if past.status == NotifiedStatus.ENDED:  # last told that the incident is over
            return REOPENED if _was_notified_before(past, self.reopened_at) else None
        if past.status == NotifiedStatus.WITHDRAWN:  # last told that it does not affect them
            return REINSTATED if _was_notified_before(past, self.changed_at) else None
        # Last told that it affects them. Any change can exclude a notification rule (`Route`), but only the removal of
        # an environment can exclude a subscriber.
        excluded_at = self.changed_at if isinstance(past.recipient, Route) else self.environment_removed_at
        return WITHDRAWN if _was_notified_before(past, excluded_at) else None


def _was_notified_before(past: PastRecipient, time: datetime | None) -> bool:
    return time is not None and past.notified_at < time


def _get_recent_events() -> QuerySet[Event]:
    return Event.objects.filter(kind__in=CHANGE_KINDS, recorded_at__gt=Now() - MAX_CHANGE_AGE)


def get_incidents_to_reconcile() -> QuerySet[Incident]:
    """Return the recently changed or resolved incidents about which someone's last notification may be outdated."""
    own_records = NotifiedRecipient.objects.filter(incident=OuterRef("pk"))
    merged_records = NotifiedRecipient.objects.filter(incident__merged_into=OuterRef("pk"))
    has_recipients = Exists(own_records) | Exists(merged_records)
    not_ended = ~Q(status=NotifiedStatus.ENDED)
    has_recipients_unaware_of_end = Exists(own_records.filter(not_ended)) | Exists(merged_records.filter(not_ended))
    changed = Incident.objects.filter(Exists(_get_recent_events().filter(incident=OuterRef("pk"))), resolved_at=None)
    is_recently_changed = Q(pk__in=changed.values("pk"))
    # `resolved_at` can be backdated, so use the time at which the incident was marked as resolved.
    is_recently_resolved = Q(resolved_at__isnull=False, marked_resolved_at__gt=Now() - MAX_CHANGE_AGE)
    return Incident.objects.unmerged().filter(
        (is_recently_changed & has_recipients) | (is_recently_resolved & has_recipients_unaware_of_end)
    )


@periodic_task("notify past incident recipients", interval_seconds=20, due=[get_incidents_to_reconcile])
def notify_past_recipients() -> int:
    """Queue the notices that are due and return the number of notifications. Idempotent."""
    return sum(process_each(get_incidents_to_reconcile(), _reconcile))


def _reconcile(incident: Incident) -> int:
    """Send a correction to everyone whose last message about the incident is outdated. Return the number queued."""
    if not _select_notices(incident):  # check without the lock first, because there is usually nothing to send
        return 0
    with transaction.atomic():
        lock_rules_shared(incident.organisation_id)
        incident = lock_incident(incident.pk, incident.organisation_id)
        # A status update or an announcement that is about to be queued may make the correction unnecessary.
        if incident.merged_into_id or any(is_pending(name, incident.events.all()) for name in PRECEDING_HANDLERS):
            return 0
        queued_count = 0
        for notice, recipients in _select_notices(incident).items():
            queued_count += send_notice(incident, notice, _filter_notifiable_now(incident, recipients))
    return queued_count


def _select_notices(incident: Incident) -> dict[Notice, list[PastRecipient]]:
    if incident.resolved_at:
        return _select_resolution_notice(incident)
    recent_events = _get_recent_events().filter(build_incident_filter(incident.pk))
    recorded_at = corrected_time("recorded_at")
    times = recent_events.aggregate(
        changed_at=Max(recorded_at),
        environment_removed_at=Max(recorded_at, filter=Q(kind=events.ENVIRONMENT_REMOVED.name)),
        reopened_at=Max(recorded_at, filter=Q(kind=events.REOPENED.name)),
    )
    changes = RecentChanges(**times)
    recipients_by_notice = defaultdict(list)
    for past in _list_outdated_recipients(incident):
        if notice := changes.select_notice(past):
            recipients_by_notice[notice].append(past)
    return recipients_by_notice


def _list_outdated_recipients(incident: Incident) -> list[PastRecipient]:
    """Return those who were told that the open incident affects them although it does not, or the reverse."""
    unrecovered = [row.environment for row in list_affected_environments(incident) if row.recovered_at is None]
    unrecovered_service_ids = {environment.service_id for environment in unrecovered}
    routes = list_eligible_routes(incident, Visibility.PUBLIC)  # the notification rules that match the incident now
    ever_affected_destinations = get_destinations(routes)
    still_affected_destinations = get_destinations(
        route for route in routes if not route.service_id or route.service_id in unrecovered_service_ids
    )

    def is_outdated(past: PastRecipient) -> bool:
        was_told_affected = past.status == NotifiedStatus.AFFECTED
        if isinstance(past.recipient, Subscription):  # already filtered by `outdated_emails`
            return was_told_affected or can_still_view(past.recipient, incident)
        if was_told_affected:
            return past.destination not in ever_affected_destinations
        return past.destination in still_affected_destinations

    # If external updates need approval, subscribers get no automatic correction.
    outdated_emails = set() if _needs_approval(incident) else _get_outdated_emails(incident, unrecovered)
    return [past for past in list_past_recipients(incident, subscriber_emails=outdated_emails) if is_outdated(past)]


def _get_outdated_emails(incident: Incident, unrecovered: list[Environment]) -> set[str]:
    """Return subscribers who were told that the incident affects them although it does not, or the reverse."""
    subscriber_records = get_records(incident).filter(route=None)  # the other records are for notification rules
    emails = subscriber_records.values_list("subscription__email", flat=True)
    told_affected = set(emails.filter(status=NotifiedStatus.AFFECTED))
    told_unaffected = set(emails.exclude(status=NotifiedStatus.AFFECTED)) - told_affected
    outdated = set()
    if told_unaffected:
        still_affected = get_follower_emails(incident, unrecovered)
        outdated |= told_unaffected & still_affected
    # An environment that has recovered was still affected, so only a removed one makes "affected" untrue.
    if removed := _list_removed_environments(incident):
        current_followers = get_follower_emails(incident, get_environments(incident))
        former_followers = get_follower_emails(incident, removed) - current_followers
        outdated |= told_affected & former_followers
    return outdated


def _list_removed_environments(incident: Incident) -> list[Environment]:
    removals = Event.objects.filter(build_incident_filter(incident.pk), kind=events.ENVIRONMENT_REMOVED.name)
    removed_ids = set(removals.values_list("subject_id", flat=True))
    return list(Environment.objects.filter(pk__in=removed_ids).exclude(pk__in=get_environment_ids(incident)))


def _needs_approval(incident: Incident) -> bool:
    removed = _list_removed_environments(incident)
    return get_required_approval(incident, Visibility.PUBLIC, removed_environments=removed) is not None


def _select_resolution_notice(incident: Incident) -> dict[Notice, list[PastRecipient]]:
    """Return `{resolved notice: recipients}` for those who have not heard that the incident ended, or else {}."""
    if find_audience_awaiting_resolution(incident):  # a regular resolution update is still to come
        return {}
    subscriber_records = get_records(incident).filter(route=None)  # the other records are for notification rules
    uninformed_subscribers = subscriber_records.exclude(status=NotifiedStatus.ENDED)
    emails = set(uninformed_subscribers.values_list("subscription__email", flat=True))
    recipients = []
    for past in list_past_recipients(incident, subscriber_emails=emails):
        may_view = isinstance(past.recipient, Route) or can_still_view(past.recipient, incident)
        if may_view and past.status != NotifiedStatus.ENDED:
            recipients.append(past)
    if not recipients:
        return {}
    notice = Notice(NotifiedStatus.ENDED, IncidentState.RESOLVED.label, get_resolution_text(incident))
    return {notice: recipients}


def _filter_notifiable_now(incident: Incident, recipients: list[PastRecipient]) -> list[PastRecipient]:
    """Return the recipients who have no earlier message in the queue and can be notified without an approval."""
    needs_approval = _needs_approval(incident)
    undelivered = Notification.objects.filter(build_incident_filter(incident.pk), state__in=["waiting", "sending"])
    busy_route_ids = set(undelivered.values_list("route", flat=True))
    has_undelivered_emails = undelivered.filter(subscriber_count__gt=0).exists()

    def can_notify(recipient: Recipient) -> bool:
        if isinstance(recipient, Subscription):
            return not needs_approval and not has_undelivered_emails
        is_allowed = recipient.audience == Visibility.INTERNAL or not needs_approval
        return is_allowed and recipient.pk not in busy_route_ids

    return [past for past in recipients if can_notify(past.recipient)]
