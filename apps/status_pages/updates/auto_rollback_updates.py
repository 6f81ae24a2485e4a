"""Posts a stakeholder update when a rollback starts automatically, since no person was there to post one."""

from __future__ import annotations

from datetime import timedelta

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.task_isolation import process_each
from apps.detection.models import Proposal
from apps.incidents.states import IncidentState
from apps.playbooks.library import get_definition
from apps.status_pages.status_labels import PHASES
from apps.status_pages.updates import approval
from apps.status_pages.updates.posting import lock_incident, publish_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Visibility

SWEEP_WINDOW = timedelta(hours=1)
ROLLING_BACK = IncidentState.ROLLING_BACK


def get_recent_automatic_proposals() -> QuerySet[Proposal]:
    """Return the pre-approved proposals of the last hour whose incident is being rolled back."""
    proposals = Proposal.objects.filter(pre_approval__isnull=False, proposed_at__gt=Now() - SWEEP_WINDOW)
    return proposals.filter(rollback__incident__state=ROLLING_BACK)


def announce_automatic_rollbacks() -> int:
    """Announce each rollback that started automatically in the last hour, once. Return how many were new."""
    proposals = get_recent_automatic_proposals().select_related("rollback__requester", "rollback__revision")
    return sum(process_each(proposals, _announce))


@transaction.atomic
def _announce(proposal: Proposal) -> int:
    """Tell stakeholders that an automatic rollback has started. Return the number of updates created (0 or 1).

    The update is posted as the system. If it needs approval, that is requested on behalf of the run's requester.
    """
    run = proposal.rollback
    assert run.incident_id is not None
    lock_rules_shared(run.organisation_id)
    incident = lock_incident(run.incident_id, run.organisation_id)
    content = {"audience": str(Visibility.STAKEHOLDER), "phase": str(ROLLING_BACK), "text": PHASES[ROLLING_BACK]}
    later_updates = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gte=proposal.proposed_at)
    later_submissions = approval.get_all_proposed(incident).filter(created_at__gte=proposal.proposed_at)
    if incident.state != ROLLING_BACK:  # too late to announce the start
        return 0
    if later_updates.exists() or later_submissions.exists():  # already announced, or submitted for approval
        return 0
    cadence_minutes = get_definition(run.revision).update_cadence_minutes
    if policy_decision := approval.get_required_approval(incident, Visibility.STAKEHOLDER):
        approval.request_approval(
            incident, content, by=run.requester, next_update_minutes=cadence_minutes, policy_decision=policy_decision
        )
    else:
        publish_update(incident, content, by=SYSTEM, next_update_minutes=cadence_minutes)
    return 1
