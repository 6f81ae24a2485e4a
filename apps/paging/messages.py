"""The text of a page."""

from __future__ import annotations

from django.conf import settings
from django.utils.text import Truncator

from apps.notifications.time_format import format_local_time
from apps.paging.models import Page

MAX_HEADLINE_LENGTH = 100


def format_subject(page: Page) -> str:
    """Return the severity, the service and what is wrong, without the measurements that follow in a detection."""
    headline = page.title if page.alert_id else page.title.partition(". ")[0]
    return _format_heading(page, Truncator(headline).chars(MAX_HEADLINE_LENGTH))


def _format_heading(page: Page, text: str) -> str:
    return f"{page.severity} {page.environment.service.name}: {text}"


def format_body(page: Page) -> str:
    """Return the page's text without a link."""
    incident = page.incident
    location = f"{incident.reference} in {page.environment}"
    if incident.title != page.title:
        location += f": {incident.title}"
    lines = [_format_heading(page, page.title), describe_alert(page), location]
    return "\n".join(line for line in lines if line)


def format_body_with_link(page: Page) -> str:
    return f"{format_body(page)}\n{settings.BASE_URL}{page.incident.get_absolute_url()}"


def describe_alert(page: Page) -> str:
    """Describe the current state of the alert that caused the page, or return "" if no alert did."""
    alert = page.alert
    if alert is None:
        return ""
    name = f"The alert from {alert.connection.name}"
    if alert.title != page.title:  # it has changed, or the page is for several alerts
        name = f"The alert “{alert.title}” from {alert.connection.name}"
    if alert.ended_at:
        return f"{name} resolved at {format_local_time(page.organisation, alert.ended_at)}."
    return f"{name} is firing."
