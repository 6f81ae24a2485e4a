"""Views for listing and creating freezes, and for requesting that one is lifted."""

from __future__ import annotations

from dataclasses import dataclass

from django.db.models import QuerySet
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.reauthentication import require_recent_sign_in
from apps.accounts.requests import Request
from apps.accounts.rest_api import paginate_history
from apps.accounts.visibility import can_see, filter_by_visibility, filter_visible_to
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import may_vote
from apps.approvals.states import ApprovalState
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError, PermissionResult
from apps.deployments import lifecycle, permissions
from apps.deployments.freezes.kill_switch import format_scope
from apps.deployments.freezes.shared_accounts import attach_shared_connections
from apps.deployments.models import Freeze, Pin
from apps.rollbacks.blocked_runs import (
    BlockedRun,
    filter_blocked_by,
    list_freezable_runs,
    list_resuming_runs,
)
from apps.rollbacks.views.freeze_forms import FreezeForm, LiftFreezeForm

MAX_LIFTED_FREEZES = 20


@dataclass(frozen=True)
class FreezeRow:
    """An active freeze, with the actions available to the viewer."""

    freeze: Freeze
    scope_label: str
    approval_request: ApprovalRequest | None
    vote_permission: PermissionResult | None
    held_runs: list[BlockedRun]
    resuming_runs: list[BlockedRun]


def _list_visible_unfinished_runs(request: Request) -> list[BlockedRun]:
    """Return the rollbacks that a freeze could block, if the user can see any of their environments."""
    return [
        run
        for run in list_freezable_runs(request.organisation.pk)
        if any(can_see(request.person, environment) for environment in run.environments)
    ]


@require_http_methods(["GET", "POST"])
def freeze_list(request: Request) -> HttpResponse:
    """List the freezes, which block rollbacks, and the pins, which block deployments. A POST creates a freeze."""
    permissions.may_see_freezes(request.person).raise_if_denied()
    form = FreezeForm(request.person, request.POST or None, initial=request.GET.dict())
    if form.is_valid() and form.create():
        return redirect("freezes:list")

    visible_freezes = Freeze.objects.visible_to(request.person).select_related(
        "service", "environment__service", "created_by", "lifted_by", "approval_request__requester"
    )
    active = attach_shared_connections(list(visible_freezes.active().order_by("-created_at")))
    unfinished_runs = _list_visible_unfinished_runs(request) if active else []
    context = {
        "form": form,
        "freeze_rows": [_build_row(request, freeze, unfinished_runs, active) for freeze in active],
        "lifted_freezes": visible_freezes.exclude(lifted_at=None).order_by("-lifted_at")[:MAX_LIFTED_FREEZES],
        "pins": paginate_history(request, _get_active_pins(request), order="-since"),
        "may_freeze": permissions.may_freeze_somewhere(request.person),
        "may_request_lift": permissions.may_request_lift(request.person),
    }
    return render(request, "rollbacks/freezes.html", context, status=422 if form.is_bound else 200)


@require_POST
def request_lift(request: Request, freeze_id: str) -> HttpResponse:
    """Request a second person's approval to lift a freeze."""
    freeze = _get_freeze_or_404(request, freeze_id)
    require_recent_sign_in(request, next_url=reverse("freezes:list"))
    form = LiftFreezeForm(request.POST)
    if not form.is_valid():
        raise InvalidInputError("Enter a reason for lifting the freeze. Nothing was changed.", field="reason")
    lifecycle.request_lift(freeze, by=request.person, reason=form.cleaned_data["reason"])
    return redirect("freezes:list")


def _build_row(
    request: Request, freeze: Freeze, unfinished_runs: list[BlockedRun], active_freezes: list[Freeze]
) -> FreezeRow:
    """Return a freeze with its open lift request, the runs that it blocks, and those that lifting it would resume."""
    lift_request = None
    if freeze.approval_request and freeze.approval_request.state == ApprovalState.OPEN:
        lift_request = freeze.approval_request
    vote_permission = may_vote(request.person, lift_request, now=database_now()) if lift_request else None
    blocked_runs = filter_blocked_by(freeze, unfinished_runs)
    resuming_runs = list_resuming_runs(freeze, unfinished_runs, active_freezes)
    return FreezeRow(freeze, format_scope(freeze), lift_request, vote_permission, blocked_runs, resuming_runs)


def _get_active_pins(request: Request) -> QuerySet[Pin]:
    """Return the release blocks left by rollbacks, as far as the viewer sees them on the service pages."""
    pins = filter_visible_to(Pin.objects.filter(lifted_at=None), request.person)
    pins = filter_by_visibility(pins, permissions.get_release_visibility(request.person))
    return pins.select_related("environment__service", "deployment")


def _get_freeze_or_404(request: Request, freeze_id: str) -> Freeze:
    visible_freezes = Freeze.objects.visible_to(request.person).select_related("approval_request")
    return get_object_or_404(visible_freezes, pk=freeze_id)
