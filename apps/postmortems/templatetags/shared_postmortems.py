"""Lets status pages link to a shared post-mortem. These are filters because their app cannot import this one."""

from collections.abc import Sequence
from uuid import UUID

from django import template

from apps.incidents.models import Incident
from apps.postmortems import events
from apps.postmortems.sharing import find_shared_version
from apps.status_pages.status_page import PastIncident
from apps.timeline.models import Event

register = template.Library()


@register.filter
def has_shared_postmortem(incident: Incident) -> bool:
    return find_shared_version(incident) is not None


@register.filter
def ids_with_shared_postmortem(past_incidents: Sequence[PastIncident]) -> set[UUID]:
    """One query finds the incidents whose post-mortem was ever shared. Only these get the full check."""
    incidents = [past.incident for past in past_incidents]
    shares = Event.objects.filter(incident__in=incidents, kind=events.SHARED.name)
    shared_ids = set(shares.values_list("incident", flat=True))
    return {incident.pk for incident in incidents if incident.pk in shared_ids and find_shared_version(incident)}
