"""Looks again at what a finished run has changed, and records where it is different now."""

from __future__ import annotations

import logging
from datetime import timedelta

from django.core.exceptions import ObjectDoesNotExist
from django.db import transaction
from django.db.models.functions import Now

from apps.accounts import attempt_counter
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.rollbacks import events
from apps.rollbacks.engine import run_end
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.planning.approved_plan import PlannedStep, sending, steps_of
from apps.rollbacks.states import EFFECTIVE, FINAL
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.models import Event
from rollback_portal.sdk.contract import IdempotencyClass, Observation, ProviderError, Seen

logger = logging.getLogger(__name__)

WATCHED_FOR = timedelta(minutes=10)
LOOKED_AT_EVERY = timedelta(seconds=25)  # a little shorter than between two rounds of one worker
RELATED = ("plan", "incident", "environment", "target", "service", "organisation")


def watch_finished() -> int:
    """Look at every run that ended in the last ten minutes, unless another worker has just looked.

    Returns how many changes were told.
    """
    ended = Rollback.objects.filter(state__in=sorted(FINAL), finished_at__gt=Now() - WATCHED_FOR)
    rows = ended.filter(first_call_at__isnull=False).last_there().select_related(*RELATED)
    return sum(_watch(one) for one in rows if attempt_counter.is_first(f"finished-run:{one.pk}", LOOKED_AT_EVERY))


def _watch(rollback: Rollback) -> int:
    changed = Attempt.objects.filter(
        rollback=rollback, kind="apply", state__in=sorted(EFFECTIVE), step__compensated=False
    )
    planned, told = steps_of(rollback), 0
    for position, part in changed.values_list("position", "part"):
        step = planned[position]
        # Only a state that lasts can be compared later: a message is an event that is over, and what was turned on for
        # the time of the run is off again.
        if step.action.idempotency_class is not IdempotencyClass.ABSOLUTE or "turns_on" in step.said:
            continue
        seen = _look(rollback, step, part)
        if seen and seen.seen is Seen.OTHER and not seen.under_way:
            told += _tell(rollback, position, part, seen.summary)
    return told


def _look(rollback: Rollback, step: PlannedStep, part: str) -> Observation | None:
    tries = Attempt.objects.filter(rollback=rollback, position=step.position, kind="apply", part=part)
    who = sending(rollback, step, part, "apply", "observation", tries=tries.order_by("number"))
    try:
        return step.provider.observe(step.access_to_read(rollback), step.call(part), who)
    except (ProviderError, SealBroken, KeysMissing, ObjectDoesNotExist) as unreadable:
        logger.info("%s cannot be looked at after its end: %s", rollback.reference, unreadable)
        return None


@transaction.atomic
def _tell(rollback: Rollback, position: int, part: str, summary: str) -> int:
    """Record it once for each part; the row's lock keeps two workers from telling it twice."""
    lock(rollback)
    known = Event.objects.filter(
        organisation_id=rollback.organisation_id, kind=events.DRIFTED.name, subject_id=str(rollback.pk),
        details__position=position, details__part=part,
    )  # fmt: skip
    if known.exists():
        return 0
    record(
        events.DRIFTED, rollback, by=SYSTEM, incident=rollback.incident_id, title=run_end.title(rollback),
        position=position, part=part, message=summary,
    )  # fmt: skip
    return 1
