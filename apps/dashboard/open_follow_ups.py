"""The page that lists the open follow-ups of all incidents."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import batched
from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.functions import Coalesce
from django.http import HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permission_codes import CHECK_OFF_ITEMS, COMMUNICATE, SEE_INTERNAL
from apps.accounts.permissions import (
    filter_by_visibility,
    get_internal_visibility,
    get_permissions,
    get_scope,
    may_in_any_scope,
)
from apps.checklists.commitments import iter_item_follow_ups
from apps.checklists.layout import KEEP_IN_PLACE, NO_DEADLINE, Group, build_layout
from apps.checklists.models import Item, ItemCompletion
from apps.checklists.pagination import MAX_PAGE_ROWS
from apps.checklists.states import OPEN, UNDONE
from apps.core.list_pages import search_batches
from apps.dashboard.due_items import get_visible_items
from apps.dashboard.ownership import Ownership
from apps.incidents.follow_ups import FollowUp, build_acknowledgement_follow_up, get_visible_acknowledgements
from apps.incidents.models import Incident
from apps.status_pages.updates import get_open_commitments
from apps.web.requests import Request


@dataclass(frozen=True)
class Candidate:
    """What it takes to filter and sort a follow-up. Checklist items are loaded in full only for the current page."""

    pk: UUID
    source_id: UUID  # its checklist, or else its own ID
    incident_id: UUID  # after a merge, the surviving incident
    title: str
    due_at: datetime | None
    owner_id: UUID | None
    role: str = ""
    follow_up: FollowUp | None = None  # None for a checklist item


@dataclass(frozen=True)
class Row:
    """A follow-up or a collapsed checklist, and its incident."""

    group: Group
    incident: Incident


@require_GET
def open_follow_up_list(request: Request) -> HttpResponse:
    """List the open follow-ups of the visible incidents by due time, except drills. `?mine=1` shows the viewer's."""
    person, now = request.person, timezone.now()
    may_in_any_scope(person, SEE_INTERNAL).raise_if_denied()
    visible_incidents = filter_by_visibility(
        Incident.objects.filter(organisation=person.organisation_id, drill=None), get_internal_visibility(person)
    )
    candidates = _list_items(person, now) + _list_other_follow_ups(person, visible_incidents)
    incidents = visible_incidents.only("number", "title", "commander", "service", "environment").in_bulk(
        {candidate.incident_id for candidate in candidates}
    )
    candidates = [candidate for candidate in candidates if candidate.incident_id in incidents]
    is_mine = bool(request.GET.get("mine"))
    if is_mine:
        ownership = Ownership(person)
        candidates = [
            candidate for candidate in candidates if _is_own(candidate, incidents[candidate.incident_id], ownership)
        ]

    def get_search_text(batch: Sequence[Candidate]) -> str:
        incident = incidents[batch[0].incident_id]
        return " ".join([incident.reference, incident.title, *(candidate.title for candidate in batch)])

    batches = _batch_by_source(candidates)
    chunks = [chunk for batch in batches for chunk in batched(batch, MAX_PAGE_ROWS, strict=False)]
    page = search_batches(request, chunks, plural="follow-ups", get_text=get_search_text, max_rows=MAX_PAGE_ROWS)
    context = {
        "page": page,
        "is_partial": len(chunks) > len(batches),
        "sections": _build_sections(page.rows, incidents, now),
        "is_mine": is_mine,
        # Neither permission can be granted for only one service, so they are the same for every row.
        "may_check_off": CHECK_OFF_ITEMS in get_permissions(person),
        "may_post_update": COMMUNICATE in get_permissions(person),
        "now": now,
    }
    return render(request, "checklists/open_follow_ups.html", context)


def _list_items(person: Person, now: datetime) -> list[Candidate]:
    """Return the open items, and those that were just checked off, so that a mistake can be undone."""
    completions = ItemCompletion.objects.filter(organisation=person.organisation_id, at__gte=now - KEEP_IN_PLACE)
    is_listed = Q(state=OPEN) | Q(pk__in=completions.exclude(result=UNDONE).values("item"))
    items = get_visible_items(person.organisation_id, get_internal_visibility(person)).filter(is_listed)
    survivor_id = Coalesce("checklist__incident__merged_into", "checklist__incident")
    rows = items.values_list("pk", "checklist", survivor_id, "text", "due_at", "owner", "role")
    return [Candidate(*row) for row in rows]


def _list_other_follow_ups(person: Person, incidents: QuerySet[Incident]) -> list[Candidate]:
    """Return the announced updates and the pending acknowledgements."""
    follow_ups = list(get_open_commitments(incidents).items())
    acknowledgements = get_visible_acknowledgements(get_internal_visibility(person)).filter(
        acknowledged_at=None, incident__in=incidents.values("pk")
    )
    for acknowledgement in acknowledgements.annotate(survivor_id=Coalesce("incident__merged_into", "incident")):
        follow_ups.append((acknowledgement.survivor_id, build_acknowledgement_follow_up(acknowledgement)))
    return [
        Candidate(
            pk=follow_up.pk,
            source_id=follow_up.pk,
            incident_id=incident_id,
            title=follow_up.title,
            due_at=follow_up.due_at,
            owner_id=follow_up.owner_id,
            follow_up=follow_up,
        )
        for incident_id, follow_up in follow_ups
    ]


def _is_own(candidate: Candidate, incident: Incident, ownership: Ownership) -> bool:
    if candidate.follow_up:
        return candidate.owner_id == ownership.viewer.pk
    return ownership.is_responsible(
        CHECK_OFF_ITEMS,
        get_scope(incident),
        assignee_id=candidate.owner_id,
        role=candidate.role,
        commander_id=incident.commander_id,
    )


def _batch_by_source(candidates: Sequence[Candidate]) -> list[list[Candidate]]:
    """Sort by due time. A checklist's items with the same due time form a batch, so that they can be collapsed."""
    batches = defaultdict(list)
    for candidate in candidates:
        batches[candidate.due_at or NO_DEADLINE, candidate.source_id].append(candidate)
    return [batches[key] for key in sorted(batches)]


def _build_sections(
    candidates: Sequence[Candidate], incidents: dict[UUID, Incident], now: datetime
) -> dict[str, list[Row]]:
    """Load the follow-ups, and arrange them by heading as an incident's own list does."""
    incident_by_follow_up = {candidate.pk: incidents[candidate.incident_id] for candidate in candidates}
    items = Item.objects.filter(pk__in=[candidate.pk for candidate in candidates if not candidate.follow_up])
    follow_ups = [candidate.follow_up for candidate in candidates if candidate.follow_up]
    follow_ups += iter_item_follow_ups(items, lambda item: incident_by_follow_up[item.pk])

    sections = defaultdict(list)
    for heading, groups in build_layout(follow_ups, {}, now).sections.items():
        for group in groups:
            sections[heading].append(Row(group, incident_by_follow_up[group.follow_ups[0].pk]))
    return dict(sections)
