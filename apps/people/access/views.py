"""Administrator views for SSO group mappings, service tokens and MFA resets."""

from __future__ import annotations

from copy import copy
from functools import partial
from uuid import UUID

from django.conf import settings
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.accounts.models import GroupMapping, Person, Role, Token
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.forms import capture_form_errors
from apps.people.access import tokens
from apps.people.access.forms import MappingForm, ServiceTokenForm
from apps.people.roles import directory_groups
from apps.people.sign_in import mfa
from apps.web import rest_api
from apps.web.lockout import warn_of_lockout
from apps.web.requests import Request


@require_http_methods(["GET", "POST"])
def group_mappings(request: Request) -> HttpResponse:
    """List the group mappings; a POST adds one."""
    may(request.person, ADMINISTER).raise_if_denied()
    form = MappingForm(request.organisation, request.POST if request.method == "POST" else None)
    if request.method == "POST":
        require_recent_sign_in(request, next_url=request.path)
        if form.is_valid():
            role = rest_api.resolve_reference(Role, request, "role", slug=form.cleaned_data["role"])
            with capture_form_errors(form):
                directory_groups.add_mapping(
                    request.organisation, group=form.cleaned_data["group"], role=role, by=request.person
                )
                return redirect("people:groups")
    mappings = GroupMapping.objects.filter(organisation=request.organisation).select_related("role").order_by("group")
    context = {"mappings": mappings, "form": form, "sso_provider": settings.SINGLE_SIGN_ON}
    context["pending_changes"] = list_pending_changes(request.organisation)
    return render(request, "people/groups.html", context, status=400 if request.method == "POST" else 200)


@require_POST
def remove_group_mapping(request: Request, mapping_id: UUID) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    mapping = rest_api.get_or_404(GroupMapping.objects.select_related("role"), request, pk=mapping_id)
    require_recent_sign_in(request, next_url=reverse("people:groups"))
    trial = partial(directory_groups.remove_mapping, copy(mapping), by=request.person)  # deleting clears the ID
    if warning := warn_of_lockout(
        request, trial, action="Remove the group mapping", cancel_url=reverse("people:groups")
    ):
        return warning
    directory_groups.remove_mapping(mapping, by=request.person)
    return redirect("people:groups")


@never_cache
@require_http_methods(["GET", "POST"])
def service_tokens(request: Request) -> HttpResponse:
    """List the service tokens; a POST creates one and shows its secret once."""
    may(request.person, ADMINISTER).raise_if_denied()
    form = ServiceTokenForm(request.POST if request.method == "POST" else None)
    if request.method != "POST":
        return _render_service_tokens(request, form)
    require_recent_sign_in(request, next_url=request.path)
    if form.is_valid():
        with capture_form_errors(form):
            token, secret = tokens.create_token(
                request.organisation,
                person=None,
                name=form.cleaned_data["name"],
                scopes=form.cleaned_data["scopes"],
                expires_at=form.get_expiry(),
                by=request.person,
            )
            return _render_service_tokens(request, ServiceTokenForm(), status=201, new_token=token, secret=secret)
    return _render_service_tokens(request, form, status=400)


def _render_service_tokens(
    request: Request, form: ServiceTokenForm, status: int = 200, **extra: object
) -> HttpResponse:
    token_list = Token.objects.filter(organisation=request.organisation, person=None).order_by("-created_at")
    context = {"tokens": token_list, "form": form, **extra}
    return render(request, "people/service_tokens.html", context, status=status)


@require_POST
def revoke_service_token(request: Request, token_id: UUID) -> HttpResponse:
    """Revoke a service token or another person's token."""
    may(request.person, ADMINISTER).raise_if_denied()
    token = rest_api.get_or_404(Token, request, pk=token_id)
    tokens.revoke_token(token, by=request.person)
    messages.info(request, f"Token {token.name} revoked.")
    if token.person_id is not None:
        return redirect("people:person", token.person_id)
    return redirect("people:service_tokens")


@require_POST
def reset_mfa(request: Request, person_id: UUID) -> HttpResponse:
    """Remove all MFA factors of a person who has lost them."""
    may(request.person, ADMINISTER).raise_if_denied()
    person = rest_api.get_or_404(Person.objects.select_related("user"), request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:person", args=[person.pk]))
    mfa.reset_factors(person, by=request.person)
    messages.info(
        request,
        f"Two-factor authentication was reset for {person.name}. They were signed out of all sessions and can now "
        "sign in with only their password.",
    )
    return redirect("people:person", person.pk)
