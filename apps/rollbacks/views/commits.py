"""Fragments that show the commits between two releases. They read stored comparisons and never call a provider."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.views.decorators.http import require_GET

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.exceptions import NotFoundError
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import resolve_deployment_id
from apps.rollbacks.outcomes.commits.builds import get_build_details
from apps.rollbacks.outcomes.commits.code_changes import CodeChanges, find_code_changes
from apps.rollbacks.outcomes.commits.queue import request_comparison
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.states import ComparisonStatus
from apps.rollbacks.views.viewer_context import get_minimal_rollback_or_404
from apps.web.requests import Request

MIN_RETRY_INTERVAL = timedelta(minutes=5)  # before opening the proposal form retries a failed comparison


@require_GET
def code_changes_fragment(request: Request, pk: UUID) -> HttpResponse:
    """The code changes of a run or of its build, polled until they have been fetched."""
    run = get_minimal_rollback_or_404(request, pk)
    if "build" in request.GET:
        return render(request, "rollbacks/_build_details.html", {"rollback": run, "details": get_build_details(run)})
    return render(request, "rollbacks/_code_changes.html", {"rollback": run})


@require_GET
def code_changes_preview(request: Request, environment: UUID) -> HttpResponse:
    """The code changes for the target that is selected in the proposal form. Queues their comparison."""
    environments = Environment.objects.visible_to(request.person).select_related("service", "live", "desired")
    selected_environment = environments.filter(pk=environment).first()
    if selected_environment is None:
        raise NotFoundError("Not found.")
    may_propose(request.person, selected_environment).raise_if_denied()
    code_changes = None
    if may(request.person, SEE_INTERNAL, selected_environment):
        code_changes = _preview(selected_environment, request.GET.get("target", ""), request.GET.get("kind", ""))
    context = {"code_changes": code_changes, "service": selected_environment.service}
    return render(request, "rollbacks/_code_changes_preview.html", {**context, "poll_url": request.get_full_path()})


def _preview(environment: Environment, target_id: str, kind: str) -> CodeChanges | None:
    """Return the stored changes between the live release and the target. Queues a comparison if they are missing."""
    target = _find_target(environment, target_id)
    # A roll-forward replaces the live release. A rollback may instead replace one that is still rolling out.
    live = environment.live if kind == "forward" else environment.rollback_source(target)
    if target is None or live is None or live == target:
        return None
    code_changes = find_code_changes(live, target)
    if code_changes.status not in (ComparisonStatus.READY, ComparisonStatus.NO_REPOSITORY):
        request_comparison(live, target, retry_before=timezone.now() - MIN_RETRY_INTERVAL)
    return code_changes


def _find_target(environment: Environment, target_id: str) -> Deployment | None:
    try:
        return environment.deployments.filter(pk=UUID(resolve_deployment_id(target_id))).first()
    except ValueError:
        return None
