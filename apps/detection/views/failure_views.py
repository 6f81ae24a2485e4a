"""Views for a release that failed verification."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.models import Deployment, Freeze
from apps.deployments.permissions import may_see_releases
from apps.deployments.services import resolve_deployment_id
from apps.detection.failed_releases import one_click_rollback
from apps.rollbacks.diagnosis import diagnose
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def failed_verification(request: Request, deployment_id: UUID) -> HttpResponse:
    """Show a deployment's failed verification, and offer a rollback while it is live. Notifications link here."""
    deployment = _get_deployment_or_404(request, deployment_id)
    may_see_releases(request.person, deployment).raise_if_denied()
    has_internal_access = bool(may(request.person, SEE_INTERNAL, deployment))
    diagnosis = diagnose(deployment.environment)
    choice = diagnosis.choice
    context = {
        "deployment": deployment,
        "environment": deployment.environment,
        "decision": diagnosis.decision if has_internal_access else None,
        "diagnosis": diagnosis if has_internal_access else None,
        "recommendation": diagnosis.recommendation if has_internal_access else None,
        "has_internal_access": has_internal_access,
        "choice": choice,
        "risk": choice.risk if has_internal_access or choice.risk is None else choice.risk.redact(),
        "freezes": Freeze.objects.active().covering(deployment.environment).filter(stops="rollbacks"),
    }
    return render(request, "detection/failed_verification.html", context)


@require_POST
def create_rollback(request: Request, deployment_id: UUID) -> HttpResponse:
    """Propose a rollback of the failed release, or redirect to the proposal form if that needs the user's input.

    Kept for compatibility with released versions. Pages link to the form instead, which shows data loss first.
    """
    deployment = _get_deployment_or_404(request, deployment_id)
    try:
        result = one_click_rollback.propose_rollback(deployment, by=request.person)
    except ForbiddenError:  # a subclass of ApplicationError, but it needs the usual 403 response
        raise
    except ApplicationError as error:
        messages.error(request, error.message)
        return redirect("detection:failed_verification", deployment.pk)
    if result.rollback:
        return redirect("rollbacks:detail", result.rollback.pk)
    messages.error(request, f"{result.incident.reference} is open, but no rollback was proposed. {result.problem}")
    query = {"incident": result.incident.pk, "environment": deployment.environment_id}
    return redirect(reverse("rollbacks:new", query=query))


def _get_deployment_or_404(request: Request, deployment_id: UUID) -> Deployment:
    deployments = Deployment.objects.select_related(
        "environment__service", "environment__live", "environment__response"
    )
    return get_or_404(deployments, request, pk=resolve_deployment_id(deployment_id))
