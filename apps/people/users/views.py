"""Views for listing, inviting and managing people and their roles."""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from uuid import UUID

from django.conf import settings
from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle
from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import PendingChange, describe_waiting_period
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.exceptions import InvalidInputError
from apps.core.forms import capture_form_errors, clean_or_raise
from apps.people.sign_in.allauth_adapter import get_next_url
from apps.people.users import duplicate_accounts, erasure, invitations, invite_links, pages
from apps.people.users.forms import ContactForm, DistinctAccountForm, ErasureForm, PersonForm, RoleAssignmentForm
from apps.web import rest_api
from apps.web.edits import render_conflict, with_edit_lock
from apps.web.lockout import warn_of_lockout
from apps.web.requests import Request


@require_GET
def list_people(request: Request) -> HttpResponse:
    """List users, including invited and deactivated ones."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return render(request, "people/people.html", pages.build_people_context(request))


@require_GET
def new_person(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    form = PersonForm(request.organisation, is_waiting_period=bool(describe_waiting_period(request.person)))
    return render(request, "people/new_person.html", {"form": form})


@require_POST
def create_person(request: Request) -> HttpResponse:
    require_recent_sign_in(request, next_url=reverse("people:new_person"))
    form = PersonForm(request.organisation, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            person = lifecycle.add_person(request.organisation, by=request.person, **form.cleaned_data)
            invitations.send_and_report(request, person)
            return redirect("people:person", person.pk)
    return render(request, "people/new_person.html", {"form": form}, status=400)


@require_GET
def show_person(request: Request, person_id: UUID) -> HttpResponse:
    """Show a person with their roles and the actions available to an administrator."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    person = rest_api.get_or_404(Person.objects.select_related("user"), request, pk=person_id)
    if person.erased_at:
        return render(request, "people/erased_person.html", {"member": person})
    return render(request, "people/person.html", pages.build_person_context(person, request.person))


@require_POST
def assign_role(request: Request, person_id: UUID) -> HttpResponse:
    person = rest_api.get_or_404(Person, request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:person", args=[person.pk]))
    slug = clean_or_raise(RoleAssignmentForm(request.POST))["role"]
    role = rest_api.resolve_reference(Role, request, "role", slug=slug)
    lifecycle.assign_role(person, role, by=request.person)
    return redirect("people:person", person.pk)


@require_POST
def revoke_role(request: Request, person_id: UUID, slug: str) -> HttpResponse:
    person = rest_api.get_or_404(Person, request, pk=person_id)
    person_url = reverse("people:person", args=[person.pk])
    require_recent_sign_in(request, next_url=person_url)
    role = rest_api.get_or_404(Role, request, slug=slug)
    revoke = partial(lifecycle.revoke_role, person, role, by=request.person)
    if warning := warn_of_lockout(request, revoke, action=f"Remove the {role.name} role", cancel_url=person_url):
        return warning
    revoke()
    return redirect("people:person", person.pk)


@require_POST
def mark_distinct(request: Request, person_id: UUID) -> HttpResponse:
    """Mark this account and an apparent duplicate as different people."""
    person = rest_api.get_or_404(Person, request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:people"))
    other_id = clean_or_raise(DistinctAccountForm(request.POST))["other"]
    other_person = rest_api.resolve_reference(Person, request, "other", pk=other_id)
    pending_change = duplicate_accounts.mark_distinct(person, other_person, by=request.person)
    if pending_change:
        messages.info(request, pending_change.message)
    return redirect(get_next_url(request) if "next" in request.POST else "people:people")


@require_POST
@with_edit_lock
def update_contact(request: Request, person_id: UUID) -> HttpResponse:
    person = rest_api.get_or_404(Person, request, pk=person_id)
    if person.pk != request.person.pk:  # a conflict would reveal the number
        may(request.person, ADMINISTER, person).raise_if_denied()
    form = ContactForm(person, request.POST)
    if form.conflicts:
        cancel_url = reverse("people:person", args=[person.pk])
        return render_conflict(request, form, title=f"Phone number of {person.name}", cancel_url=cancel_url)
    phone = clean_or_raise(form)["phone"]
    lifecycle.change_contact(person, phone=phone, by=request.person)
    return redirect("people:person", person.pk)


@require_POST
def deactivate_person(request: Request, person_id: UUID) -> HttpResponse:
    person = rest_api.get_or_404(Person, request, pk=person_id)
    person_url = reverse("people:person", args=[person.pk])
    deactivate = partial(lifecycle.deactivate_person, person, by=request.person)
    if warning := warn_of_lockout(request, deactivate, action=f"Deactivate {person.name}", cancel_url=person_url):
        return warning
    deactivate()
    return redirect("people:person", person.pk)


@require_POST
def reactivate_person(request: Request, person_id: UUID) -> HttpResponse:
    """Reactivate a person, or invite them again if they never accepted."""
    person = rest_api.get_or_404(Person, request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:person", args=[person.pk]))
    updated_person = lifecycle.reactivate_person(person, by=request.person)
    if updated_person.is_invited:
        invitations.send_and_report(request, updated_person)
    return redirect("people:person", person.pk)


@require_POST
def erase_person(request: Request, person_id: UUID) -> HttpResponse:
    """Permanently erase a person. Their email must be entered as confirmation."""
    may(request.person, ADMINISTER).raise_if_denied()
    person = rest_api.get_or_404(Person, request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:person", args=[person.pk]))
    typed_email = clean_or_raise(ErasureForm(request.POST))["confirm"]
    email = person.former_email or person.email
    if typed_email.lower() != email.lower():
        raise InvalidInputError(f"Type {email} to confirm erasing this user. Nothing was changed.", field="confirm")
    if person.active and not erasure.get_denial_reason(person, by=request.person):
        # Deactivation removes the same access, without scanning every table.
        deactivate = partial(lifecycle.deactivate_person, person, by=request.person)
        person_url = reverse("people:person", args=[person.pk])
        if warning := warn_of_lockout(request, deactivate, action=f"Erase {person.name}", cancel_url=person_url):
            return warning
    erased_person = erasure.erase(person, by=request.person)
    messages.info(request, f"User erased. They now appear as {erased_person.name}.")
    return redirect("people:person", person.pk)


@require_POST
def resend_invitation(request: Request, person_id: UUID) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    with transaction.atomic():
        person = lifecycle.lock_person(rest_api.get_or_404(Person, request, pk=person_id))
    invitations.send_and_report(request, person)
    return redirect("people:person", person.pk)


@never_cache
@require_POST
def create_invite_link(request: Request, person_id: UUID) -> HttpResponse:
    """Show an invited person's link, or request the second approval that it needs."""
    may(request.person, ADMINISTER).raise_if_denied()
    person = rest_api.get_or_404(Person.objects.select_related("user"), request, pk=person_id)
    require_recent_sign_in(request, next_url=reverse("people:person", args=[person.pk]))
    url_or_pending_change = invite_links.copy_link(person, by=request.person)
    if isinstance(url_or_pending_change, PendingChange):
        messages.info(request, f"{url_or_pending_change.message} Select “Show invite link” again once it is approved.")
        return redirect("people:person", person.pk)
    context = {
        "member": person,
        "url": url_or_pending_change,
        "is_from_setup": request.GET.get("from") == "setup",
        "has_account": person.user is not None and invite_links.has_account(person.user),
        "expires_at": timezone.now() + timedelta(seconds=settings.PASSWORD_RESET_TIMEOUT),
    }
    return render(request, "people/invite_link.html", context)
