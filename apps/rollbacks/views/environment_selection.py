"""The environment that a proposal or advice page is about, selected with the `environment` parameter."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlencode

from apps.deployments.models import Environment
from apps.incidents.impact import focus_on_environment, get_environments
from apps.incidents.models import Incident
from apps.rollbacks.views.proposal_form import SelectionForm
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@dataclass(frozen=True)
class EnvironmentSelection:
    """The selected environment of an incident, and the URL of the same page for each one that can be selected."""

    incident: Incident
    environment: Environment
    is_affected: bool
    links: list[tuple[Environment, str]]

    @property
    def focused_incident(self) -> Incident:
        """The incident as seen from the selected environment; see `scope.focus_on_environment`."""
        return focus_on_environment(self.incident, self.environment)


def select_environment(request: Request, incident: Incident, path: str, /, **params: object) -> EnvironmentSelection:
    """Return the environment that the request selects, by default the incident's primary one. Raises `NotFoundError`.

    The result also has a link to `path` with `params` for each environment, so that the user can switch between them.
    """
    environment_id = SelectionForm(request.POST, request.GET).get_selection("environment")
    environments = get_environments(incident)
    selected = environments[0]
    if environment_id:
        selected = get_or_404(Environment.objects.select_related("service", "live"), request, pk=environment_id)
    is_affected = selected in environments  # the request may select one that the incident does not affect
    links = []
    for environment in dict.fromkeys([*environments, selected]):  # without duplicates
        query = urlencode({**params, "environment": environment.pk})
        links.append((environment, f"{path}?{query}"))
    return EnvironmentSelection(incident, selected, is_affected=is_affected, links=links)
