"""Keeps the end of a push service's quota for urgent messages, and emails what the service does not get."""

from __future__ import annotations

from datetime import timedelta

from apps.core.clock import database_now
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.people.messages import enqueue_for_person
from apps.notifications.push_apps.base import Quota, format_reset_time
from apps.notifications.scoped_channels import find_connection
from apps.people.users import is_email_configured

REPEATING_KINDS = (NotificationKind.RUNNER_OUTAGE,)  # a flapping runner is reported every few minutes
MIN_REPEAT_INTERVAL = timedelta(hours=1)


def explain_withholding(notification: Notification, quota: Quota) -> str:
    """Return why a routine message may not use the quota, or "" if it may."""
    if quota.remaining <= quota.reserve:
        return (
            f"Not sent: the service's last {quota.reserve} messages are kept for pages and urgent messages "
            f"until {format_reset_time(quota.resets_at)}."
        )
    if notification.kind not in REPEATING_KINDS:
        return ""
    recent = Notification.objects.filter(
        kind=notification.kind,
        person=notification.person_id,
        device=notification.device_id,
        delivered_at__gt=database_now() - MIN_REPEAT_INTERVAL,
    )
    if recent.exists():
        return "Not sent, to save the service's quota: this device got such a message in the last hour."
    return ""


def fall_back_to_email(notification: Notification) -> None:
    """Queue a push notification's text as an email, if its recipient has turned email off and so has no copy."""
    person = notification.person
    assert person is not None
    if not person.email or PersonalChannel.MAIL not in person.disabled_channels:
        return
    subject = notification.page or notification.incident or notification.approval_request
    connection = find_connection("mail", subject, notification.organisation_id)
    if connection is None and not is_email_configured():
        return
    # The copy has no `page_level`, so that a page does not wait for an inbox that the user may not watch.
    enqueue_for_person(
        person,
        notification.text,
        deduplication_key=notification.deduplication_key,
        kind=NotificationKind(notification.kind),
        scopes=(),
        scope_ids=notification.scope_ids,
        subject=notification.subject,
        link_url=notification.link_url,
        channel=PersonalChannel.MAIL,
        urgent=notification.urgent,
        connection=connection,
        incident=notification.incident,
        approval_request=notification.approval_request,
        page=notification.page,
    )
