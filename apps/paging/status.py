"""Summarises an incident's pages for display: who was paged, and whether they were reached."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import Prefetch, QuerySet

from apps.accounts.permissions import Visibility, filter_by_visibility
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging.escalation import MAX_REPEATS
from apps.paging.models import Page, PageLevel


@dataclass(frozen=True)
class Recipient:
    """A user or an external pager. `is_delivered` means that at least one channel accepted the page."""

    name: str
    level: PageLevel
    is_delivered: bool


@dataclass(frozen=True)
class PagingStatus:
    """The unacknowledged pages of one environment, represented by the most severe."""

    page: Page
    other_page_count: int
    recipients: list[Recipient]
    max_repeats: int = MAX_REPEATS

    @property
    def is_exhausted(self) -> bool:
        """Whether no one on call is left to escalate to."""
        return self.page.level == PageLevel.ADMINISTRATORS

    @property
    def has_reached_on_call(self) -> bool:
        on_call = [recipient for recipient in self.recipients if recipient.level != PageLevel.ADMINISTRATORS]
        return any(recipient.is_delivered for recipient in on_call)


def get_pages(incident: Incident, visibility: Visibility) -> QuerySet[Page]:
    """Return the incident's visible pages, with their notifications."""
    notifications = Notification.objects.select_related("person", "connection")
    pages = filter_by_visibility(Page.objects.filter(incident=incident), visibility)
    return pages.select_related("acknowledged_by").prefetch_related(Prefetch("notifications", notifications))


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


def list_unacknowledged(incident: Incident) -> list[PagingStatus]:
    """Return a status for each environment that has triggered pages, as the incident's viewer may see them."""
    if incident.resolved_at:
        return []
    triggered = get_pages(incident, incident.viewer_visibility).filter(acknowledged_at=None, resolved_at=None)
    pages_by_environment: dict[object, list[Page]] = {}
    for page in triggered.order_by("severity", "triggered_at"):
        pages_by_environment.setdefault(page.environment_id, []).append(page)
    return [
        PagingStatus(worst, len(others), list_recipients(worst)) for worst, *others in pages_by_environment.values()
    ]


def describe_outcome(page: Page) -> str:
    """Explain why the page needs no further acknowledgement, or return "" if it is still triggered."""
    if page.resolved_at:
        explanation = f" because {page.get_stop_reason_display()}" if page.stop_reason else ""
        return f"This page is closed{explanation}. There is nothing to acknowledge."
    if page.acknowledged_by:
        return f"Acknowledged by {page.acknowledged_by.name}. The page will not escalate."
    return "Acknowledged at the external pager." if page.acknowledged_at else ""
