"""Break-glass pages: the history, reviews, and the on/off switch."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.break_glass.history import list_history
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, BreakGlassRule, load_rule
from apps.approvals.break_glass.settings import choose_rule, list_pending_rules
from apps.approvals.models import BreakGlass
from apps.approvals.views.forms import BreakGlassReviewForm, BreakGlassSwitchForm
from apps.core.exceptions import InvalidInputError
from apps.core.forms import clean_or_raise
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_GET
def session_list(request: Request) -> HttpResponse:
    """List the uses and their acknowledgements."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    context = {
        "rows": list_history(request.person),
        "rule": load_rule(request.organisation.pk),
        "may_administer": may(request.person, ADMINISTER),
        "pending_changes": list_pending_rules(request.organisation),
    }
    return render(request, "approvals/break_glass.html", context)


@require_POST
def set_enabled(request: Request) -> HttpResponse:
    page_url = reverse("approvals:break_glass")
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=page_url)
    data = clean_or_raise(BreakGlassSwitchForm(request.POST))
    if not data["allowed"]:
        choose_rule(request.organisation, BreakGlassRule(), by=request.person)
    elif not load_rule(request.organisation.pk).enabled:  # an enabled rule keeps its options
        choose_rule(request.organisation, RECOMMENDED_RULE, by=request.person)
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
