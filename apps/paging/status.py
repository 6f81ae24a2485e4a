"""Summarises an incident's pages for display: who was paged, and whether they were reached."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from django.db.models import Prefetch, Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging.escalation import MAX_REPEATS
from apps.paging.models import Page, PageLevel
from rollback_portal.text import join_names

MAX_LISTED_PAGES = 5


class PageOutcome(StrEnum):
    """Whether a page was answered. Unlike its state, this stays `acknowledged` after the page is closed."""

    WAITING = "waiting"
    UNDELIVERED = "undelivered"
    ACKNOWLEDGED = "acknowledged"
    CLOSED = "closed"


@dataclass(frozen=True)
class Recipient:
    """A user or an external pager. `is_delivered` means that at least one channel accepted the page."""

    name: str
    level: PageLevel
    is_delivered: bool


@dataclass(frozen=True)
class PagingStatus:
    """A page for display. It may also stand for less severe automatic pages of its environment."""

    page: Page
    other_page_count: int
    recipients: list[Recipient]
    max_repeats: int = MAX_REPEATS
    is_for_viewer: bool = False

    @property
    def recipient_names(self) -> str:
        return join_names([recipient.name for recipient in self.recipients], "and")

    @property
    def outcome(self) -> PageOutcome:
        return get_outcome(self.page)

    @property
    def is_exhausted(self) -> bool:
        """Whether no one on call is left to escalate to."""
        return self.page.level == PageLevel.ADMINISTRATORS

    @property
    def on_call_recipients(self) -> list[Recipient]:
        """Empty if the page went straight to the administrators."""
        return [recipient for recipient in self.recipients if recipient.level != PageLevel.ADMINISTRATORS]

    @property
    def has_reached_on_call(self) -> bool:
        return any(recipient.is_delivered for recipient in self.on_call_recipients)


def get_pages(incident: Incident, visibility: Visibility) -> QuerySet[Page]:
    """Return the incident's visible pages, with their notifications."""
    notifications = Notification.objects.select_related("person", "connection")
    pages = filter_by_visibility(Page.objects.filter(incident=incident), visibility)
    pages = pages.select_related("acknowledged_by", "sender", "target_person", "target_role")
    return pages.prefetch_related(Prefetch("notifications", notifications))


def list_recipients(page: Page) -> list[Recipient]:
    """Return who was paged, in order, each once. A recipient counts as reached if any notification was delivered."""
    recipients: dict[object, Recipient] = {}
    for notification in sorted(page.notifications.all(), key=lambda notification: notification.created_at):
        addressee = notification.person or notification.required_connection
        is_delivered = notification.state == "delivered"
        if not notification.page_level:  # a message to a shared chat channel, which pages no one
            continue
        if is_delivered or addressee not in recipients:  # an undelivered notification never replaces an earlier one
            recipients[addressee] = Recipient(addressee.name, PageLevel(notification.page_level), is_delivered)
    return list(recipients.values())


def get_outcome(page: Page) -> PageOutcome:
    """An open page is undelivered while its latest attempt on every channel has failed."""
    if page.acknowledged_at:
        return PageOutcome.ACKNOWLEDGED
    if page.resolved_at:
        return PageOutcome.CLOSED
    is_viable = any(
        notification.state == "delivered" or (notification.state != "given_up" and not notification.last_error)
        for notification in page.notifications.all()
        if notification.page_level
    )
    return PageOutcome.WAITING if is_viable else PageOutcome.UNDELIVERED


def list_recent(incident: Incident) -> list[PagingStatus]:
    """Return the latest manual or acknowledged pages, and any older manual page that is still unanswered."""
    pages = get_pages(incident, incident.viewer_visibility).exclude(sender=None, acknowledged_at=None)
    pages = pages.order_by("-triggered_at")
    is_listed = Q(pk__in=pages.values("pk")[:MAX_LISTED_PAGES]) | Q(acknowledged_at=None, resolved_at=None)
    return [PagingStatus(page, 0, list_recipients(page)) for page in pages.filter(is_listed)]


def list_unacknowledged(incident: Incident, viewer: Person) -> list[PagingStatus]:
    """Return the manual pages that the viewer can answer or that failed, then each environment's automatic pages."""
    if incident.resolved_at:
        return []
    triggered = get_pages(incident, incident.viewer_visibility).filter(acknowledged_at=None, resolved_at=None)
    manual_statuses = []
    pages_by_environment: dict[object, list[Page]] = {}
    for page in triggered.order_by("severity", "triggered_at"):
        if page.sender_id is None:
            pages_by_environment.setdefault(page.environment_id, []).append(page)
            continue
        is_recipient = any(notification.person_id == viewer.pk for notification in page.notifications.all())
        is_for_viewer = is_recipient or (not page.is_direct and page.sender_id != viewer.pk)
        if is_for_viewer or get_outcome(page) == PageOutcome.UNDELIVERED:
            manual_statuses.append(PagingStatus(page, 0, list_recipients(page), is_for_viewer=is_for_viewer))
    return manual_statuses + [
        PagingStatus(worst, len(others), list_recipients(worst)) for worst, *others in pages_by_environment.values()
    ]


def describe_sending(page: Page) -> str:
    names = join_names([recipient.name for recipient in list_recipients(page)], "and")
    return f"Paging {names}."


def describe_outcome(page: Page) -> str:
    """Explain why the page needs no further acknowledgement, or return "" if it is still triggered."""
    if page.resolved_at:
        explanation = f" because {page.get_stop_reason_display()}" if page.stop_reason else ""
        return f"This page is closed{explanation}. There is nothing to acknowledge."
    if page.acknowledged_by and page.is_direct:
        return f"Acknowledged by {page.acknowledged_by.name}."
    if page.acknowledged_by:
        return f"Acknowledged by {page.acknowledged_by.name}. The page will not escalate."
    return "Acknowledged at the external pager." if page.acknowledged_at else ""
