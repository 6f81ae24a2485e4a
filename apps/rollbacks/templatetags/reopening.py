"""Offers to reopen an incident whose resolution prevents a rollback."""

from django import template

from apps.accounts.models import Person
from apps.incidents.duplicates import get_survivor
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead

register = template.Library()


@register.inclusion_tag("rollbacks/_reopen_link.html")
def reopen_link(incident: Incident | None, person: Person) -> dict[str, object]:
    survivor = get_survivor(incident) if incident else None
    if survivor is None or not survivor.resolved_at or survivor.environment.archived_at:
        return {}
    return {"incident": survivor, "may_reopen": may_lead(person, survivor)}
