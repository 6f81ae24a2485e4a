"""The placeholder values with which the editor previews a playbook's messages. Calls no provider."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings
from django.db.models import Case, F, When

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.deployments.models import Environment
from apps.incidents.impact import get_runs_with_duplicates
from apps.incidents.models import Incident
from apps.playbooks.definition import PLACEHOLDER_LABELS, Definition
from apps.playbooks.editor import build_playbook_values, build_sample_values
from apps.status_pages.updates import get_incident_variables

MAX_INCIDENTS = 20
SAMPLE_CHOICE = "sample"
COMMON_PLACEHOLDERS = ("incident.title", "service.name", "environment.name", "release.version", "target.version")


@dataclass(frozen=True)
class PreviewData:
    """The values of `incident`, or samples if it is None. `incidents` are those that the user can select."""

    values: dict[str, object]
    incident: Incident | None = None
    incidents: Sequence[Incident] = ()

    @property
    def step_values(self) -> dict[str, object]:
        """The values for a step's message, which links to the incident's own page instead of its status page."""
        if self.incident is None:
            return self.values
        return {**self.values, "incident.url": settings.BASE_URL + self.incident.get_absolute_url()}

    @property
    def common_values(self) -> list[tuple[str, object]]:
        """The most used placeholders as they are written, each with its value."""
        return [(f"{{{name}}}", self.values[name]) for name in COMMON_PLACEHOLDERS]


def load_preview_data(person: Person, definition: Definition, selected: str = "") -> PreviewData:
    """Return the values of the incident whose ID is `selected`, or else of the most relevant one, or else samples."""
    incidents = _list_incidents(person, definition)
    if not incidents or selected == SAMPLE_CHOICE:
        return PreviewData(build_sample_values(person.organisation, definition), None, incidents)
    incident = next((incident for incident in incidents if str(incident.pk) == selected), incidents[0])
    runs = get_runs_with_duplicates(incident).select_related("revision__playbook", "target", "previous", "requester")
    run = runs.order_by("-proposed_at").first()
    variables = get_incident_variables(incident, run)
    if run and run.revision.playbook.slug != definition.slug:  # its inputs belong to another playbook
        variables = {name: value for name, value in variables.items() if not name.startswith("inputs.")}
    # A sample would pass for a fact about this incident, so a value that it lacks is shown as its label.
    labels = {name: f"[{label}]" for name, label in PLACEHOLDER_LABELS.items()}
    values = {**labels, **build_playbook_values(person.organisation, definition), **variables}
    return PreviewData(values, incident, incidents)


def _list_incidents(person: Person, definition: Definition) -> list[Incident]:
    """Return the incidents whose details the person may see: the playbook's services first, then open, then recent."""
    visibility = get_internal_visibility(person)
    incidents = filter_by_visibility(Incident.objects.filter(organisation_id=person.organisation_id), visibility)
    # The values describe the primary environment, which can be hidden from someone who sees another affected one.
    environments = filter_by_visibility(Environment.objects.filter(organisation_id=person.organisation_id), visibility)
    incidents = incidents.unmerged().filter(environment__in=environments)
    playbook_services_first = Case(When(service__slug__in=definition.applies_to.services, then=0), default=1)
    incidents = incidents.order_by(playbook_services_first, F("resolved_at").desc(nulls_first=True), "-declared_at")
    related = ("organisation", "service", "environment__service", "environment__live")
    return list(incidents.select_related(*related)[:MAX_INCIDENTS])
