"""The open incidents and the counts in the sidebar."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import Func, IntegerField, Subquery
from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.core.base_path import without_base_path
from apps.detection.alerts.received_alerts import get_visible_alerts
from apps.incidents.models import Incident
from apps.incidents.permissions import may_declare
from apps.portal.navigation.menu import SETTINGS, find_section
from apps.portal.navigation.usage import Feature, select_used_features, select_used_settings
from apps.web.requests import Request

MAX_LISTED_INCIDENTS = 5


@dataclass(frozen=True)
class Sidebar:
    """What is open in the viewer's services."""

    incidents: list[Incident]  # the most severe ones
    incident_count: int
    alert_count: int
    may_declare: bool
    used_features: frozenset[Feature]

    @property
    def unlisted_incident_count(self) -> int:
        """The number of open incidents that do not fit in the list."""
        return self.incident_count - len(self.incidents)


def build_sidebar(person: Person, path: str) -> Sidebar:
    """Load the sidebar's data for the page at `path`, in two queries."""
    open_incidents = Incident.objects.filter(organisation_id=person.organisation_id).active()
    visible_incidents = filter_by_visibility(open_incidents, get_internal_visibility(person))
    incidents = list(visible_incidents.only("severity", "title").order_by("severity", "-number"))
    firing_alerts = get_visible_alerts(person).firing().order_by()
    columns: list[Subquery | Func] = [
        Subquery(firing_alerts.values(count=Func(template="count(*)", output_field=IntegerField()))),
        select_used_features(),
    ]
    if find_section(without_base_path(path)) == SETTINGS.title:
        columns.append(select_used_settings())
    alert_count, *feature_lists = Organisation.objects.values_list(*columns).get(pk=person.organisation_id)
    return Sidebar(
        incidents=incidents[:MAX_LISTED_INCIDENTS],
        incident_count=len(incidents),
        alert_count=alert_count or 0,
        may_declare=bool(may_declare(person)),
        used_features=frozenset(Feature(name) for names in feature_lists for name in names),
    )


@require_GET
def sidebar_fragment(request: Request) -> HttpResponse:
    """Render only the sidebar, from which an open page refreshes its counts and incidents."""
    return render(request, "shell/_sidebar.html")
