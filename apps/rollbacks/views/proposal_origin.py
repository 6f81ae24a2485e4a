"""Where a proposal starts: an incident, an environment, a release or an alert."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.db.models import Q, QuerySet
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.core.list_pages import search_queryset
from apps.deployments.models import Deployment, Environment
from apps.deployments.pickers import build_environment_picker
from apps.incidents.duplicates import redirect_if_merged
from apps.incidents.models import Incident
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks.groups.proposals import MAX_MEMBERS
from apps.rollbacks.proposals.declaration import AlertLookup, SourceAlert
from apps.rollbacks.views.proposal_form import SelectionForm
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


def find_incident(request: Request) -> Incident | None:
    """Return the incident that the request names, if any. Raises `NotFoundError`."""
    incident_id = _parse_id(request, "incident")
    if incident_id is None:
        return None
    incidents = Incident.objects.visible_to(request.person).filter(pk=incident_id)
    incident = incidents.select_related("service", "environment__service", "environment__live").first()
    if incident is None:
        raise NotFoundError("Not found.")
    redirect_if_merged(request, incident)
    return incident


def find_alert(request: Request, alert_lookup: AlertLookup) -> SourceAlert | None:
    """Return the alert that the request names, if any. Raises `NotFoundError`."""
    alert_id = _parse_id(request, "alert")
    if alert_id is None:
        return None
    alert = alert_lookup(request.person, alert_id)
    if alert is None:
        raise NotFoundError("Not found.")
    return alert


def find_environment(request: Request, incident: Incident | None, alert: SourceAlert | None) -> Environment | None:
    """Return the environment that the request names, else that of the alert or the incident. Raises `NotFoundError`."""
    environment_id = _parse_id(request, "environment")
    if environment_id is None and alert:
        environment_id = alert.environment_id
    if environment_id:
        return get_or_404(Environment.objects.select_related("service", "live"), request, pk=environment_id)
    return incident.environment if incident else None


def choose_environment(request: Request, alert: SourceAlert | None) -> HttpResponse:
    """Redirect to the proposal for the environments that run the requested release, or else list all environments."""
    may_in_any_scope(request.person, PROPOSE).raise_if_denied()
    deployment = _find_release_deployment(request)
    running_environments = list_running(deployment, request.person) if deployment else []
    if running_environments:
        # Production comes first, so this selects the production environments or, without any, the others.
        preselected = filter_same_tier(running_environments, running_environments[0])
        return redirect(build_proposal_url(preselected))
    environments = search_queryset(
        request,
        _get_environments(request.person),
        search_fields=("service__name", "service__slug", "name"),
        singular="environment",
        plural="environments",
    )
    context = {"environments": environments, "alert": alert, "replaced_release": deployment}
    return render(request, "rollbacks/proposal/environments.html", context)


def list_running(deployment: Deployment, person: Person) -> list[Environment]:
    """Return the environments that run the deployment's code and that the person may roll back, production first."""
    has_same_code = ReleaseIdentity.load(deployment).build_same_code_filter()
    deployments = Deployment.objects.filter(has_same_code, service=deployment.service_id)
    is_serving_or_rolling_out = Q(live__in=deployments) | Q(desired__in=deployments)
    environments = _get_environments(person).filter(is_serving_or_rolling_out)
    return list(environments[:MAX_MEMBERS])  # the most that one coordinated rollback can cover


def filter_same_tier(environments: Sequence[Environment], reference: Environment) -> list[Environment]:
    """Keep production and other environments apart, so that a default selection never mixes them."""
    return [environment for environment in environments if environment.is_production == reference.is_production]


def build_proposal_url(environments: Sequence[Environment], **params: str) -> str:
    """Return the URL of the single or the coordinated proposal form, with these environments selected."""
    url_name = "rollbacks:new_group" if len(environments) > 1 else "rollbacks:new"
    environment_ids = [str(environment.pk) for environment in environments]
    return reverse(url_name, query={**params, "environment": environment_ids})


def _get_environments(person: Person) -> QuerySet[Environment]:
    environments: QuerySet[Environment] = build_environment_picker(person, PROPOSE).rows
    return environments.select_related("live")


def _find_release_deployment(request: Request) -> Deployment | None:
    """Return a visible deployment of the requested release. The parameter may also be a deployment's ID."""
    release_id = _parse_id(request, "release")
    if release_id is None:
        return None
    deployments = Deployment.objects.filter(environment__in=_get_environments(request.person))
    deployment = deployments.filter(Q(release=release_id) | Q(pk=release_id)).select_related("release").first()
    if deployment is None:
        raise NotFoundError("Not found.")
    return deployment


def _parse_id(request: Request, name: str) -> UUID | None:
    text = SelectionForm(request.POST, request.GET).get_selection(name)
    try:
        return UUID(text) if text else None
    except ValueError:
        raise NotFoundError("Not found.") from None
