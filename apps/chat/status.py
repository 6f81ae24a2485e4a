"""The `status` chat command. Without internal access, a user sees only what the stakeholder page shows."""

from __future__ import annotations

from dataclasses import replace

from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE
from apps.accounts.permissions import get_internal_visibility, get_visibility, may_in_any_scope
from apps.chat import group_progress, live_messages
from apps.chat.command_context import CommandContext, build_command_button, build_link_button
from apps.core.exceptions import InvalidInputError
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import copy_for_viewer, get_overall_health
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal, may_lead
from apps.incidents.states import IncidentState
from apps.notifications.time_format import format_local_time
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.presenters import get_display_label
from apps.status_pages.permissions import may_post_update
from apps.status_pages.updates import (
    VISIBLE_AUDIENCES,
    append_notices,
    collect_notices,
    get_instructing_updates,
    get_updates,
)
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import Message

MAX_LISTED_INCIDENTS = 10


def build_status(context: CommandContext) -> Message:
    """Return the status of the incident that the command refers to, or a list of the active incidents."""
    may_in_any_scope(context.person, SEE).raise_if_denied()
    incident, remainder = context.find_incident()
    if remainder:
        raise InvalidInputError("Enter only an incident number, such as INC-7, or omit it to see active incidents.")
    if incident is None:
        return _list_active_incidents(context)
    if can_see_internal(context.person, incident):
        return _build_internal_status(context.person, incident)
    card = live_messages.build_public_card(incident)
    return replace(
        card,
        title=f"{incident.reference}: {card.title}",
        text=card.text + _describe_latest_update(context.person, incident, Visibility.STAKEHOLDER),
        buttons=(build_link_button("View status", incident.status_url),),
    )


def _list_active_incidents(context: CommandContext) -> Message:
    active_incidents = context.incidents.active().order_by("severity", "-number")
    lines = [_format_line(context.person, incident) for incident in active_incidents[:MAX_LISTED_INCIDENTS]]
    if not lines:
        return Message("No active incidents.")
    unlisted_count = active_incidents.count() - len(lines)
    if unlisted_count > 0:
        lines.append(f"and {unlisted_count} more")
    button = build_link_button("View incidents", reverse("incidents:incidents"))
    return Message("\n".join(lines), title="Active incidents", buttons=(button,))


def _format_line(person: Person, incident: Incident) -> str:
    severity = f" {incident.severity}" if can_see_internal(person, incident) else ""
    return f"{incident.reference}{severity} ({IncidentState(incident.state).label}): {incident.title}"


def _build_internal_status(person: Person, incident: Incident) -> Message:
    """Extend the team's incident card with health, the latest rollback and update, and the person's actions."""
    card = live_messages.build_internal_card(incident)
    health = get_overall_health(incident).text or "Unknown"
    facts = [*card.facts, f"Health: {health}"]
    buttons = list(card.buttons)

    incident_filter = build_incident_filter(incident.pk, visibility=get_internal_visibility(person))
    rollback = Rollback.objects.visible_to(person).filter(incident_filter).order_by("-proposed_at").first()
    stage_lines = []
    if rollback and rollback.group:  # part of a coordinated rollback, so describe the whole group
        group = rollback.group
        facts.append(f"Rollback: {group.reference}, {get_display_label(group)}")
        group_status = group_progress.load_status(group)
        stage_lines = group_progress.describe_stages(group_status, get_internal_visibility(person))
        buttons.append(build_link_button("View rollback", group.get_absolute_url()))
    elif rollback:
        facts.append(f"Rollback: {rollback.reference}, {get_display_label(rollback)}")
        buttons.append(build_link_button("View rollback", reverse("rollbacks:detail", args=[rollback.pk])))

    if may_post_update(person, incident):
        buttons.append(build_command_button("Post update", f"update {incident.reference}"))
    if not incident.resolved_at and may_propose(person, incident.environment):
        buttons.append(build_command_button("Propose rollback", f"propose {incident.reference}"))
    if not incident.resolved_at and may_lead(person, incident):
        buttons.append(build_command_button("Page someone", f"page {incident.reference}"))

    text = "\n".join([card.text, *stage_lines]) + _describe_latest_update(person, incident, Visibility.INTERNAL)
    return replace(card, text=text, facts=tuple(facts), buttons=tuple(buttons))


def _describe_latest_update(person: Person, incident: Incident, audience: Visibility) -> str:
    """Return the latest update and active notices that the person may read as a member of `audience`, or ""."""
    visible_scopes = get_internal_visibility(person) if audience == Visibility.INTERNAL else get_visibility(person)
    incident = copy_for_viewer(incident, visible_scopes)
    newest_first = get_updates(incident)
    update = newest_first.filter(audience__in=VISIBLE_AUDIENCES[audience]).first()
    if update is None:
        return ""
    text = append_notices(update.text, collect_notices([*get_instructing_updates(incident), update]))
    return f"\nLatest update ({format_local_time(incident.organisation, update.created_at)}): {text}"
