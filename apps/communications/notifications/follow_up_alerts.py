"""Tell the chat that a service is not well any more after a rollback, or that nobody knows."""

from __future__ import annotations

from django.conf import settings
from django.db.models.functions import Now
from django.urls import reverse

from apps.communications.notifications.dispatcher import MISSED, chat_of, put
from apps.rollbacks.models import Stage
from apps.rollbacks.states import StageState

WORDS = {
    StageState.FAILED: "fails its follow-up checks",
    StageState.UNKNOWN: "may have problems: its follow-up checks could not tell",
}


def warn() -> int:
    """Tell of every stage that has ended badly within the last hour, each once. Returns how many were new."""
    ended = Stage.objects.filter(state__in=sorted(WORDS), finished_at__gt=Now() - MISSED)
    return sum(_warn(stage) for stage in ended.select_related("rollback__incident", "rollback__service"))


def _warn(stage: Stage) -> int:
    run = stage.rollback
    chat = chat_of(run.incident, run.organisation_id)
    if chat is None:
        return 0
    link = settings.BASE_URL + reverse("rollbacks:detail", args=[run.pk])
    lines = [f"{run.service.slug} {WORDS[StageState(stage.state)]} after {run.reference}.", stage.message, link]
    return put(chat, "\n".join(filter(None, lines)), reason=f"not-well:{stage.pk}", incident=run.incident)
