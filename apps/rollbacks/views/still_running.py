"""Warnings that a rolled-back release is still live in other environments, and the link that rolls one back."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.deployments.models import Deployment, Environment
from apps.incidents.impact import get_affected_services
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views import get_internal_incident
from apps.releases import still_running
from apps.releases.still_running import RollbackOrigin
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.states import FINAL_STATES
from apps.rollbacks.views.viewer_context import get_minimal_rollback_or_404
from apps.web.requests import Request


@require_GET
def roll_back_environment(request: Request, environment: UUID) -> HttpResponse:
    """Handle the link to roll back an environment whose live release was already rolled back in another one.

    Redirects to the environment's unfinished run if it has one, and otherwise to the form for proposing a rollback.
    """
    environments = still_running.annotate_rollback_origin(Environment.objects.visible_to(request.person))
    selected = get_object_or_404(environments.select_related("service", "live"), pk=environment)
    may_propose(request.person, selected).raise_if_denied()
    unfinished = (
        Rollback.objects.visible_to(request.person).filter(environment=selected).exclude(state__in=FINAL_STATES)
    )
    if run := unfinished.order_by("proposed_at").first():
        return redirect("rollbacks:detail", run.pk)

    other_rollback = still_running.get_rollback_origin(selected, get_internal_visibility(request.person))
    if incident := _find_incident(selected, other_rollback, request.person):
        return redirect(f"{reverse('rollbacks:new')}?incident={incident.pk}&environment={selected.pk}")
    return redirect(f"{reverse('rollbacks:new')}?environment={selected.pk}")


@require_GET
def incident_warnings_fragment(request: Request, incident: UUID) -> HttpResponse:
    context = build_context(get_internal_incident(request, incident), request.person)
    return render(request, "rollbacks/_still_running.html", context)


@require_GET
def run_warnings_fragment(request: Request, pk: UUID) -> HttpResponse:
    context = build_context(get_minimal_rollback_or_404(request, pk), request.person)
    return render(request, "rollbacks/_still_running.html", context)


def build_context(subject: Incident | Rollback, person: Person) -> dict[str, object]:
    """Return the context of the fragment that polls for warnings."""
    url_name = "rollbacks:still_running" if isinstance(subject, Rollback) else "rollbacks:incident_still_running"
    return {"warnings": list_still_running(subject, person), "poll_url": reverse(url_name, args=[subject.pk])}


def list_still_running(subject: Incident | Rollback, person: Person) -> list[still_running.StillRunningWarning]:
    """Return warnings about environments that still run a release which this run or incident rolled back elsewhere.

    An open incident shows every such warning for its services, since a rollback may have been made outside the portal.
    """
    if isinstance(subject, Rollback):
        environment_filter = _match_running_reverted_code([subject])
    elif subject.resolved_at:
        environment_filter = _match_running_reverted_code(subject.rollbacks.select_related("plan", "organisation"))
    else:
        environment_filter = Q(service__in=get_affected_services(subject))
    visibility = get_internal_visibility(person)
    environments = Environment.objects.filter(environment_filter, organisation_id=subject.organisation_id)
    return still_running.list_warnings(filter_by_visibility(environments, visibility), visibility)


def _match_running_reverted_code(runs: Iterable[Rollback]) -> Q:
    """Match the environments that still run code which the release switch of one of `runs` has reverted.

    For example, if production went from v3 back to the target v2, this matches a staging environment that runs v3.
    """
    targets = [run.target_id for run in runs if get_planned_effects(run).release]
    reverted = Deployment.objects.filter(rolled_back_to__in=targets).exclude(rolled_back_by="")
    commits = reverted.exclude(release__commit="").values("release__commit")
    # Each environment may have its own build of a commit, so match by commit as well as by release.
    runs_same_commit = Q(service__in=reverted.values("service"), live__release__commit__in=commits)
    return Q(live__release__in=reverted.values("release")) | runs_same_commit


def _find_incident(environment: Environment, other_rollback: RollbackOrigin | None, person: Person) -> Incident | None:
    """Return the open incident in which to propose rolling back `environment`, or None.

    Prefers the incident of `other_rollback`, which reverted the same release in another environment. Falls back to the
    latest incident that affects `environment`.
    """
    active = Incident.objects.visible_to(person).active().order_by("-declared_at")
    environment_incidents = list(active.affecting(environment))
    if other_rollback and other_rollback.environment_id:  # unset if the viewer cannot see that environment
        if run := _find_origin_run(other_rollback):
            candidates = active.filter(pk=run.incident.merged_into_id or run.incident_id)
        else:  # the rollback was made outside the portal
            candidates = active.affecting(other_rollback.environment_id)
        other_incident = candidates.first()
        if other_incident:
            already_affects_environment = other_incident in environment_incidents
            if already_affects_environment or may_lead(person, other_incident):
                return other_incident
    return environment_incidents[0] if environment_incidents else None


def _find_origin_run(origin: RollbackOrigin) -> Rollback | None:
    """Return the latest rollback to the origin's target that got as far as calling a provider, or None."""
    runs = Rollback.objects.filter(kind="rollback", target=origin.target_id, first_call_at__isnull=False)
    runs = runs.select_related("incident", "plan", "organisation").order_by("-proposed_at")
    return next((run for run in runs if get_planned_effects(run).release), None)
