"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from celery import shared_task

from apps.communications import delivery, direct_messages, runner_outages, token_expiry
from apps.communications.approvals import break_glass
from apps.communications.incidents import incident_notices
from apps.communications.runs import stopped_runs


@shared_task
def deliver_due() -> None:
    """Only an earlier version's Celery beat still schedules this; workers do the work anyway."""
    delivery.deliver_due()
