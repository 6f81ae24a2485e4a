"""The page on which administrators look at who has access, confirm it, and demand a second factor."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import mfa_policy
from apps.accounts.access_review import confirmation, listing
from apps.accounts.dual_control import waiting_about
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.accounts.rest_api import csv_answer, search_among


@require_GET
def show_review(request: Request) -> HttpResponse:
    """Show everybody's access and what was changed since it was confirmed; `?format=csv` gives the list as a file."""
    may(request.person, ADMINISTER).or_refuse()
    found = listing.everybody(request.organisation)
    standing = confirmation.standing(request.organisation)
    if request.GET.get("format") == "csv":
        name = f"access-{request.organisation.slug}-{standing.quarter}.csv"
        return csv_answer(name, listing.COLUMNS, listing.lines(found), taken_by=request.person)
    newest = standing.newest
    context = {
        "people": search_among(request, found, says=listing.words_of, one="person", many="people"),
        "services": listing.tokens_of_services(request.organisation),
        "seal": listing.seal_of(found),
        "standing": standing,
        "changes": confirmation.changes_since(newest) if newest else [],
        "without_factor": [one.person.name for one in found if one.decides and not one.factors],
        "waits": waiting_about(request.organisation),
        "demanded_since": request.organisation.second_factor_since,
        "has_factor": mfa_policy.has_factor(request.person.user),
    }
    return render(request, "accounts/access_review.html", context)


@require_POST
def create_confirmation(request: Request) -> HttpResponse:
    """Confirm the list that was shown, for this quarter."""
    may(request.person, ADMINISTER).or_refuse()
    require_fresh(request, back=reverse("accounts:access_review"))
    review = confirmation.confirm(request.organisation, seen=request.POST.get("seen", ""), by=request.person)
    messages.success(request, f"You confirmed who has access, for {review.quarter}.")
    return redirect("accounts:access_review")


@require_POST
def create_demand(request: Request) -> HttpResponse:
    """Demand a second factor of whoever administers or approves, or no longer."""
    may(request.person, ADMINISTER).or_refuse()
    require_fresh(request, back=reverse("accounts:access_review"))
    wanted = request.POST.get("wanted") == "yes"
    organisation = mfa_policy.demand(request.organisation, wanted, by=request.person)
    if wanted or organisation.second_factor_since is None:
        messages.success(request, "A second factor is demanded now." if wanted else "No second factor is demanded now.")
    return redirect("accounts:access_review")
