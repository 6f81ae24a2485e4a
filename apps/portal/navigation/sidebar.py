"""The open incidents and the counts in the sidebar."""

from __future__ import annotations

from dataclasses import dataclass

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.detection.received_alerts import get_visible_alerts
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare
from apps.web.requests import Request

MAX_LISTED_INCIDENTS = 5


@dataclass(frozen=True)
class Sidebar:
    """What is open in the viewer's services."""

    incidents: list[Incident]  # the most severe ones
    incident_count: int
    alert_count: int
    may_declare: bool

    @property
    def unlisted_incident_count(self) -> int:
        """The number of open incidents that do not fit in the list."""
        return self.incident_count - len(self.incidents)


def build_sidebar(person: Person) -> Sidebar:
    """Load the sidebar's data in two queries."""
    open_incidents = Incident.objects.filter(organisation_id=person.organisation_id).active()
    visible_incidents = filter_by_visibility(open_incidents, get_internal_visibility(person))
    incidents = list(visible_incidents.only("severity", "title").order_by("severity", "-number"))
    return Sidebar(
        incidents=incidents[:MAX_LISTED_INCIDENTS],
        incident_count=len(incidents),
        alert_count=get_visible_alerts(person).firing().count(),
        may_declare=bool(may_declare(person)),
    )


@require_GET
def sidebar_fragment(request: Request) -> HttpResponse:
    """Render only the sidebar, from which an open page refreshes its counts and incidents."""
    return render(request, "shell/_sidebar.html")
