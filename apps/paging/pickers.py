"""The picker for the target of a manual page."""

from __future__ import annotations

from collections.abc import Sequence

from django.db.models import QuerySet

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import get_scope
from apps.core.pickers.picker import Choice, StaticPicker
from apps.deployments.models import Environment
from apps.incidents.permissions import may_declare
from apps.paging import recipients
from apps.paging.models import ON_CALL_LABEL
from apps.people.eligibility import ANY_SCOPE, PAGE_RECIPIENT, match_grants
from apps.web.pickers import get_picker, picker_factory

ON_CALL = "on-call"


class TargetPicker(StaticPicker):
    """Offers the targets that a page would reach, but recognises the others, so that the refusal can give a reason."""

    def __init__(self, sender: Person, reachable_people: Sequence[Person]) -> None:
        super().__init__("user or role", _list_choices(reachable_people))
        self.sender = sender

    def resolve(self, query: str) -> Choice | list[Choice]:
        match = super().resolve(query)
        if isinstance(match, Choice):
            return match
        everyone = StaticPicker(self.noun, _list_choices(list(_get_colleagues(self.sender))))
        unreachable = everyone.resolve(query)
        return unreachable if isinstance(unreachable, Choice) else match


def build_target_picker(sender: Person, environment: Environment | None) -> TargetPicker:
    """Offer the on-call responder, the other users who can be paged for the environment, if known, and their roles."""
    grants = match_grants(get_scope(environment)) if environment else ANY_SCOPE
    people = list(PAGE_RECIPIENT.annotate(_get_colleagues(sender), grants).filter(obstacle=""))
    return TargetPicker(sender, recipients.filter_with_channel(people, environment) if environment else people)


def _get_colleagues(sender: Person) -> QuerySet[Person]:
    people = Person.objects.filter(organisation_id=sender.organisation_id, active=True)
    return people.exclude(pk=sender.pk).order_by("name")


def _list_choices(others: Sequence[Person]) -> list[Choice]:
    roles = Role.objects.filter(assignments__person__in=others).distinct().order_by("name")
    return [
        Choice(ON_CALL, ON_CALL_LABEL),
        *(Choice(f"user:{person.pk}", person.name, person.email, person, (person.email,)) for person in others),
        *(Choice(f"role:{role.slug}", f"{role.name} (role)", "", role, (role.name,)) for role in roles),
    ]


@picker_factory("page-targets", permission_check=may_declare)
def get_page_targets(person: Person, environment_id: str) -> StaticPicker:
    environment = get_picker("environments", person, DECLARE).resolve_instance(environment_id)
    if environment is None or not recipients.has_access(person, environment):
        return StaticPicker("user or role", [])
    return build_target_picker(person, environment)
