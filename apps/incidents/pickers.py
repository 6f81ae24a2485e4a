"""Pickers for an incident's commander and task owners, and for the incident that a duplicate is merged into."""

from __future__ import annotations

import re
from uuid import UUID

from django.db.models import Exists, F, Q

from apps.accounts.models import Person
from apps.accounts.permission_codes import CHECK_OFF_ITEMS, DECLARE, SEE, SEE_INTERNAL
from apps.accounts.permissions import (
    filter_by_visibility,
    get_internal_visibility,
    get_people_with_permissions,
    get_scope,
    get_visibility,
    may_in_any_scope,
)
from apps.core.pickers.picker import Choice, QuerySetPicker
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare
from apps.incidents.states import IncidentState
from apps.people.users import PeoplePicker
from apps.web.pickers import picker_factory

REFERENCE_RE = re.compile(r"\s*(?:INC[- ]?|#)?([0-9]{1,9})(?:\s*\Z|\s+·)", re.IGNORECASE)


def parse_reference(text: str) -> int | None:
    """Return the number in “INC-7”, “#7”, “7” or a choice's text, or None."""
    match = REFERENCE_RE.match(text)
    return int(match[1]) if match else None


class IncidentPicker(QuerySetPicker):
    """Incidents by title or reference."""

    noun = "incident"
    name_fields = (("title",),)
    extra_search_fields = ("service__name",)

    def find_by_name(self, query: str) -> list[Choice]:
        """Match a reference, or else the whole title."""
        return self._find_by_reference(query) or super().find_by_name(query)

    def search(self, query: str) -> list[Choice]:
        """Match a reference, or else search titles and services."""
        return self._find_by_reference(query) or super().search(query)

    def get_text(self, row: Incident) -> str:
        return f"{row.reference} · {row.title}"

    def get_note(self, row: Incident) -> str:
        return f"{row.severity}, {IncidentState(row.state).label.lower()}, {row.environment}"

    def _find_by_reference(self, query: str) -> list[Choice]:
        number = parse_reference(query)
        return self._load_choices(self.rows.filter(number=number)) if number else []


@picker_factory("merge-targets", permission_check=may_declare)
def get_merge_targets(person: Person, duplicate_number: str) -> IncidentPicker:
    """Return the incidents into which the person may merge the duplicate, open ones first, then the most recent."""
    excluded_number = parse_reference(duplicate_number) or 0  # no incident has the number 0
    incidents = Incident.objects.visible_to(person).unmerged().exclude(number=excluded_number)
    # Merging requires both access to the target's internal details and permission to declare incidents in its scope.
    incidents = filter_by_visibility(incidents, get_internal_visibility(person))
    incidents = filter_by_visibility(incidents, get_visibility(person, DECLARE))
    duplicate = Incident.objects.visible_to(person).filter(number=excluded_number)
    incidents = incidents.filter(Q(resolved_at=None) | ~Exists(duplicate.filter(resolved_at=None)))
    open_first = F("resolved_at").desc(nulls_first=True)
    return IncidentPicker(incidents.select_related("environment__service").order_by(open_first, "-number"))


@picker_factory("commanders", permission_check=may_declare)
def get_commanders(person: Person, incident_id: str) -> PeoplePicker:
    return _build_responder_picker(person, incident_id, DECLARE)


@picker_factory("task-owners", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def get_task_owners(person: Person, incident_id: str) -> PeoplePicker:
    return _build_responder_picker(person, incident_id, CHECK_OFF_ITEMS)


def _build_responder_picker(person: Person, incident_id: str, permission: str) -> PeoplePicker:
    """Offer the people who can open the incident and have the permission in it, or no one if it is hidden."""
    incidents = filter_by_visibility(Incident.objects.visible_to(person), get_internal_visibility(person))
    try:
        scope = get_scope(incidents.only("service", "environment").get(pk=UUID(incident_id)))
    except ValueError, Incident.DoesNotExist:
        return PeoplePicker(Person.objects.none(), person)
    people = get_people_with_permissions(person.organisation_id, scope, SEE, SEE_INTERNAL, permission)
    return PeoplePicker(people, person)
