"""Warnings that a rolled-back release is still live in other environments, and the link that rolls one back."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment, RunPurpose
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views import get_internal_incident
from apps.releases import still_running
from apps.releases.still_running import RollbackOrigin
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.outcomes.still_running import list_still_running
from apps.rollbacks.permissions import may_propose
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
    if (
        run := Rollback.objects.visible_to(request.person)
        .filter(environment=selected)
        .order_by("proposed_at")
        .first_open()
    ):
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
    runs = Rollback.objects.with_purpose(RunPurpose.ROLL_BACK).filter(
        target=origin.target_id, first_call_at__isnull=False
    )
    runs = runs.select_related("incident", "plan", "organisation").order_by("-proposed_at")
    return next((run for run in runs if get_planned_effects(run).release), None)
