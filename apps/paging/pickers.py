"""The picker for the target of a manual page."""

from __future__ import annotations

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import DECLARE, SEE_INTERNAL
from apps.core.pickers.picker import Choice, StaticPicker
from apps.deployments.models import Environment
from apps.incidents.permissions import may_declare
from apps.paging import recipients
from apps.paging.models import ON_CALL_LABEL
from apps.web.pickers import get_picker, picker_factory

ON_CALL = "on-call"


def build_target_picker(sender: Person, environment: Environment | None) -> StaticPicker:
    """Offer the on-call responder, the other users and their roles. An environment limits them to those with access."""
    if environment:
        people = recipients.get_people_with_permission(SEE_INTERNAL, environment)
    else:
        people = Person.objects.filter(organisation_id=sender.organisation_id, active=True).order_by("name")
    others = list(people.exclude(pk=sender.pk))
    roles = Role.objects.filter(assignments__person__in=others).distinct().order_by("name")
    choices = [
        Choice(ON_CALL, ON_CALL_LABEL),
        *(Choice(f"user:{person.pk}", person.name, person.email, person, (person.email,)) for person in others),
        *(Choice(f"role:{role.slug}", f"{role.name} (role)", "", role, (role.name,)) for role in roles),
    ]
    return StaticPicker("user or role", choices)


@picker_factory("page-targets", permission_check=may_declare)
def get_page_targets(person: Person, environment_id: str) -> StaticPicker:
    environment = get_picker("environments", person, DECLARE).resolve_instance(environment_id)
    if environment is None or not recipients.has_access(person, environment):
        return StaticPicker("user or role", [])
    return build_target_picker(person, environment)
