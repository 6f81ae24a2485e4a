"""Pickers that find people by name or email and suggest those on call first."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db.models import Case, Q, QuerySet, Value, When

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.core.pickers.picker import Choice, QuerySetPicker
from apps.people.eligibility import (
    ANY_SCOPE,
    BACKUP_APPROVER,
    OVERRIDE_USER,
    ROTATION_MEMBER,
    BlockedAssignee,
    Eligibility,
    Obstacle,
)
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


class DutyPicker(PeoplePicker):
    """Offers the people who can do a duty.

    An ID or a full name also identifies anyone else, so that `AssigneeField` can show them or say why it refuses them.
    """

    def __init__(self, eligibility: Eligibility, person: Person, grants: Q = ANY_SCOPE) -> None:
        people = eligibility.annotate(_get_people(person.organisation_id), grants)
        super().__init__(people.filter(obstacle=""), person)
        self.eligibility = eligibility
        self._everyone = PeoplePicker(people, person)
        self._everyone.choice_cache = self.choice_cache
        self._assigned_values: set[str] = set()

    def get_resolvable_rows(self) -> QuerySet[Person]:
        return self._everyone.rows

    def preload(self, values: Iterable[object]) -> None:
        """Load the people who have the duty now, whether or not they can do it."""
        self._assigned_values.update(map(str, values))
        self._everyone.preload(self._assigned_values)

    def find_by_name(self, query: str) -> list[Choice]:
        """Among namesakes, ignore those who neither can do the duty nor have it."""
        matches = self._everyone.find_by_name(query)
        relevant = [match for match in matches if not match.instance.obstacle or match.value in self._assigned_values]
        return relevant or matches

    def explain_obstacles(self, values: Iterable[object]) -> list[str]:
        """Say which of these people cannot do the duty, and why. No query if they are preloaded."""
        choices = filter(None, (self.get_by_value(str(person_id)) for person_id in dict.fromkeys(values)))
        blocked = [choice for choice in choices if choice.instance.obstacle]
        return self.eligibility.explain_all(
            BlockedAssignee(choice.text, Obstacle(choice.instance.obstacle)) for choice in blocked
        )


@picker_factory("people", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def active_people_picker(person: Person, context_key: str) -> PeoplePicker:
    return PeoplePicker(_get_people(person.organisation_id).filter(active=True), person)


@picker_factory("rotation-members", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def build_rotation_picker(person: Person, context_key: str) -> DutyPicker:
    return DutyPicker(ROTATION_MEMBER, person)


@picker_factory("override-users", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def build_override_picker(person: Person, context_key: str) -> DutyPicker:
    return DutyPicker(OVERRIDE_USER, person)


@picker_factory("backup-approvers", permission_check=lambda person: may_in_any_scope(person, SEE_INTERNAL))
def build_backup_picker(person: Person, context_key: str) -> DutyPicker:
    return DutyPicker(BACKUP_APPROVER, person)


def _get_people(organisation_id: UUID) -> QuerySet[Person]:
    return Person.objects.filter(organisation_id=organisation_id)
