"""Tells the author of an update or of maintenance where it is shown and who is notified."""

from __future__ import annotations

from apps.incidents.impact import get_environment_ids
from apps.status_pages.models import Component, Maintenance, StatusPage, Subscription, Update
from apps.status_pages.subscribers.mailing import get_subscriber_emails
from apps.status_pages.subscribers.maintenance_notifications import list_revision_recipients
from apps.timeline.models import Visibility
from rollback_portal.text import format_count

PAGE_NOT_PUBLIC = "The status page is not public, so customers cannot see it there."


def describe_update_delivery(update: Update) -> str:
    """Say how many subscribers get a posted update, and why a public one is not on the status page."""
    if update.audience == Visibility.INTERNAL:
        return ""
    page = StatusPage.objects.filter(organisation=update.organisation_id).first()
    emails = _describe_emails(page, len(get_subscriber_emails(update)))
    if update.audience != Visibility.PUBLIC:
        return emails
    if page is None or not page.open:
        return f"{PAGE_NOT_PUBLIC} {emails}"
    if not Component.objects.filter(environment__in=get_environment_ids(update.incident)).exists():
        return f"It is not on the public status page, which lists no affected environment. {emails}"
    return emails


def describe_maintenance_delivery(maintenance: Maintenance) -> str:
    """Say whether customers can see the latest revision, and how many subscribers and notification rules get it."""
    page = StatusPage.objects.filter(organisation=maintenance.organisation_id).first()
    is_public = page is not None and page.open
    recipients = list_revision_recipients(maintenance, is_page_public=is_public)
    subscriber_count = sum(isinstance(recipient, Subscription) for recipient in recipients)
    sentences = ["The public status page shows it." if is_public else PAGE_NOT_PUBLIC]
    sentences.append(_describe_emails(page, subscriber_count))
    if rule_count := len(recipients) - subscriber_count:
        sentences.append(f"It will be sent through {format_count(rule_count, 'notification rule')}.")
    return " ".join(sentences)


def _describe_emails(page: StatusPage | None, subscriber_count: int) -> str:
    if page is None or page.email_connection_id is None:
        return "No subscribers will be emailed, because the status page has no email connection."
    return f"{format_count(subscriber_count, 'subscriber') if subscriber_count else 'No subscribers'} will be emailed."
