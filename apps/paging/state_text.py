"""Words an environment's `StateReport` for a message, and brings it up to date just before the message is sent."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial
from uuid import UUID

from django.db import transaction

from apps.deployments.models import Environment
from apps.health.conditions import describe_condition, list_conditions
from apps.notifications.models import Notification
from apps.notifications.outbox import sanitise_body
from apps.notifications.time_format import format_local_time
from apps.rollbacks.diagnosis import Advice, diagnose, find_decision, format_note

logger = logging.getLogger(__name__)

MAX_ENDED_CONDITIONS = 3
ENDED_CONDITION_LOOKBACK = timedelta(hours=1)


def describe_state(environment_id: UUID, queued_at: datetime) -> str:
    """Return one statement on each line. If nothing is observed now, list the conditions that have just ended.

    It is not about one incident, because a pager or a chat may belong to only one of an incident's environments.
    """
    try:
        with transaction.atomic():
            return sanitise_body("\n".join(_iter_lines(environment_id, queued_at - ENDED_CONDITION_LOOKBACK)))
    except Exception:  # a fault in the wording must not keep anyone from being paged
        logger.exception("Could not describe environment %s.", environment_id)
        return ""


def refresh_state_text(notification: Notification) -> None:
    """Replace the part of a queued message that describes its environment."""
    if not notification.state_text or not notification.scope_ids:
        return
    state_text = describe_state(notification.scope_ids[0], notification.created_at)
    if state_text and state_text != notification.state_text:
        notification.text = notification.text.replace(notification.state_text, state_text, 1)
        notification.state_text = state_text
        notification.save(update_fields=["text", "state_text"])


def _iter_lines(environment_id: UUID, since: datetime) -> Iterator[str]:
    environments = Environment.objects.select_related("organisation", "service", "live", "response")
    environment = environments.get(pk=environment_id)
    diagnosis = diagnose(environment)
    report, decision = diagnosis.report, find_decision(environment)
    ended = [] if report.observed else list_conditions([environment.pk], since)[environment.pk]
    if not (report.observed or ended or report.next_step or decision):
        return
    format_time = partial(format_local_time, environment.organisation)
    for condition in ended[-MAX_ENDED_CONDITIONS:]:
        period = f"{format_time(condition.since)} to {format_time(condition.until or condition.last_seen_at)}"
        yield f"{period}: {describe_condition(condition, is_current=False)}"
    observations = [*report.observed, *report.changed]
    stated = [row.text for row in observations] + [action.text for action in report.done]
    if report.next_step and report.next_step.evidence.text not in stated:
        observations.append(report.next_step.evidence)
    for observation in observations:
        yield f"{'Since ' if observation.is_ongoing else ''}{format_time(observation.at)}: {observation.text}"
    for action in report.done:
        yield f"{format_time(action.at)}: {action.text} {action.figures}".rstrip()
    note = format_note(decision.reason, decision.wait_reason) if decision else ""
    if note:
        yield note
    if step := report.next_step:
        if step.note not in note:
            yield step.note
        if step.advice is Advice.ROLL_BACK and (rollback := diagnosis.choice.recommended) and rollback.risk:
            yield rollback.risk.message
        yield f"Next step: {step.title}."
