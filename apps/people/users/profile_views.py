"""Views for the user's own profile: name, time zone, tokens, sessions and current organisation."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle
from apps.accounts.authentication import (
    end_other_sessions,
    require_recent_sign_in,
    rotate_session_key,
)
from apps.accounts.models import Person, Token
from apps.core.forms import capture_form_errors
from apps.people.access import tokens
from apps.people.access.forms import TokenForm
from apps.people.users import pages
from apps.people.users.forms import DetailsForm, OrganisationSwitchForm
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.middleware import remember_organisation
from apps.web.requests import Request
from rollback_portal.text import format_count


@require_GET
def show_profile(request: Request) -> HttpResponse:
    return _render_profile(request)


@require_POST
@with_edit_lock
def update_details(request: Request) -> HttpResponse:
    person = Person.objects.select_related("user").get(pk=request.person.pk)  # reload it under the lock
    form = DetailsForm(person, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            lifecycle.change_details(request.person, by=request.person, **form.cleaned_data)
            messages.info(request, "Profile saved.")
            return redirect("people:profile")
    return _render_profile(request, status=400, details_form=form)


@require_POST
def create_token(request: Request) -> HttpResponse:
    """Create a token and show its secret once."""
    require_recent_sign_in(request, next_url=reverse("people:profile"))
    form = TokenForm(request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            token, secret = tokens.create_token(
                request.organisation,
                person=request.person,
                name=form.cleaned_data["name"],
                scopes=form.cleaned_data["scopes"],
                expires_at=form.get_expiry(),
                by=request.person,
            )
            return _render_profile(request, status=201, new_token=token, secret=secret)
    return _render_profile(request, status=400, token_form=form)


@require_POST
def revoke_token(request: Request, token_id: UUID) -> HttpResponse:
    """Revoke one of the user's own tokens."""
    token = rest_api.get_or_404(Token.objects.filter(person=request.person), request, pk=token_id)
    tokens.revoke_token(token, by=request.person)
    messages.info(request, f"Token {token.name} revoked.")
    return redirect("people:profile")


@require_POST
def revoke_other_sessions(request: Request) -> HttpResponse:
    revoked_count = end_other_sessions(request)
    messages.info(request, f"Signed out of {format_count(revoked_count, 'other session')}.")
    return redirect("people:profile")


@require_POST
def switch_organisation(request: Request) -> HttpResponse:
    """Switch to another of the user's organisations and rotate the session key."""
    form = OrganisationSwitchForm(request.POST)
    selected_id = form.cleaned_data["organisation"] if form.is_valid() else None
    for organisation in request.organisations:
        if str(organisation.pk) == selected_id:
            remember_organisation(request, organisation.pk)
            rotate_session_key(request)
    return redirect("incidents:home")


def _render_profile(request: Request, *, status: int = 200, **extra_context: object) -> HttpResponse:
    person = request.person
    context = {
        "details_form": DetailsForm(person),
        "token_form": TokenForm(),
        **pages.build_profile_context(person),
        **extra_context,
    }
    return render(request, "people/profile.html", context, status=status)
