"""Picker that finds people by name or email and suggests those on call first."""

from __future__ import annotations

from uuid import UUID

from django.db.models import Case, Q, QuerySet, Value, When

from apps.accounts.models import Membership, Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.core.pickers.picker import QuerySetPicker
from apps.people.on_call.schedule import list_on_call
from apps.web.pickers import picker_factory


class PeoplePicker(QuerySetPicker):
    """Lets `person` choose from a queryset of people."""

    noun = "user"
    name_fields = (("name",), ("email",))

    def __init__(self, rows: QuerySet[Person], person: Person) -> None:
        super().__init__(rows.order_by("name", "email"))
        self.person = person

    def order_by_likelihood(self) -> QuerySet[Person]:
        """Order the people on call first."""
        cache = self.person.__dict__  # per-request cache; a page can have several pickers
        if "_on_call_ids" not in cache:
            cache["_on_call_ids"] = [current.person.pk for current in list_on_call(self.person.organisation_id)]
        on_call_first = Case(When(pk__in=cache["_on_call_ids"], then=Value(0)), default=Value(1))
        return self.rows.order_by(on_call_first, "name", "email")

    def get_note(self, row: Person) -> str:
        """Return the email, which is unique."""
        return row.email


@picker_factory("people", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def active_people_picker(person: Person, context_key: str) -> PeoplePicker:
    return PeoplePicker(_get_people(person.organisation_id).filter(active=True), person)


@picker_factory("people-and-invited", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def active_or_invited_picker(person: Person, context_key: str) -> PeoplePicker:
    """Return a picker of active people and those with a pending invitation."""
    active_or_invited = Q(active=True) | Q(membership=Membership.INVITED)
    return PeoplePicker(_get_people(person.organisation_id).filter(active_or_invited), person)


def _get_people(organisation_id: UUID) -> QuerySet[Person]:
    return Person.objects.filter(organisation_id=organisation_id)
