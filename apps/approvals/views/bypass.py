"""The page on which a responder grants a request with break-glass."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import (
    pop_pending_form,
    require_recent_sign_in,
    save_pending_form,
)
from apps.approvals.break_glass import bypass
from apps.approvals.break_glass.lifecycle import get_last_reason
from apps.approvals.requests.handlers import get_facts
from apps.approvals.rules.vocabulary import START_KIND
from apps.approvals.views.approval_requests import get_approval_request
from apps.approvals.views.forms import BreakGlassStartForm
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.forms import clean_or_raise
from apps.people.sign_in import verify_inline_password
from apps.web.requests import Request


@require_GET
def confirm_bypass(request: Request, pk: UUID) -> HttpResponse:
    """Explain acting without approval and show the form, restoring the input of a submission that was not applied."""
    approval_request = get_approval_request(request, pk)
    pending_form = pop_pending_form(request, reverse("approvals:start_without_approval", args=[pk])) or QueryDict()
    planned = bypass.plan_bypass(request.person, approval_request, now=database_now())
    is_start = approval_request.kind == START_KIND
    last_reason = get_last_reason(request.person, planned.first_action) if planned.permission else ""
    context = {
        "approval_request": approval_request,
        "bypass": planned,
        "verb": "start" if is_start else "continue",
        "facts": [] if is_start else get_facts(approval_request),
        "return_url": request.path,
        "error_field": pending_form.get("error_field", ""),
        "error_message": pending_form.get("error_message", ""),
        "submitted": {
            "accepts": pending_form.getlist("accepts"),
            "confirm": pending_form.get("confirm", ""),
            "reason": pending_form.get("reason", last_reason),
        },
    }
    return render(request, "approvals/bypass.html", context)


@sensitive_post_parameters("password")
@require_POST
def start_without_approval(request: Request, pk: UUID) -> HttpResponse:
    """Grant the request without approval. Requires a recent sign-in."""
    approval_request = get_approval_request(request, pk)
    page_url = reverse("approvals:confirm_bypass", args=[approval_request.pk])
    try:
        if password_error := verify_inline_password(request):
            raise InvalidInputError(password_error, field="password")
        require_recent_sign_in(request, next_url=page_url)
        data = clean_or_raise(BreakGlassStartForm(request.POST))
        bypass.start_without_approval(approval_request, by=request.person, **data)
    except InvalidInputError as error:
        messages.error(request, error.message)
        save_pending_form(request, error_field=str(error.extra.get("field", "")), error_message=error.message)
        return redirect(page_url)
    return redirect(approval_request.url)
