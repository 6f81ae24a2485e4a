"""Views for listing and creating freezes, and for requesting that one is lifted."""

from __future__ import annotations

from dataclasses import dataclass

from django.contrib import messages
from django.db.models import DateTimeField, Q, QuerySet
from django.db.models.functions import Coalesce
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permissions import can_see, filter_by_visibility, filter_visible_to
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import may_vote
from apps.approvals.requests import Fact, get_facts
from apps.approvals.rules import find_requiring_redeployment_approval
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError, PermissionResult
from apps.core.local_times import show_dst_notes
from apps.deployments import permissions, services
from apps.deployments.freezes import (
    LiftOptions,
    attach_shared_connections,
    cancel_own_freeze,
    format_lift_extent,
    format_scope,
    load_lift_options,
)
from apps.deployments.models import Freeze, FreezeState, Occurrence, Pin
from apps.playbooks.permissions import may_read
from apps.rollbacks.blocked_runs import BlockedRun, filter_blocked_by, list_freezable_runs, list_resuming_runs
from apps.rollbacks.views.freeze_forms import FreezeForm, LiftFreezeForm
from apps.web.requests import Request
from apps.web.rest_api import paginate_history

MAX_PAST_FREEZES = 20
MAX_LIFTED_OCCURRENCES = 3


@dataclass(frozen=True)
class FreezeRow:
    """An active or scheduled freeze, with the actions available to the viewer."""

    freeze: Freeze
    scope_label: str
    approval_request: ApprovalRequest | None
    vote_permission: PermissionResult | None
    held_runs: list[BlockedRun]
    resuming_runs: list[BlockedRun]
    occurrence: Occurrence
    is_active: bool
    may_cancel: bool
    lift_options: LiftOptions | None  # None if the viewer may not request a lift

    @property
    def period(self) -> str:
        return self.freeze.schedule.format_occurrence(self.occurrence)

    @property
    def lifted_starts(self) -> list[str]:
        """The starts of the latest occurrences that were lifted."""
        latest = sorted(self.freeze.lifted_occurrences)[-MAX_LIFTED_OCCURRENCES:]
        return [self.freeze.schedule.format_time(start) for start in latest]

    @property
    def lift_facts(self) -> list[Fact]:
        return list(get_facts(self.approval_request)) if self.approval_request else []

    @property
    def lift_extent(self) -> str:
        return format_lift_extent(self.freeze, self.freeze.occurrence_to_lift)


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
    if request.method == "POST":
        return _create_freeze(request)

    visible_freezes = Freeze.objects.visible_to(request.person).select_related(
        "service", "environment__service", "created_by", "lifted_by", "approval_request__requester"
    )
    visible_freezes = filter_by_visibility(visible_freezes, permissions.get_freeze_visibility(request.person))
    rows = _build_rows(request, list(visible_freezes.active().order_by("-created_at")))
    scheduled_rows = [row for row in rows if not row.is_active]
    past_freezes = visible_freezes.exclude(pk__in=[row.freeze.pk for row in rows])
    ended_at = Coalesce("lifted_at", "repeat_until", "ends_at", output_field=DateTimeField())
    context = {
        "freeze_rows": [row for row in rows if row.is_active],
        "scheduled_rows": sorted(scheduled_rows, key=lambda row: row.occurrence.starts_at),
        "past_freezes": past_freezes.order_by(ended_at.desc())[:MAX_PAST_FREEZES],
        "may_subscribe": may_read(request.person),
        "pins": paginate_history(request, _get_active_pins(request), order="-since"),
        "may_freeze": permissions.may_freeze_somewhere(request.person),
    }
    return render(request, "rollbacks/freezes.html", context)


@require_GET
def new_freeze(request: Request) -> HttpResponse:
    """Show the form for a freeze. The query string can prefill it."""
    permissions.may_freeze_somewhere(request.person).raise_if_denied()
    form = FreezeForm(request.person, None, initial=request.GET.dict())
    return render(request, "rollbacks/new_freeze.html", {"form": form})


def _create_freeze(request: Request) -> HttpResponse:
    permissions.may_freeze_somewhere(request.person).raise_if_denied()
    form = FreezeForm(request.person, request.POST)
    if form.is_valid() and form.create():
        show_dst_notes(request, form)
        return redirect("freezes:list")
    return render(request, "rollbacks/new_freeze.html", {"form": form}, status=422)


@require_POST
def request_lift(request: Request, freeze_id: str) -> HttpResponse:
    """Lift a freeze, request approval for that, or continue to the break-glass page."""
    freeze = _get_freeze_or_404(request, freeze_id)
    require_recent_sign_in(request, next_url=reverse("freezes:list"))
    form = LiftFreezeForm(request.POST)
    if "reason" in form.errors:
        raise InvalidInputError("Enter a reason for lifting the freeze. Nothing was changed.", field="reason")
    if not form.is_valid():
        raise InvalidInputError("Invalid occurrence. Nothing was changed. Reload the page.", field="occurrence")
    approval_request = services.request_lift(
        freeze,
        by=request.person,
        reason=form.cleaned_data["reason"],
        series=form.cleaned_data["series"],
        occurrence_start=form.cleaned_data["occurrence"],
    )
    if approval_request.is_self_approval:
        messages.success(request, "Freeze lifted.")
    elif form.cleaned_data["break_glass"]:
        return redirect("approvals:confirm_bypass", approval_request.pk)
    return redirect("freezes:list")


@require_POST
def cancel_freeze(request: Request, freeze_id: str) -> HttpResponse:
    """Cancel one's own freeze before it starts."""
    freeze = _get_freeze_or_404(request, freeze_id)
    require_recent_sign_in(request, next_url=reverse("freezes:list"))
    cancel_own_freeze(freeze, by=request.person, reason=request.POST.get("reason", ""))
    messages.success(request, "Freeze cancelled.")
    return redirect("freezes:list")


def _build_rows(request: Request, freezes: list[Freeze]) -> list[FreezeRow]:
    """Return a row for each freeze that has not ended."""
    if not freezes:
        return []
    now = database_now()
    # A rollback freeze also blocks other environments' connections to the same provider account.
    rollback_freezes = attach_shared_connections([freeze for freeze in freezes if freeze.stops == "rollbacks"])
    unfinished_runs = _list_visible_unfinished_runs(request) if rollback_freezes else []
    liftable = [
        freeze
        for freeze in freezes
        if freeze.get_occurrence(now) and permissions.may_request_lift(request.person, freeze)
    ]
    options_by_freeze = dict(zip(liftable, load_lift_options(request.person, liftable, now), strict=True))
    rows = []
    for freeze in freezes:
        occurrence = freeze.get_occurrence(now)  # its current or next period
        if occurrence is None:
            continue
        lift_request = freeze.get_open_lift_request(now)
        vote_permission = may_vote(request.person, lift_request, now=now) if lift_request else None
        lift_options = options_by_freeze.get(freeze)
        if lift_options and lift_options.replaces_request and not vote_permission:
            lift_request = None  # offer the lift itself
        row = FreezeRow(
            freeze=freeze,
            scope_label=format_scope(freeze),
            approval_request=lift_request,
            vote_permission=vote_permission,
            lift_options=lift_options,
            held_runs=filter_blocked_by(freeze, unfinished_runs),
            resuming_runs=list_resuming_runs(freeze, unfinished_runs, rollback_freezes),
            occurrence=occurrence,
            is_active=freeze.get_state(now) == FreezeState.ACTIVE,
            may_cancel=bool(permissions.may_cancel_freeze(request.person, freeze, now)),
        )
        rows.append(row)
    return rows


def _get_active_pins(request: Request) -> QuerySet[Pin]:
    """Return the release blocks left by rollbacks, as far as the viewer sees them on the service pages."""
    pins = filter_visible_to(Pin.objects.filter(lifted_at=None), request.person)
    pins = filter_by_visibility(pins, permissions.get_release_visibility(request.person))
    unenforced_pins = pins.exclude(is_enforced_by_provider=True).select_related("environment")
    gated_ids = find_requiring_redeployment_approval([pin.environment for pin in unenforced_pins])
    awaits_fix = ~Q(environment__stored_fix_blocks=[])
    pins = pins.filter(Q(is_enforced_by_provider=True) | Q(environment__in=gated_ids) | awaits_fix)
    return pins.select_related("environment__service", "deployment")


def _get_freeze_or_404(request: Request, freeze_id: str) -> Freeze:
    visible_freezes = Freeze.objects.visible_to(request.person).select_related("approval_request")
    return get_object_or_404(visible_freezes, pk=freeze_id)
