"""Posts a stakeholder update when a rollback starts automatically, since no person was there to post one."""

from __future__ import annotations

from apps.approvals.outdated_requests import lock_rules_shared
from apps.detection.models import Proposal
from apps.incidents.events import RECOVERY_STARTED
from apps.incidents.states import IncidentState
from apps.playbooks.library import get_definition
from apps.rollbacks.events import RUN_STARTED
from apps.status_pages.updates import approval
from apps.status_pages.updates.deadline import DEFAULT_CADENCE_MINUTES
from apps.status_pages.updates.posting import lock_incident, publish_update
from apps.status_pages.updates.run_status import describe_phase
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility

ROLLING_BACK = IncidentState.ROLLING_BACK


@event_handler("announce automatic rollbacks", RUN_STARTED, RECOVERY_STARTED)
def announce_automatic_rollback(event: Event) -> None:
    """Tell stakeholders that an automatic rollback has started.

    The update is posted as the system. If it needs approval, that is requested on behalf of the run's requester.
    """
    automatic = Proposal.objects.filter(rollback__incident=event.incident_id, pre_approval__isnull=False)
    proposal = automatic.filter(rollback__finished_at=None).order_by("proposed_at").last()
    if proposal is None:
        return
    run = proposal.rollback
    assert run.incident_id is not None
    lock_rules_shared(run.organisation_id)
    incident = lock_incident(run.incident_id, run.organisation_id)
    later_updates = incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gte=proposal.proposed_at)
    later_submissions = approval.get_all_proposed(incident).filter(created_at__gte=proposal.proposed_at)
    if incident.state != ROLLING_BACK:  # too late to announce the start
        return
    if later_updates.exists() or later_submissions.exists():  # already announced, or submitted for approval
        return
    content: dict[str, str | bool] = {
        "audience": str(Visibility.STAKEHOLDER),
        "phase": str(ROLLING_BACK),
        "text": describe_phase(incident),
        "is_automatic": True,
    }
    cadence_minutes = get_definition(run.revision).update_cadence_minutes or DEFAULT_CADENCE_MINUTES[incident.severity]
    if policy_decision := approval.get_required_approval(incident, Visibility.STAKEHOLDER, by=run.requester):
        approval.request_approval(
            incident, content, by=run.requester, next_update_minutes=cadence_minutes, policy_decision=policy_decision
        )
    else:
        publish_update(incident, content, by=SYSTEM, next_update_minutes=cadence_minutes)
