"""Triggers, acknowledges, escalates and resolves pages.

Every change to a page holds its incident's lock or, if it has no incident, that of `lock_failure_pages`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, PermissionResult, deny
from apps.core.locks import advisory_lock
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.detection.models import Alert, IncidentDetection
from apps.health.round_queries import has_only_passed_since
from apps.incidents.events import COMMAND_TAKEN, SEVERITY_CHANGED
from apps.incidents.lifecycle import is_urgent
from apps.incidents.models import URGENT_SEVERITIES, Incident
from apps.incidents.permissions import may_declare, may_lead
from apps.notifications.models import Notification
from apps.paging import escalation, events, recipients
from apps.paging.models import Page, PageLevel, PageState, StopReason
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import corrected_time
from apps.timeline.consumers import EVENT_RECORDED
from apps.timeline.models import Event

DELIVERY_TIMEOUT = timedelta(minutes=1)  # how long a failing delivery may delay the escalation
MIN_PASSING_TIME = timedelta(minutes=2)  # after which an outage's page stops escalating
HOLD_INTERVAL = timedelta(minutes=1)
NO_ACCESS_MESSAGE = "You do not have access to this page. Nothing was changed."


@dataclass(frozen=True)
class PageCause:
    deduplication_key: str
    severity: str
    title: str
    environment: Environment
    alert: Alert | None = None
    headline: str = ""
    sender: Person | None = None
    message: str = ""

    @classmethod
    def from_page(cls, page: Page, key: str, environment: Environment) -> PageCause:
        """Return the cause of a page that replaces `page`."""
        return cls(key, page.severity, page.title, environment, page.alert, page.headline, page.sender, page.message)


def lock_incident(incident_id: UUID) -> Incident:
    """Lock and return the incident or, if it was merged, the one that it was merged into."""
    # Locking a duplicate before its survivor could deadlock with a further merge, which uses the opposite order.
    incident = Incident.objects.unmerged().select_for_update(no_key=True).filter(pk=incident_id).first()
    if incident:
        return incident
    survivor_id = Incident.objects.values_list("merged_into", flat=True).get(pk=incident_id)
    return lock_incident(survivor_id)


def lock_failure_pages(environment_id: UUID) -> None:
    """Lock the environment's pages that have no incident. Take any incident's lock before this one."""
    advisory_lock(f"failure pages:{environment_id}")


def build_page(incident: Incident | None, cause: PageCause) -> Page:
    """Return an unsaved page at the first escalation level."""
    now = database_now()
    return Page(
        organisation_id=cause.environment.organisation_id,
        incident=incident,
        environment=cause.environment,
        alert=cause.alert,
        deduplication_key=cause.deduplication_key,
        severity=cause.severity,
        title=cause.title,
        headline=cause.headline,
        sender=cause.sender,
        message=cause.message,
        level=PageLevel.PAGER,
        triggered_at=now,
        routed_at=now,
    )


def trigger(page: Page, pagers: Sequence[Connection]) -> None:
    """Save a new page and send it to the pagers or, without any, to the user on call. Lock the incident first."""
    if page.incident_id and not page.sender_id:
        lock_failure_pages(page.environment_id)
        for failure_page in Page.objects.triggered().filter(incident=None, environment=page.environment_id):
            _close(failure_page, "", "an incident's page replaced it")
    page.save()
    if pagers:
        escalation.send_to_pagers(page, pagers)
    else:
        escalation.escalate(page)


def may_acknowledge(by: Person, page: Page) -> PermissionResult:
    """Check that `by` can see the page, and was paged. Unless the page is direct, any responder may too."""
    if not recipients.can_see_page(by, page):
        return deny(NO_ACCESS_MESSAGE)
    if page.notifications.filter(person=by).exists():
        return ALLOWED
    if page.is_direct:
        return deny("Only a recipient can acknowledge this page. If it is no longer needed, cancel it on the incident.")
    return may_lead(by, page.incident) if page.incident else may_declare(by, page.environment)


@transaction.atomic
def acknowledge(page: Page, *, by: Person) -> Page:
    """Stop the escalation of the page, and of the incident's other pages for the same environment.

    Where either page is manual, the other is acknowledged only if `by` received it.
    Changes nothing if the page is already acknowledged or resolved. Raises `ForbiddenError`.
    """
    page = _lock(page)
    may_acknowledge(by, page).raise_if_denied()
    if page.state != PageState.TRIGGERED:
        return page
    pages = Page.objects.triggered().filter(incident=page.incident, environment=page.environment_id)
    for triggered_page in pages.order_by("triggered_at"):
        are_both_automatic = not page.sender_id and not triggered_page.sender_id
        is_recipient = triggered_page.notifications.filter(person=by).exists()
        if (triggered_page == page or are_both_automatic or is_recipient) and may_acknowledge(by, triggered_page):
            record_acknowledgement(triggered_page, by=by)
    page.refresh_from_db()
    return page


def record_acknowledgement(page: Page, *, by: Person) -> None:
    """Acknowledge this page alone. Lock the incident first."""
    _mark_acknowledged(page, by)
    record_event(events.PAGE_ACKNOWLEDGED, page, by=by, incident=page.incident_id, title=page.title)


@transaction.atomic
def cancel(page: Page, *, by: Person) -> Page:
    """Close a manual page, unless it is already acknowledged or closed. Raises `ApplicationError`."""
    page = _lock(page)
    if not recipients.can_see_page(by, page):
        raise ForbiddenError(NO_ACCESS_MESSAGE)
    if page.incident:
        may_lead(by, page.incident).raise_if_denied()
    if page.sender_id is None:
        raise ApplicationError("An automatic page cannot be cancelled. Acknowledge it instead.", code="automatic_page")
    if page.state == PageState.TRIGGERED:
        _mark_resolved(page, "")
        details = {"target": page.target_name, "title": page.title}
        record_event(events.PAGE_CANCELLED, page, details, by=by, incident=page.incident)
    return page


@transaction.atomic
def record_external_acknowledgement(page: Page, pager: Connection) -> None:
    """Record that the page was acknowledged or resolved at an external pager."""
    page = _lock(page)
    if page.state == PageState.TRIGGERED:
        _mark_acknowledged(page, None)
        details = {"pager": pager.name, "title": page.title}
        record_event(events.PAGE_HANDLED_EXTERNALLY, page, details, by=SYSTEM, incident=page.incident)


def resolve(page: Page, reason: StopReason) -> None:
    """Close the page. Lock the incident first."""
    _close(page, reason, str(reason.label))


def resolve_after_recovery(page: Page) -> None:
    """Like `resolve`. No stop reason is stored, because released versions accept only those that they know."""
    _close(page, "", "the failure ended after a rollback")


def _mark_resolved(page: Page, stop_reason: str) -> None:
    page.resolved_at = database_now()
    page.escalates_at = None
    page.stop_reason = stop_reason
    page.save(update_fields=["resolved_at", "escalates_at", "stop_reason"])


def _close(page: Page, stop_reason: str, explanation: str) -> None:
    _mark_resolved(page, stop_reason)
    record_event(events.PAGE_RESOLVED, page, by=SYSTEM, incident=page.incident, title=page.title, because=explanation)


def find_stop_reason(page: Page, *, since: datetime) -> StopReason | None:
    """Return why the page is no longer needed. A decision made before `since` was not about this page."""
    if page.is_direct or (page.sender_id and page.severity not in URGENT_SEVERITIES):
        return None  # the severity was not the reason for it
    incident = page.incident
    if incident is None:
        return None
    severity_changes = Event.objects.filter(incident=incident, kind=SEVERITY_CHANGED.name).alias(time=corrected_time())
    if not is_urgent(incident) and severity_changes.filter(time__gte=since).exists():
        return StopReason.LOWERED
    detection = IncidentDetection.objects.filter(incident=incident, confirmed=False, reviewed_at__gte=since).first()
    return StopReason.DISMISSED if detection and not page.sender_id and _is_about(page, detection) else None


def _is_about(page: Page, detection: IncidentDetection) -> bool:
    """Return whether the page is for the signal that raised the detection, and not for another that joined it."""
    key_prefix = detection.page_key.removesuffix(detection.severity)
    if page.deduplication_key.startswith(key_prefix):
        return True
    detection_pages = Page.objects.filter(incident=detection.incident_id, deduplication_key__startswith=key_prefix)
    if page.alert:
        return detection_pages.filter(alert__key=page.alert.key, alert__environment=page.alert.environment_id).exists()
    return detection_pages.filter(alert=None, title=page.title).exists()


@transaction.atomic
def review(page: Page) -> None:
    """Bring a page in line with the present state: stop it, send it to whoever is now on call, or escalate it."""
    page = _lock(page)
    if page.resolved_at:
        return
    if reason := find_stop_reason(page, since=page.routed_at):
        resolve(page, reason)
    elif (
        page.failure_id
        and page.escalates_at
        and page.escalates_at <= database_now()
        and _has_passing_checks(page.environment)
    ):
        # Held instead of closed, because a relapse is the same failure and is not reported again.
        Page.objects.filter(pk=page.pk).update(escalates_at=database_now() + HOLD_INTERVAL)
    elif page.state == PageState.TRIGGERED and not _acknowledge_for_commander(page):
        has_responder = escalation.follow_schedule(page)
        if not has_responder or _fetch_if_due(page.pk):
            escalation.escalate(page)


@compiled_query
def _fetch_if_due(page_id: UUID) -> QuerySet[Page]:
    return get_due_pages().filter(pk=page_id).only("pk")


def _has_passing_checks(environment: Environment) -> bool:
    window = max(MIN_PASSING_TIME, timedelta(seconds=2 * environment.monitoring.interval_seconds))
    return has_only_passed_since(environment, database_now() - window)


def _acknowledge_for_commander(page: Page) -> bool:
    """Acknowledge the page if a user who can answer it has taken command since. Being assigned it shows no response."""
    commander = page.incident.commander if page.incident else None
    if commander is None:
        return False
    is_recipient = page.notifications.filter(person=commander).exists()
    if not is_recipient and not _can_answer_for_on_call(commander, page):
        return False
    takeovers = Event.objects.filter(incident=page.incident, kind=COMMAND_TAKEN.name, actor=commander)
    known_since = page.triggered_at if is_recipient else page.routed_at  # a merge may have added the page later
    if not takeovers.alias(time=corrected_time()).filter(time__gte=known_since).exists():
        return False
    _mark_acknowledged(page, commander)
    details = {"name": commander.name, "title": page.title}
    record_event(events.PAGE_ANSWERED_BY_COMMAND, page, details, by=SYSTEM, incident=page.incident)
    return True


def _can_answer_for_on_call(commander: Person, page: Page) -> bool:
    """Exclude the commander's own call for help, and pages for other environments, which may need another team."""
    is_for_primary_environment = page.incident is not None and page.environment_id == page.incident.environment_id
    return is_for_primary_environment and page.sender_id != commander.pk and bool(may_acknowledge(commander, page))


def transfer_to_survivor(duplicate: Incident, survivor: Incident) -> None:
    """Move a merged incident's pages, which keep their recipients and their place in the escalation."""
    duplicate.pages.update(incident=survivor, routed_at=database_now())


def get_due_pages() -> QuerySet[Page]:
    """Return the pages to resolve, because their incident or failure has ended, or to escalate.

    An unacknowledged page escalates when its timer expires, or when no notification at its level can still arrive.
    """
    has_failed_attempt = ~Q(last_error="") | Q(attempts__gt=1)
    keeps_failing = has_failed_attempt & Q(delivered_at=None, created_at__lt=Now() - DELIVERY_TIMEOUT)
    current_notifications = Notification.objects.filter(page=OuterRef("pk"), page_level=OuterRef("level"))
    viable_notifications = current_notifications.exclude(Q(state="given_up") | keeps_failing)
    # Not `Exists`: inside an OR, Postgres may evaluate that by hashing the whole table.
    pages = Page.objects.unresolved().alias(viable_notification=Subquery(viable_notifications.values("pk")[:1]))

    can_escalate = Q(target_person=None, target_role=None) & ~Q(level=PageLevel.ADMINISTRATORS)
    is_undeliverable = Q(acknowledged_at=None, viable_notification__isnull=True) & can_escalate
    has_ended = Q(incident__resolved_at__isnull=False) | Q(failure__ended_at__isnull=False)
    return pages.filter(Q(escalates_at__lte=Now()) | is_undeliverable | has_ended)


@periodic_task(
    "escalate and resolve pages",
    interval_seconds=2,
    due=[get_due_pages],
    max_skip_seconds=PAGING_MAX_SKIP_SECONDS,
    wake_on=EVENT_RECORDED,
)
def advance_due_pages() -> int:
    """Resolve or escalate the pages that are due, and return how many were examined."""
    return len(process_each(get_due_pages(), review))


def get_unanswered_pages() -> QuerySet[Page]:
    """Return the pages that are still escalating or repeating in the portal."""
    return Page.objects.triggered().filter(escalates_at__isnull=False)


@periodic_task("review unanswered pages", interval_seconds=15, due=[get_unanswered_pages])
def review_unanswered_pages() -> None:
    """Follow the on-call schedule, where a shift or an override begins without an audit event."""
    process_each(get_unanswered_pages(), review)


def _lock(page: Page) -> Page:
    """Lock the page, and return it updated for a merge or resolution of its incident, or the end of its failure."""
    if page.incident_id is None:
        lock_failure_pages(page.environment_id)
        page = Page.objects.select_related("failure").get(pk=page.pk)
        if page.failure and page.failure.ended_at and not page.resolved_at:
            _close(page, "", "its failure is no longer open")
        return page
    incident = lock_incident(page.incident_id)  # after a merge, this is the incident that it was merged into
    page = Page.objects.get(pk=page.pk)
    page.incident = incident
    if incident.resolved_at and not page.resolved_at:
        resolve(page, StopReason.RESOLVED)
    return page


def _mark_acknowledged(page: Page, person: Person | None) -> None:
    page.acknowledged_at = database_now()
    page.acknowledged_by = person
    page.escalates_at = None
    page.save(update_fields=["acknowledged_at", "acknowledged_by", "escalates_at"])
