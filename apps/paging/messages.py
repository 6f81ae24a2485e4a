"""The text of a page."""

from __future__ import annotations

import logging
from datetime import datetime

from django.conf import settings
from django.db import transaction

from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.notifications.outbox import fit_subject
from apps.notifications.time_format import format_local_time
from apps.paging.models import Page
from apps.releases.tracking import get_live_status
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.models import EnvironmentResponse

logger = logging.getLogger(__name__)


def get_present_title(page: Page) -> str:
    """Return the page's title or, if that is about a replaced release or an earlier problem, what is wrong now."""
    changed_at = _find_later_change(page)
    if changed_at is None and page.failure_id is None:
        return page.title
    # An outage's page lasts as long as its failure, in which one problem can follow another.
    since = changed_at or page.triggered_at
    decisions = EnvironmentResponse.objects.filter(environment=page.environment_id, decided_at__gte=since)
    title = decisions.values_list("title", flat=True).first()
    if title is None and changed_at is None:
        return page.title
    return title or (
        f"{page.incident.reference} is still open" if page.incident else f"{page.environment} was unhealthy"
    )


def _find_later_change(page: Page) -> datetime | None:
    """Return when a release went live or a new failure was detected since a monitor's page was triggered."""
    if page.alert_id or page.sender_id:  # the portal did not write its title
        return None
    times = [page.environment.live_since]
    if page.incident and not (failure := get_present_failure(page.incident, page.environment_id)).is_first:
        times.append(failure.detected_at)
    return max((time for time in times if time and time > page.triggered_at), default=None)


def format_subject(page: Page) -> str:
    """Return the severity, the service and what is wrong. The measurements are in the body."""
    # Older pages store no headline.
    headline = page.headline or (page.incident.title if page.incident and not page.alert_id else page.title)
    if (title := get_present_title(page)) != page.title:
        headline = title
    return fit_subject("{} {}: {}", page.severity, page.environment.service.name, headline)


def get_next_step(page: Page) -> str:
    """Return what to do about the page's environment now, or "" if the portal has no advice."""
    # The incident is left out, because a pager or a chat may belong to only one of its environments.
    diagnosis = diagnose(page.environment)
    try:
        with transaction.atomic():
            next_step, decision = diagnosis.next_step, diagnosis.decision
    except Exception:  # a fault in the advice must not keep anyone from being paged
        logger.exception("Could not diagnose environment %s.", page.environment_id)
        return ""
    if not page.alert_id and not page.sender_id:
        return next_step
    # An alert or a user may page for another problem, so say which one the advice is about.
    return f"{decision.title}. {next_step}" if decision else ""


def format_body(page: Page, next_step: str) -> str:
    """Return the page's text without a link."""
    incident = page.incident
    title = get_present_title(page)
    is_outdated = title != page.title
    heading = f"{page.severity} {page.environment.service.name}: {title}"
    if incident is None:
        return "\n".join(filter(None, [heading, "" if is_outdated else page.message, next_step]))
    location = f"{incident.reference} in {page.environment}"
    if incident.title not in (page.title, page.headline, title):
        location += f": {incident.title}"
    lines = [heading, describe_alert(page), location]
    if is_outdated and page.environment.live and not get_live_status(page.environment).is_in_doubt:
        lines.append(f"{page.environment.live.version} is live now.")
    if page.sender:
        lines.insert(1, f"Paged by {page.sender.name}" + (f": {page.message}" if page.message else "."))
        if Incident.objects.filter(pk=incident.pk, drill__isnull=False).exists():  # its title may have been edited
            lines.insert(1, "This is a drill.")
    return "\n".join(line for line in [*lines, next_step] if line)


def format_body_with_link(page: Page, next_step: str) -> str:
    return f"{format_body(page, next_step)}\n{settings.BASE_URL}{page.subject_url}"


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
