"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from celery import shared_task

from apps.communications import removed_references
from apps.communications.chat import incident_channels, live_messages, submissions
from apps.communications.notifications import (
    blocked_deployments,
    delivery,
    direct_messages,
    external_pagers,
    follow_up_alerts,
    group_notifications,
    incident_notices,
    run_notifications,
    runner_outages,
    scope_announcements,
    stopped_runs,
)
from apps.communications.paging import alert_paging, lifecycle, moves, pager_polling
from apps.communications.status_page import check_summaries
from apps.communications.subscribers import maintenance_notifications, subscriptions


@shared_task
def deliver_due() -> None:
    """Only an earlier version's Celery beat still schedules this; workers do the work anyway."""
    delivery.deliver_due()
