"""Stakeholders hear that a rollback has begun by itself: nobody was there who could have told them."""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models.functions import Now

from apps.communications.status_words import PHASES
from apps.communications.updates import approval
from apps.communications.updates.posting import hold, tell
from apps.detection.models import Proposal
from apps.incidents.states import IncidentState
from apps.playbooks.library import definition_of
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Visibility

MISSED = timedelta(hours=1)
GOING_BACK = IncidentState.ROLLING_BACK


def tell_of_automatic_rollbacks() -> int:
    """Tell of every rollback of the last hour that began by itself, once; returns how many were news."""
    begun = Proposal.objects.filter(agreement__isnull=False, proposed_at__gt=Now() - MISSED)
    begun = begun.filter(rollback__incident__state=GOING_BACK)
    return sum(_tell(proposal) for proposal in begun.select_related("rollback__requester", "rollback__revision"))


@transaction.atomic
def _tell(proposal: Proposal) -> int:
    """Say it in the portal's name, or ask whoever must agree, in the name of whoever let it begin by itself."""
    run = proposal.rollback
    assert run.incident_id is not None
    incident = hold(run.incident_id, run.organisation_id)
    given = {"audience": str(Visibility.STAKEHOLDER), "phase": str(GOING_BACK), "text": PHASES[GOING_BACK]}
    since = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gte=proposal.proposed_at)
    asked = approval.asked_about(incident).filter(created_at__gte=proposal.proposed_at)
    if incident.state != GOING_BACK or since.exists() or asked.exists():
        return 0
    minutes = definition_of(run.revision).update_cadence_minutes
    if ruling := approval.ruling_about(incident, Visibility.STAKEHOLDER):
        approval.ask(incident, given, by=run.requester, next_update_minutes=minutes, ruling=ruling)
    else:
        tell(incident, given, by=SYSTEM, next_update_minutes=minutes)
    return 1
