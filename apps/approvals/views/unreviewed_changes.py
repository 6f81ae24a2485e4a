"""The page that lists unreviewed changes, and the request for their review."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.baseline import review
from apps.approvals.rules.removed_approvers import works_alone
from apps.core.exceptions import ApplicationError
from apps.web.requests import Request


@require_GET
def list_changes(request: Request) -> HttpResponse:
    may(request.person, SEE_INTERNAL).raise_if_denied()
    return _render_list(request)


@require_POST
def request_review(request: Request) -> HttpResponse:
    review.may_request_review(request.person).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("rules:unreviewed_changes"))
    changes_hash = request.POST.get("changes_hash", "")
    try:
        pending = review.request_review(request.organisation, by=request.person, changes_hash=changes_hash)
    except ApplicationError as error:
        return _render_list(request, error)
    messages.success(request, f"Review requested from {pending.approvers}." if pending else "Changes approved.")
    return redirect("rules:unreviewed_changes")


def _render_list(request: Request, error: ApplicationError | None = None) -> HttpResponse:
    summary = review.build_summary(request.organisation)
    context = {
        "summary": summary,
        "changes": [item for item in summary.items if not item.is_unconfirmed_waiver],
        "waivers": [item for item in summary.items if item.is_unconfirmed_waiver],
        "has_effect": any(item.effect for item in summary.items),
        "may_request": review.may_request_review(request.person),
        "works_alone": works_alone(request.person),
        "error": error,
    }
    return render(request, "approvals/unreviewed_changes.html", context, status=error.status if error else 200)
