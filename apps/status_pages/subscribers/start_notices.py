"""Emails the status page's generic text to subscribers who have not heard of a published incident.

No update is created, so the incident's title stays internal and its next update stays due. The recipients are recorded
like those of an update, which is how they later hear of the end.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now
from django.utils.text import Truncator

from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.clock import database_now
from apps.core.locks import advisory_lock
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.detection.alarms.detections import ALERT_NAME
from apps.detection.models import Alert
from apps.incidents import events as incident_events
from apps.incidents.duplicates import build_incident_filter, get_survivor
from apps.incidents.impact import get_environment_ids, is_published
from apps.incidents.models import Incident
from apps.status_pages import events, status_labels
from apps.status_pages.models import Component, NotifiedStatus, StartNotice, StatusPage, Subscription
from apps.status_pages.status_page.incident_entries import build_default_opening
from apps.status_pages.subscribers import email_texts, mailing, past_recipients
from apps.status_pages.subscribers.maintenance_notifications import COMPONENT_EVENTS
from apps.status_pages.subscribers.subscriptions import get_email_connection
from apps.status_pages.updates.approval import get_required_approval
from apps.status_pages.updates.posting import get_updates, lock_incident
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_handler, is_pending
from apps.timeline.models import Event, Visibility
from rollback_portal.text import format_count, join_names

DELAY = timedelta(minutes=2)  # time to write an update instead, or to undo a mistake
MIN_INTERVAL = timedelta(hours=1)  # between two notices of the same alert for a component
MAX_TITLE_LENGTH = 200  # of `NotifiedRecipient.title`
LISTING_EVENTS = (
    incident_events.DECLARED,
    incident_events.FACTS_CORRECTED,
    incident_events.MOVED,
    incident_events.ENVIRONMENT_ADDED,
    incident_events.ENVIRONMENT_REMOVED,
    incident_events.REOPENED,
    incident_events.DUPLICATE_ADDED,
    events.UPDATE_POSTED,
    *COMPONENT_EVENTS,
)
PRECEDING_HANDLERS = ("schedule start notices", "email status updates")


@event_handler("schedule start notices", *LISTING_EVENTS)
def schedule_start_notices(event: Event) -> None:
    """Start the delay for each component under which an incident has appeared, and cancel it for those that it left."""
    page = StatusPage.objects.filter(organisation=event.organisation_id).first()
    if page is None:
        return
    if event.incident:
        incidents = [get_survivor(event.incident)]
    else:
        incidents = list(Incident.objects.active().filter(organisation=event.organisation_id).order_by("pk"))
    for incident in incidents:
        if page.start_notices_since is None or incident.declared_at >= page.start_notices_since:
            _schedule(lock_incident(incident.pk, incident.organisation_id), event)


def _schedule(incident: Incident, event: Event) -> None:
    listed_ids = set(_get_listed_components(incident))
    notices = StartNotice.objects.filter(build_incident_filter(incident.pk))
    notices.filter(sent_at=None).exclude(environment__in=listed_ids).delete()
    # A merge is not a start. Its event precedes those of the changes that it makes, so they find these rows.
    due_at = None if event.kind == incident_events.DUPLICATE_ADDED.name else event.occurred_at + DELAY
    if event.kind == incident_events.REOPENED.name:
        notices.update(listed_at=event.occurred_at, due_at=due_at)
    StartNotice.objects.bulk_create(
        StartNotice(
            organisation_id=incident.organisation_id,
            incident=incident,
            environment_id=environment_id,
            listed_at=event.occurred_at,
            due_at=due_at,
        )
        for environment_id in listed_ids - set(notices.values_list("environment", flat=True))
    )


def _get_listed_components(incident: Incident) -> dict[UUID, str]:
    """Return the names of the components under which the public page shows the incident as open, by environment ID."""
    if incident.resolved_at or not is_published(incident) or hasattr(incident, "drill"):
        return {}
    if not StatusPage.objects.filter(organisation=incident.organisation_id, open=True).exists():
        return {}
    environment_ids = get_environment_ids(incident)
    names = dict(Component.objects.active().filter(environment__in=environment_ids).values_list("environment", "name"))
    return {environment_id: names[environment_id] for environment_id in environment_ids if environment_id in names}


def get_due_notices() -> QuerySet[StartNotice]:
    return StartNotice.objects.filter(due_at__lte=Now())


@periodic_task("send start notices", interval_seconds=5, due=[get_due_notices])
def send_start_notices() -> int:
    """Queue the notices that are due, and return the number of subscribers. Idempotent."""
    incident_ids = set(get_due_notices().values_list("incident", flat=True))
    incidents = Incident.objects.filter(pk__in=incident_ids).order_by("severity", "number")
    return sum(process_each(incidents, _send_due))


@transaction.atomic
def _send_due(incident: Incident) -> int:
    lock_rules_shared(incident.organisation_id)
    advisory_lock(f"start-notices:{incident.organisation_id}")  # the hourly limit spans incidents
    incident = lock_incident(incident.merged_into_id or incident.pk, incident.organisation_id)
    # An update that is about to be emailed, or a change that is about to restart the delay, comes first.
    history = Event.objects.filter(build_incident_filter(incident.pk))
    if incident.merged_into_id or any(is_pending(name, history) for name in PRECEDING_HANDLERS):
        return 0

    now = database_now()
    names = _get_listed_components(incident)
    needs_approval = bool(names) and get_required_approval(incident, Visibility.PUBLIC) is not None
    recipients: dict[str, Subscription] = {}
    for notice in list(get_due_notices().filter(build_incident_filter(incident.pk))):
        uninformed = _list_uninformed(incident, notice) if notice.environment_id in names else []
        if not uninformed:
            notice.due_at = None
        elif needs_approval or _is_flapping(incident, notice, now):
            notice.due_at = now + DELAY  # either may stop applying while the incident is open
        else:
            notice.due_at, notice.sent_at = None, now
            recipients |= {subscription.email: subscription for subscription in uninformed}
        notice.save(update_fields=["due_at", "sent_at"])
    if recipients:
        _email(incident, list(names.values()), list(recipients.values()), now)
    return len(recipients)


def _is_flapping(incident: Incident, notice: StartNotice, now: datetime) -> bool:
    """Return whether the incident only repeats alerts that the component announced recently, at no lower severity."""
    if not incident.detected or incident.duplicates.filter(detected=False).exists():
        return False
    recent_notices = StartNotice.objects.filter(
        environment=notice.environment_id,
        sent_at__gt=now - MIN_INTERVAL,
        incident__severity__lte=incident.severity,  # P0 is most severe
    )
    alerts = Alert.objects.annotate(alert_name=ALERT_NAME)
    announced = alerts.filter(incident__in=recent_notices.values("incident"))
    is_repeat = Q(key__in=announced.values("key")) | Q(alert_name__in=announced.values("alert_name"))
    own_alerts = alerts.filter(incident=incident)
    return own_alerts.exists() and not own_alerts.exclude(is_repeat).exists()


def _list_uninformed(incident: Incident, notice: StartNotice) -> list[Subscription]:
    """Return the followers of the notice's component who have had no email about the incident."""
    if get_email_connection(incident.organisation) is None:
        return []
    # The end of a duplicate, before it was merged, says nothing about this incident.
    records = past_recipients.get_records(incident).filter(Q(incident=incident) | ~Q(status=NotifiedStatus.ENDED))
    informed_emails = set(records.values_list("subscription__email", flat=True))
    followers = mailing.list_followers(incident, environment_ids=[notice.environment_id])
    uninformed = [follower for follower in followers if follower.email not in informed_emails]
    if not get_updates(incident).filter(audience=Visibility.PUBLIC).exists():
        return uninformed
    # An update has replaced the notice, except for those who already followed a component that was listed after it.
    return [
        follower
        for follower in uninformed
        if follower.incident_id is None and follower.confirmed_at and follower.confirmed_at < notice.listed_at
    ]


def _email(
    incident: Incident, component_names: Sequence[str], recipients: Sequence[Subscription], now: datetime
) -> None:
    connection = get_email_connection(incident.organisation)
    assert connection is not None
    title = status_labels.GENERIC_INCIDENT_TITLE.format(part=join_names(list(component_names), "and"))
    title = Truncator(title).chars(MAX_TITLE_LENGTH)
    entry = build_default_opening(incident, now)
    recipients_by_url = defaultdict(list)
    for subscription in recipients:
        recipients_by_url[mailing.get_status_url(incident, subscription)].append(subscription)
    key = str(uuid4())
    for page_url, page_recipients in recipients_by_url.items():
        message = email_texts.build_start_email(incident.organisation, title, entry, page_url)
        mailing.enqueue_batches(connection, message, page_recipients, key, incident=incident)
    past_recipients.record_message(incident, recipients, NotifiedStatus.AFFECTED, title=title, notified_at=now)
    readers = format_count(len(recipients), "subscriber")
    record_event(events.START_NOTICE_QUEUED, incident, by=SYSTEM, incident=incident, title=title, readers=readers)
