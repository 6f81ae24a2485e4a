"""Views for accepting and declining invitations. They apply to the user, regardless of the current organisation."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.contrib.auth.views import redirect_to_login
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts import membership
from apps.accounts.models import Person
from apps.core.exceptions import ForbiddenError, NotFoundError
from apps.people.sign_in.views import sign_in_with_password
from apps.people.users import invite_links
from apps.people.users.forms import WelcomeForm
from apps.web.requests import Request, get_user


@login_not_required
@never_cache
@sensitive_post_parameters("password")
@require_http_methods(["GET", "POST"])
def welcome(request: HttpRequest, secret: str) -> HttpResponse:
    """Show the invitation behind an invite link. A POST sets the password, accepts it and signs the user in."""
    try:
        link = invite_links.get_valid_link(secret)
    except NotFoundError as error:
        return render(request, "people/welcome.html", {"error": error}, status=404)
    # An account is unverified only if it was set up through an earlier link that was copied instead of emailed.
    is_already_set_up = link.user.is_email_unverified
    if is_already_set_up:  # require a normal sign-in, so that this link cannot bypass its password and 2FA
        if not request.user.is_authenticated:
            return redirect_to_login(request.path)
        if request.user != link.user:
            raise ForbiddenError(f"Sign out, then sign in as {link.user.sign_in_email} to accept this invitation.")

    form = WelcomeForm(link.user, request.POST if request.method == "POST" else None)
    if form.is_valid():
        invite_links.redeem(secret, password=form.cleaned_data["password"])
        return sign_in_with_password(request, link.user.email, form.cleaned_data["password"], reverse("incidents:home"))
    context = {**invite_links.describe_invitation(link.person), "link": link, "form": form}
    return render(request, "people/welcome.html", context, status=400 if form.is_bound else 200)


@never_cache
@require_GET
def list_invitations(request: Request) -> HttpResponse:
    invitations = [(person, invite_links.describe_invitation(person)) for person in request.invitations]
    return render(request, "people/invitations.html", {"invitations": invitations})


@require_POST
def accept_invitation(request: Request, person_id: UUID) -> HttpResponse:
    """Join the organisation. A user who is working in another organisation is not switched automatically."""
    person = membership.accept(person_id, by=get_user(request))
    messages.info(request, f"You joined {person.organisation.name}. {_format_switch_hint(request, person)}")
    return redirect("incidents:home")


@require_POST
def decline_invitation(request: Request, person_id: UUID) -> HttpResponse:
    person = membership.decline(person_id, by=get_user(request))
    messages.info(
        request, f"You declined the invitation to {person.organisation.name}. An administrator can invite you again."
    )
    return redirect("incidents:home")


def _format_switch_hint(request: Request, person: Person) -> str:
    if request.person is None:
        return ""
    return f"You are still viewing {request.organisation.name}. Switch organisations from the user menu."
