"""Names an incident next to one of its runs. A viewer of the run need not have access to the incident."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import Q

from apps.accounts.permissions import Visibility, filter_by_visibility, get_scope
from apps.incidents.models import Incident

RESTRICTED_TITLE = "Restricted incident"


@dataclass(frozen=True)
class IncidentLabel:
    """What a viewer may read of an incident. `url` is empty if they cannot open it."""

    reference: str
    title: str
    url: str


def get_label(incident: Incident, visibility: Visibility) -> IncidentLabel:
    """Return the incident's label for a viewer. Runs no query."""
    if visibility.includes(get_scope(incident)):
        return IncidentLabel(incident.reference, incident.title, incident.get_absolute_url())
    return IncidentLabel(incident.reference, RESTRICTED_TITLE, "")


def restrict_title_match(condition: Q, visibility: Visibility) -> Q:
    """Limit a search condition on `incident__title` to visible incidents, so that a title cannot be guessed."""
    if visibility.unrestricted:
        return condition
    return condition & Q(incident__in=filter_by_visibility(Incident.objects.all(), visibility))
