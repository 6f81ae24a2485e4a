"""The access review page, where administrators confirm access and set the MFA requirement."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import has_mfa, require_recent_sign_in, set_mfa_required
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.forms import clean_or_raise
from apps.core.list_pages import search_list
from apps.people.access_review import confirmation, listing
from apps.people.access_review.forms import ConfirmationForm, MfaRequirementForm
from apps.web.requests import Request
from apps.web.rest_api import csv_response


@require_GET
def show_review(request: Request) -> HttpResponse:
    """Show the access list and the changes since the last review. `?format=csv` downloads the list."""
    may(request.person, ADMINISTER).raise_if_denied()
    entries = listing.list_access_entries(request.organisation)
    status = confirmation.get_review_status(request.organisation)
    if request.GET.get("format") == "csv":
        filename = f"access-{request.organisation.slug}-{status.quarter}.csv"
        return csv_response(filename, listing.CSV_COLUMNS, listing.iter_csv_rows(entries), downloaded_by=request.person)
    latest_review = status.latest_review
    context = {
        "entries": search_list(request, entries, get_text=listing.get_search_text, singular="user", plural="users"),
        "service_tokens": listing.list_service_tokens(request.organisation),
        "digest": listing.compute_digest(entries),
        "review_status": status,
        "changes": confirmation.list_changes_since(latest_review) if latest_review else [],
        "names_without_mfa": [entry.person.name for entry in entries if entry.is_privileged and not entry.factors],
        "pending_changes": list_pending_changes(request.organisation),
        "mfa_required_since": request.organisation.mfa_required_since,
        "viewer_has_mfa": has_mfa(request.person.user),
    }
    return render(request, "people/access_review.html", context)


@require_POST
def confirm_review(request: Request) -> HttpResponse:
    """Confirm the displayed access list for the current quarter."""
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("people:access_review"))
    reviewed_digest = clean_or_raise(ConfirmationForm(request.POST))["reviewed_digest"]
    review = confirmation.confirm(request.organisation, reviewed_digest=reviewed_digest, by=request.person)
    messages.success(request, f"Access review confirmed for {review.quarter}.")
    return redirect("people:access_review")


@require_POST
def set_mfa_requirement(request: Request) -> HttpResponse:
    """Enable or disable the MFA requirement for people who administer or approve."""
    may(request.person, ADMINISTER).raise_if_denied()
    require_recent_sign_in(request, next_url=reverse("people:access_review"))
    required = clean_or_raise(MfaRequirementForm(request.POST))["mfa_required"]
    organisation = set_mfa_required(request.organisation, required, by=request.person)
    if required:
        messages.success(request, "Two-factor authentication is now required.")
    elif organisation.mfa_required_since is None:  # otherwise the change is waiting for approval
        messages.success(request, "Two-factor authentication is no longer required.")
    return redirect("people:access_review")
