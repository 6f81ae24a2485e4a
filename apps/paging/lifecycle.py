"""Triggers, acknowledges, escalates and resolves pages. Every change to a page holds its incident's lock."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import OuterRef, Q, QuerySet, Subquery
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.detection.models import Alert
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.notifications.models import Notification
from apps.paging import escalation, events, recipients
from apps.paging.models import Page, PageLevel, PageState
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM, record_event

DELIVERY_TIMEOUT = timedelta(minutes=1)  # how long a failing delivery may delay the escalation


@dataclass(frozen=True)
class PageCause:
    deduplication_key: str
    severity: str
    title: str
    environment: Environment
    alert: Alert | None = None


def lock_incident(incident_id: UUID) -> Incident:
    """Lock and return the incident or, if it was merged, the one that it was merged into."""
    # Locking a duplicate before its survivor could deadlock with a further merge, which uses the opposite order.
    incident = Incident.objects.unmerged().select_for_update(no_key=True).filter(pk=incident_id).first()
    if incident:
        return incident
    survivor_id = Incident.objects.values_list("merged_into", flat=True).get(pk=incident_id)
    return lock_incident(survivor_id)


def build_page(incident: Incident, cause: PageCause) -> Page:
    """Return an unsaved page at the first escalation level."""
    now = database_now()
    return Page(
        organisation_id=incident.organisation_id,
        incident=incident,
        environment=cause.environment,
        alert=cause.alert,
        deduplication_key=cause.deduplication_key,
        severity=cause.severity,
        title=cause.title,
        level=PageLevel.PAGER,
        triggered_at=now,
        routed_at=now,
    )


def trigger(page: Page, pagers: Sequence[Connection]) -> None:
    """Save a new page and send it to the pagers or, without any, to the user on call. Lock the incident first."""
    page.save()
    if pagers:
        escalation.send_to_pagers(page, pagers)
    else:
        escalation.escalate(page)


def may_acknowledge(by: Person, page: Page) -> PermissionResult:
    """Check that `by` can see the page, and was either paged or may lead the incident."""
    if not recipients.can_see_page(by, page):
        return deny("You do not have access to this page. Nothing was changed.")
    if page.notifications.filter(person=by).exists():
        return ALLOWED
    return may_lead(by, page.incident)


@transaction.atomic
def acknowledge(page: Page, *, by: Person) -> Page:
    """Stop the escalation of the page, and of the incident's other pages for the same environment.

    Changes nothing if the page is already acknowledged or resolved. Raises `ForbiddenError`.
    """
    page = _lock(page)
    may_acknowledge(by, page).raise_if_denied()
    if page.state != PageState.TRIGGERED:
        return page
    pages = Page.objects.triggered().filter(incident=page.incident, environment=page.environment_id)
    for triggered_page in pages.order_by("triggered_at"):
        if may_acknowledge(by, triggered_page):
            _mark_acknowledged(triggered_page, by)
            record_event(
                events.PAGE_ACKNOWLEDGED, triggered_page, by=by, incident=page.incident, title=triggered_page.title
            )
    page.refresh_from_db()
    return page


@transaction.atomic
def record_external_acknowledgement(page: Page, pager: Connection) -> None:
    """Record that the page was acknowledged or resolved at an external pager."""
    page = _lock(page)
    if page.state == PageState.TRIGGERED:
        _mark_acknowledged(page, None)
        details = {"pager": pager.name, "title": page.title}
        record_event(events.PAGE_HANDLED_EXTERNALLY, page, details, by=SYSTEM, incident=page.incident)


def resolve(page: Page) -> None:
    """Close the page. Lock the incident first."""
    page.resolved_at = database_now()
    page.escalates_at = None
    page.save(update_fields=["resolved_at", "escalates_at"])
    record_event(events.PAGE_RESOLVED, page, by=SYSTEM, incident=page.incident, title=page.title)


def transfer_to_survivor(duplicate: Incident, survivor: Incident) -> None:
    """Move a merged incident's pages, which keep their recipients and their place in the escalation."""
    duplicate.pages.update(incident=survivor, routed_at=database_now())


def get_due_pages() -> QuerySet[Page]:
    """Return the pages to resolve, because their incident is resolved, or to escalate.

    An unacknowledged page escalates when its timer expires, or when no notification at its level can still arrive.
    """
    has_failed_attempt = ~Q(last_error="") | Q(attempts__gt=1)
    keeps_failing = has_failed_attempt & Q(delivered_at=None, created_at__lt=Now() - DELIVERY_TIMEOUT)
    current_notifications = Notification.objects.filter(page=OuterRef("pk"), page_level=OuterRef("level"))
    viable_notifications = current_notifications.exclude(Q(state="given_up") | keeps_failing)
    # Not `Exists`: inside an OR, Postgres may evaluate that by hashing the whole table.
    pages = Page.objects.unresolved().alias(viable_notification=Subquery(viable_notifications.values("pk")[:1]))

    can_escalate = Q(acknowledged_at=None) & ~Q(level=PageLevel.ADMINISTRATORS)
    must_escalate = can_escalate & (Q(escalates_at__lte=Now()) | Q(viable_notification__isnull=True))
    return pages.filter(must_escalate | Q(incident__resolved_at__isnull=False))


@periodic_task(
    "escalate and resolve pages", interval_seconds=2, due=[get_due_pages], max_skip_seconds=PAGING_MAX_SKIP_SECONDS
)
def advance_due_pages() -> int:
    """Resolve or escalate the pages that are due, and return how many were examined."""
    return len(process_each(get_due_pages(), _advance))


@transaction.atomic
def _advance(page: Page) -> None:
    page = _lock(page)  # also resolves the page if its incident is resolved
    if get_due_pages().filter(pk=page.pk).exists():  # another worker may have escalated it
        escalation.escalate(page)


def _lock(page: Page) -> Page:
    """Lock an on-call page's incident, and return the page updated for any merge or resolution of that incident."""
    incident = lock_incident(page.incident_id)  # after a merge, this is the incident that it was merged into
    page = Page.objects.get(pk=page.pk)
    if page.incident_id != incident.pk:
        # A merge normally moves the pages, but not if the previous version performs it during a rolling upgrade.
        transfer_to_survivor(page.incident, incident)
    page.incident = incident
    if incident.resolved_at and not page.resolved_at:
        resolve(page)
    return page


def _mark_acknowledged(page: Page, person: Person | None) -> None:
    page.acknowledged_at = database_now()
    page.acknowledged_by = person
    page.escalates_at = None
    page.save(update_fields=["acknowledged_at", "acknowledged_by", "escalates_at"])
