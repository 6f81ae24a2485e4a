"""Break-glass pages: session history and reviews, the on/off switch, and starting a rollback without approval."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import has_recent_sign_in, pop_pending_form, require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import can_see, may, may_in_any_scope
from apps.approvals.break_glass import bypass
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.models import BreakGlass
from apps.approvals.views.approval_requests import get_approval_request
from apps.approvals.views.forms import BreakGlassReviewForm, BreakGlassStartForm, BreakGlassSwitchForm
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.forms import clean_or_raise
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def session_list(request: Request) -> HttpResponse:
    """List all sessions, latest first, with review forms and the administrators' on/off switch."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    sessions = [
        session
        for session in break_glass.get_sessions(request.organisation.pk)
        if can_see(request.person, session.environment)
    ]
    context = {
        "sessions": [(session, break_glass.may_review(request.person, session)) for session in sessions],
        "is_enabled": request.organisation.break_glass_allowed,
        "may_administer": may(request.person, ADMINISTER),
        "duration_minutes": break_glass.DURATION_MINUTES,
        "now": database_now(),
        "pending_changes": list_pending_changes(request.organisation),
    }
    return render(request, "approvals/break_glass.html", context)


@require_POST
def set_enabled(request: Request) -> HttpResponse:
    page_url = reverse("approvals:break_glass")
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=page_url)
    data = clean_or_raise(BreakGlassSwitchForm(request.POST))
    break_glass.set_enabled(request.organisation, by=request.person, allowed=data["allowed"])
    return redirect(page_url)


@require_POST
def review_session(request: Request, pk: UUID) -> HttpResponse:
    session = get_or_404(BreakGlass.objects.all(), request, pk=pk)
    try:
        data = clean_or_raise(BreakGlassReviewForm(request.POST))
        break_glass.review(session, by=request.person, text=data["review"])
    except InvalidInputError as error:
        messages.error(request, error.message)
    return redirect("approvals:break_glass")


@require_GET
def confirm_bypass(request: Request, pk: UUID) -> HttpResponse:
    """Explain starting without approval and show the form, restoring input saved before reauthentication."""
    approval_request = get_approval_request(request, pk)
    start_url = reverse("approvals:start_without_approval", args=[approval_request.pk])
    pending_form = pop_pending_form(request, start_url) or QueryDict()
    permission = bypass.may_bypass_approval(request.person, approval_request, now=database_now())
    active_session = None
    if permission:
        active_session = break_glass.get_active_session(request.person, approval_request.environment_id)
    context = {
        "approval_request": approval_request,
        "permission": permission,
        "active_session": active_session,
        "duration_minutes": break_glass.DURATION_MINUTES,
        "has_recent_sign_in": has_recent_sign_in(request),
        "submitted": {
            "accepts": pending_form.getlist("accepts"),
            "confirm": pending_form.get("confirm", ""),
            "reason": pending_form.get("reason", ""),
        },
    }
    return render(request, "approvals/self_approval.html", context)


@require_POST
def start_without_approval(request: Request, pk: UUID) -> HttpResponse:
    """Start the request without approval. Requires a recent sign-in, even during an open break-glass session."""
    approval_request = get_approval_request(request, pk)
    page_url = reverse("approvals:confirm_bypass", args=[approval_request.pk])
    require_recent_sign_in(request, next_url=page_url)
    try:
        data = clean_or_raise(BreakGlassStartForm(request.POST))
        bypass.start_without_approval(approval_request, by=request.person, **data)
    except InvalidInputError as error:
        messages.error(request, error.message)
        return redirect(page_url)
    return redirect(approval_request.url)
