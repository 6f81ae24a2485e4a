"""The page that lists unreviewed changes, and the request for their review."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.baseline_entries import EntryKind, Selector, select_environment
from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_permissions, may
from apps.approvals.baseline import review
from apps.approvals.baseline.unreviewed import describe_outcomes, list_unreviewed_changes
from apps.approvals.break_glass.rule_review import find_rule_review
from apps.approvals.rules.removed_approvers import works_alone
from apps.approvals.rules.scopes import EnvironmentModel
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


def describe_effect_on(viewer: Person, subject_id: UUID) -> str:
    """Tell the editor of an environment, connection or playbook what its unreviewed changes affect, or return ""."""
    if SEE_INTERNAL not in get_permissions(viewer):
        return ""
    organisation_id = viewer.organisation_id
    selectors = [*select_environment(subject_id), Selector(EntryKind.PLAYBOOK, subject_id)]
    if EnvironmentModel.objects.filter(organisation_id=organisation_id, connections__connection=subject_id).exists():
        selectors = [Selector(EntryKind.CONNECTION)]  # a connection has an entry under each environment that uses it
    changes = [
        change
        for change in list_unreviewed_changes(organisation_id, selectors)
        if change.subject_id == subject_id
        or (change.kind == EntryKind.CONNECTION and change.live and change.live["id"] == str(subject_id))
    ]
    changes.sort(key=lambda change: change.kind != EntryKind.ENVIRONMENT)
    effect = describe_outcomes(organisation_id, [changes])[0] if changes else ""
    return effect and f"{effect} Request a review under Settings → Approval rules → Unreviewed changes."


def _render_list(request: Request, error: ApplicationError | None = None) -> HttpResponse:
    summary = review.build_summary(request.organisation)
    context = {
        "summary": summary,
        "changes": [item for item in summary.items if not item.is_unconfirmed_waiver],
        "waivers": [item for item in summary.items if item.is_unconfirmed_waiver],
        "has_effect": any(item.effect for item in summary.items),
        "may_request": review.may_request_review(request.person) and review.check_reviewer_available(request.person),
        "works_alone": works_alone(request.person),
        "rule_review": find_rule_review(request.person),
        "error": error,
    }
    return render(request, "approvals/unreviewed_changes.html", context, status=error.status if error else 200)
