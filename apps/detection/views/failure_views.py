"""Views for a release that failed verification."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.deployments.models import Deployment, Freeze
from apps.deployments.permissions import may_see_releases
from apps.deployments.services import resolve_deployment_id
from apps.detection.failed_releases import rollback_offers
from apps.rollbacks.advice import build_state_panel, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, Rule, diagnose
from apps.rollbacks.proposals import get_proposal_url
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def failed_verification(request: Request, deployment_id: UUID) -> HttpResponse:
    """Show a deployment's failed verification, and offer a rollback while it is live. Notifications link here."""
    deployment = _get_deployment_or_404(request, deployment_id)
    may_see_releases(request.person, deployment).raise_if_denied()
    environment, has_internal_access = deployment.environment, may(request.person, SEE_INTERNAL, deployment)
    diagnosis = diagnose(environment)
    permission = rollback_offers.may_roll_back(request.person, environment)
    proposal_url = get_proposal_url(environment.pk, deployment)
    context: dict[str, object] = {
        "deployment": deployment,
        "environment": environment,
        "permission": permission,
        "proposal_url": proposal_url,
        "freezes": Freeze.objects.active().covering(environment).filter(stops="rollbacks"),
    }
    if not has_internal_access:  # the panel is internal, but everyone who may see releases may see the target
        choice = diagnosis.choice
        context |= {"choice": choice, "risk": choice.risk.redact() if choice.risk else None}
    elif _has_panel(deployment, diagnosis):
        remedies = list_remedies(environment, request.person)
        context["state"] = build_state_panel(
            diagnosis, request.person, proposal_url=proposal_url, remedies=remedies, permission=permission
        )
    return render(request, "detection/failed_verification.html", context)


def _has_panel(deployment: Deployment, diagnosis: Diagnosis) -> bool:
    """Return True while the deployment is live, or while its rollback is making things worse."""
    if deployment.environment.archived_at:
        return False
    step = diagnosis.report.next_step
    return deployment.environment.live_id == deployment.pk or (step is not None and step.rule is Rule.WORSE_RUN)


def _get_deployment_or_404(request: Request, deployment_id: UUID) -> Deployment:
    deployments = Deployment.objects.select_related(
        "environment__service", "environment__live", "environment__response"
    )
    return get_or_404(deployments, request, pk=resolve_deployment_id(deployment_id))
