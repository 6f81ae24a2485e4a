"""Lets the notice of a failure serve as its first page, so that no one gets both."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.detection.events import FAILURE_REPORTED
from apps.detection.response import FailureReport, Need
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import fit_subject, match_keys, sanitise_body
from apps.notifications.personal_messages import amend_unsent, lock_reusable
from apps.paging import messages
from apps.paging.models import Page, PageLevel
from apps.paging.state_text import describe_state
from apps.timeline.audit_log import get_events_about
from apps.timeline.models import Event

MAX_NOTICE_AGE = timedelta(minutes=5)


def find_recent_report(environment: Environment) -> Event | None:
    """Return the last report of the environment's open failure, if it is recent."""
    failure = environment.failures.filter(ended_at=None, reported_at__gt=database_now() - MAX_NOTICE_AGE).first()
    if failure is None:
        return None
    return get_events_about(environment).filter(kind=FAILURE_REPORTED.name).newest_first().first()


def adopt_notices(page: Page, level: PageLevel, people: Sequence[Person], explanation: str) -> set[tuple[UUID, str]]:
    """Count the recent messages about a failure as a new page's, and return the person and channel of each."""
    if not _is_new_monitor_page(page):
        return set()
    proposals = page.environment.rollbacks.filter(automatic_proposal__isnull=False)
    proposals = proposals.filter(incident=page.incident) if page.incident else proposals.filter(finished_at=None)
    is_about_failure = Q(approval_request__in=proposals.values("approval_request"))
    if page.failure:  # its report's messages were just queued, however late the handler is
        is_about_failure |= match_keys(page.failure.report_keys[-1:])
    elif event := find_recent_report(page.environment):
        report = FailureReport.parse(event.details)
        if report.need != Need.CHECK:  # it said that the failure was unconfirmed, so the page is news
            is_about_failure |= match_keys([report.deduplication_key])
        if page.incident:
            is_about_failure |= Q(page__failure=UUID(report.failure_id))
    # An incident's page replaces that of the outage, and so takes over its messages too.
    recent = Notification.objects.filter(
        person__in=people, page__incident=None, created_at__gt=database_now() - MAX_NOTICE_AGE
    )
    # An email that stood in for a push notification must not keep the page from escalating.
    recent = recent.exclude(
        delivery_channel=PersonalChannel.MAIL, person__disabled_channels__contains=[PersonalChannel.MAIL]
    )
    notices = lock_reusable(recent.filter(is_about_failure))
    for notice in notices:
        subject, text = notice.subject, notice.text
        notice.page, notice.page_level = page, level
        if page.incident:
            subject = fit_subject(f"{page.severity} {{}}", subject)
            text += f"\n\n{page.severity} {page.incident.reference}: {explanation}"
            notice.incident = page.incident
            if notice.approval_request_id is None:  # the page can be acknowledged there
                notice.link_url = page.subject_url
        notice.save(update_fields=["page", "page_level", "incident", "link_url"])
        amend_unsent(notice, subject=subject, text=text, urgent=True)
    return {(notice.person_id, notice.delivery_channel) for notice in notices if notice.person_id}


def reduce_to_page(notice: Notification) -> None:
    """Replace an adopted message's text with the page's own, because the request in it can no longer be granted."""
    assert notice.page is not None
    notice.subject = messages.format_subject(notice.page)
    state_text = describe_state(notice.page.environment_id, notice.created_at)
    notice.state_text = ""  # the request's scope may not be the page's, and every attempt comes through here
    notice.text = sanitise_body(messages.format_body_with_link(notice.page, state_text))
    notice.save(update_fields=["subject", "text", "state_text"])


def _is_new_monitor_page(page: Page) -> bool:
    """An alert or a user may page for another cause, and an escalation must reach people anew."""
    if page.alert_id or page.sender_id:
        return False
    return not Notification.objects.filter(page=page.pk).exclude(page_level="").exists()
