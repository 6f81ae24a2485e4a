"""Finds the incidents that concern lost or corrupted data, which no health check can see."""

from __future__ import annotations

from collections.abc import Collection
from uuid import UUID

from apps.playbooks.definition import EffectKind, Symptom
from apps.rollbacks import events
from apps.rollbacks.advice.advisor import parse_answers
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.timeline.models import Event


def find_data_incidents(incident_ids: Collection[UUID]) -> set[UUID]:
    """Return the incidents that were last triaged as data loss, or have an approved run that overwrites data.

    A schema repair does not count.
    """
    decisions = Event.objects.filter(incident__in=incident_ids, kind=events.RECOVERY_OPTION_CHOSEN.name)
    latest_details = dict(decisions.order_by("seq").values_list("incident", "details"))
    triaged_ids = {
        pk for pk, details in latest_details.items() if pk and parse_answers(details["answers"]).wrong is Symptom.DATA
    }
    runs = Rollback.objects.filter(incident__in=incident_ids, approved_at__isnull=False)
    runs = runs.select_related("plan", "organisation")
    return triaged_ids | {run.incident_id for run in runs if get_planned_effects(run).find(EffectKind.DATA)}
