"""Posts the resolution update, so that every audience notified of an incident learns that it has ended."""

from __future__ import annotations

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import can_see
from apps.approvals.outdated_requests import lock_rules_shared
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import RESOLVED
from apps.incidents.impact import get_firing_alerts, get_overall_health
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.rollbacks.proposals import get_runs_cancelled_by_resolution
from apps.status_pages.events import UPDATE_POSTED
from apps.status_pages.models import PendingUpdate, Update
from apps.status_pages.status_labels import ENDED_WHILE_FAILING, INSTRUCTIONS_KEPT, PHASES
from apps.status_pages.updates import approval, playbook_messages
from apps.status_pages.updates.follow_ups import create_follow_up_checklist
from apps.status_pages.updates.instructions import get_instructing_updates
from apps.status_pages.updates.posting import VISIBLE_AUDIENCES, lock_incident, publish_update
from apps.timeline.audit_log import SYSTEM, System
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility
from rollback_portal.text import format_count, join_names

RESOLVED_PHASE = IncidentState.RESOLVED
APPROVAL_PENDING = "The update that announces the end needs approval before it is posted."


@event_handler("announce resolutions", RESOLVED, UPDATE_POSTED, eager=True)
def announce_resolution(event: Event) -> None:
    """Post the resolution, and again if an update that awaited approval has since announced the incident as ongoing."""
    incident = event.incident
    if incident is None or incident.state != RESOLVED_PHASE:
        return
    if event.kind == UPDATE_POSTED.name and event.visibility == Visibility.INTERNAL:
        return
    audience = find_resolution_audience(incident)
    if audience is None:
        return
    submissions = PendingUpdate.objects.filter(
        incident=incident, phase=RESOLVED_PHASE, audience__in=VISIBLE_AUDIENCES[audience]
    )
    if not submissions.filter(created_at__gte=incident.marked_resolved_at or incident.resolved_at).exists():
        post_resolution(incident)


@transaction.atomic
def post_resolution(incident: Incident) -> int:
    """Post a "resolved" update to the widest audience informed so far, as the system.

    If the rules require approval, requests it on behalf of whoever resolved the incident. Creates the follow-up
    checklist. Returns the number of updates posted or submitted for approval: 1 or 0.
    """
    lock_rules_shared(incident.organisation_id)
    incident = lock_incident(incident.pk, incident.organisation_id)
    audience = find_audience_awaiting_resolution(incident)
    if audience is None:
        return 0

    fields: dict[str, str | bool] = {
        "audience": str(audience),
        "phase": str(RESOLVED_PHASE),
        "text": get_resolution_text(incident),
        "is_automatic": True,
    }
    actor = _get_resolver(incident)
    required_approval = approval.get_required_approval(incident, audience, by=actor)
    create_follow_up_checklist(incident)
    if not required_approval:
        publish_update(incident, fields, by=SYSTEM, next_update_minutes=None)
    elif isinstance(actor, Person):
        approval.request_approval(
            incident, fields, by=actor, next_update_minutes=None, policy_decision=required_approval
        )
    else:
        return 0  # only a person can request approval
    return 1


def find_audience_awaiting_resolution(incident: Incident) -> Visibility | None:
    """Return the widest external audience of a resolved incident, or None if no resolution update is due."""
    return find_resolution_audience(incident) if incident.state == RESOLVED_PHASE else None


def find_resolution_audience(incident: Incident) -> Visibility | None:
    """Return the audience to which resolving the incident posts an update, if any."""
    external_updates = Update.objects.filter(build_incident_filter(incident.pk)).exclude(audience=Visibility.INTERNAL)
    audiences = set(external_updates.values_list("audience", flat=True))
    if playbook_messages.list_status_page_entries(incident):  # a playbook announced it on an external status page
        audiences.add(Visibility.PUBLIC)
    if incident.merged_into_id or not audiences:
        return None
    audience = Visibility.PUBLIC if Visibility.PUBLIC in audiences else Visibility.STAKEHOLDER
    if _is_resolution_posted(incident, external_updates.filter(audience=audience)):
        return None
    return audience


def _is_resolution_posted(incident: Incident, updates: QuerySet[Update]) -> bool:
    """Return True if the latest of `updates` is the incident's resolution.

    An earlier resolution does not count, because the incident may have been reopened since.
    """
    # `updates` includes those of merged duplicates. Ignore their resolutions, which say nothing about this incident.
    relevant_updates = updates.filter(Q(incident=incident) | ~Q(phase=RESOLVED_PHASE))
    latest_update = relevant_updates.order_by("-created_at").first()
    return latest_update is not None and latest_update.phase == RESOLVED_PHASE


def get_resolution_text(incident: Incident) -> str:
    """Return the resolution text, which warns of remaining failures if a measurement or an alert shows them."""
    health = get_overall_health(incident)
    is_failing = health.exceeds_threshold or health.smoke_test_failed_at or get_firing_alerts(incident).exists()
    return ENDED_WHILE_FAILING if is_failing else PHASES[RESOLVED_PHASE]


def describe_cancelled_runs(incident: Incident, person: Person) -> str:
    """Name the waiting rollbacks that resolving the incident cancels, or return ""."""
    runs = list(get_runs_cancelled_by_resolution(incident))
    names = [run.reference for run in runs if can_see(person, run)]
    if hidden_count := len(runs) - len(names):
        names.append(f"{format_count(hidden_count, 'rollback')} that you cannot access")
    if not names:
        return ""
    return f"Resolving cancels {join_names(names, 'and')}, which {'has' if len(runs) == 1 else 'have'} not started."


def list_resolution_effects(incident: Incident, person: Person) -> list[str]:
    """Say what became of the instructions of an incident that `person` has just resolved, and if its end must wait."""
    effects = []
    updates = Update.objects.filter(build_incident_filter(incident.pk))
    if any(update.active_instructions for update in get_instructing_updates(incident)):
        effects.append(INSTRUCTIONS_KEPT)
    elif updates.filter(instructions_withdrawn_at__gte=incident.marked_resolved_at).exists():
        effects.append("Its instructions were withdrawn.")
    audience = find_audience_awaiting_resolution(incident)
    if audience and approval.get_required_approval(incident, audience, by=person):
        effects.append(APPROVAL_PENDING)
    return effects


def _get_resolver(incident: Incident) -> Person | System:
    event = Event.objects.filter(incident=incident, kind=RESOLVED.name).select_related("actor").newest_first().first()
    return event.actor if event and event.actor else SYSTEM
