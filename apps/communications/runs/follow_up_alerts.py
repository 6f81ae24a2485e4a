"""Warns in chat when the follow-up checks after a rollback fail or are inconclusive."""

from __future__ import annotations

from datetime import timedelta

from django.conf import settings
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.scopes import get_scope
from apps.chat.threads import enqueue_in_thread
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.notifications.scoped_channels import CHAT_ROLE, find_connection
from apps.rollbacks.models import FollowUpStage
from apps.rollbacks.states import StageState

WARNING_BY_STATE = {
    StageState.FAILED: "failed its follow-up checks",
    StageState.UNKNOWN: "had inconclusive follow-up checks",
}


def get_failed_stages() -> QuerySet[FollowUpStage]:
    """Return the stages that ended as failed or unknown in the last hour."""
    return FollowUpStage.objects.filter(
        state__in=sorted(WARNING_BY_STATE),
        finished_at__gt=Now() - timedelta(hours=1),
        rollback__environment__archived_at=None,
    )


@periodic_task("warn of failed follow-up checks", interval_seconds=5, due=[get_failed_stages])
def queue_warnings() -> int:
    """Queue one warning for each recently failed stage. Return how many."""
    failed_stages = get_failed_stages().select_related("rollback__incident", "rollback__service", "rollback__group")
    return sum(process_each(failed_stages, _queue_warning))


def _queue_warning(stage: FollowUpStage) -> int:
    """Warn the incident's chat that follow-up checks after a rollback did not pass. Return the number queued."""
    run = stage.rollback
    chat = find_connection(CHAT_ROLE, run.incident, run.organisation_id)
    if chat is None:
        return 0
    link = settings.BASE_URL + reverse("rollbacks:detail", args=[run.pk])
    headline = f"{run.service.slug} {WARNING_BY_STATE[StageState(stage.state)]} after {run.reference}."
    lines = [headline, stage.message, link]
    reason = f"not-well:{stage.pk}"  # the deduplication key
    if run.group:  # a coordinated rollback gets one warning of each kind, however many of its runs have the problem
        reason = f"not-well:{run.group_id}:{stage.state}"
        group_url = settings.BASE_URL + run.group.get_absolute_url()
        lines.append(f"Check the other environments of {run.group.reference} too: {group_url}")
    return enqueue_in_thread(
        chat, "\n".join(filter(None, lines)), reason=reason, scopes=[get_scope(run)], incident=run.incident
    )
