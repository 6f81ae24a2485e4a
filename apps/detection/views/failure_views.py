"""Views for a release that failed verification."""

from __future__ import annotations

from functools import cache, partial
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment, Freeze
from apps.deployments.permissions import may_see_releases
from apps.deployments.services import resolve_deployment_id
from apps.detection.failed_releases import rollback_offers
from apps.rollbacks.advice import build_recommendation_panel, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, diagnose
from apps.rollbacks.proposals import get_proposal_url
from apps.web.decision_panel import DecisionPanel
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def failed_verification(request: Request, deployment_id: UUID) -> HttpResponse:
    """Show a deployment's failed verification, and offer a rollback while it is live. Notifications link here."""
    deployment = _get_deployment_or_404(request, deployment_id)
    may_see_releases(request.person, deployment).raise_if_denied()
    has_internal_access = bool(may(request.person, SEE_INTERNAL, deployment))
    diagnosis = diagnose(deployment.environment)
    panel = _build_panel(request.person, deployment, diagnosis) if has_internal_access else None
    context: dict[str, object] = {
        "deployment": deployment,
        "environment": deployment.environment,
        "panel": panel,
        "diagnosis": diagnosis if has_internal_access else None,
        "portal_note": _describe_response(deployment, diagnosis) if panel else "",
        "freezes": Freeze.objects.active().covering(deployment.environment).filter(stops="rollbacks"),
    }
    if not has_internal_access:  # the panel is internal, but everyone who may see releases may see the target
        choice = diagnosis.choice
        context |= {"choice": choice, "risk": choice.risk.redact() if choice.risk else None}
    return render(request, "detection/failed_verification.html", context)


def _build_panel(person: Person, deployment: Deployment, diagnosis: Diagnosis) -> DecisionPanel | None:
    """Return the next step while the deployment is live, or while the outcome of its rollback needs a decision."""
    environment, recommendation = deployment.environment, diagnosis.recommendation
    if recommendation is None or environment.archived_at:
        return None
    if environment.live_id != deployment.pk and not recommendation.is_about_outcome:
        return None
    proposal_url = get_proposal_url(environment.pk, deployment)
    panel = build_recommendation_panel(diagnosis, proposal_url, cache(partial(list_remedies, environment, person)))
    permission = rollback_offers.may_roll_back(person, environment)
    return panel if permission or recommendation.is_about_run else panel.without_actions(permission.reason)


def _describe_response(deployment: Deployment, diagnosis: Diagnosis) -> str:
    """Return what the portal does, after the problem that it responds to if that is not this verdict."""
    decision = diagnosis.decision
    if decision is None or (decision.is_about_verdict and deployment.environment.live_id == deployment.pk):
        return diagnosis.portal_note
    return f"{decision.title.rstrip('.')}. {diagnosis.portal_note}".strip()


def _get_deployment_or_404(request: Request, deployment_id: UUID) -> Deployment:
    deployments = Deployment.objects.select_related(
        "environment__service", "environment__live", "environment__response"
    )
    return get_or_404(deployments, request, pk=resolve_deployment_id(deployment_id))
