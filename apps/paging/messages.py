"""The text of a page."""

from __future__ import annotations

from django.conf import settings

from apps.incidents.models import Incident
from apps.notifications.outbox import fit_subject
from apps.notifications.time_format import format_local_time
from apps.paging.models import Page


def format_subject(page: Page) -> str:
    """Return the severity, the service and what is wrong. The measurements are in the body."""
    # Older pages store no headline.
    headline = page.headline or (page.incident.title if page.incident and not page.alert_id else page.title)
    return fit_subject("{} {}: {}", page.severity, page.environment.service.name, headline)


def format_body(page: Page, state_text: str) -> str:
    """Return the page's text without a link."""
    incident = page.incident
    heading = f"{page.severity} {page.environment.service.name}: {page.title}"
    if incident is None:
        return f"{heading}\n{state_text}".strip()
    location = f"{incident.reference} in {page.environment}"
    if incident.title not in (page.title, page.headline):
        location += f": {incident.title}"
    lines = [heading, location]
    if page.alert:  # whether it is firing is left to `state_text`, which stays current
        lines.insert(1, describe_alert(page) if page.alert.ended_at else f"Source: {page.alert.connection.name}")
    if page.sender:
        lines.insert(1, f"Paged by {page.sender.name}" + (f": {page.message}" if page.message else "."))
        if Incident.objects.filter(pk=incident.pk, drill__isnull=False).exists():  # its title may have been edited
            lines.insert(1, "This is a drill.")
    return "\n".join(line for line in [*lines, state_text] if line)


def format_body_with_link(page: Page, state_text: str) -> str:
    return f"{format_body(page, state_text)}\n{settings.BASE_URL}{page.subject_url}"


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
