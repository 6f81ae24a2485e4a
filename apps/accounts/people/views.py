"""People and the roles they hold: find, call, show."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import lifecycle, rest_api
from apps.accounts.form_posts import refuse_into
from apps.accounts.models import Person, Role
from apps.accounts.people import duplicate_accounts, erasure, invitations, pages
from apps.accounts.people.forms import PersonForm
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.reauthentication import require_fresh, take_pending
from apps.accounts.requests import Request
from apps.timeline.exceptions import Unacceptable


@require_GET
def list_people(request: Request) -> HttpResponse:
    """Show everybody, by role."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    return render(request, "accounts/people.html", pages.people(request))


@require_GET
def new_person(request: Request) -> HttpResponse:
    """Show the form that lets somebody in."""
    may(request.person, ADMINISTER).or_refuse()
    left = take_pending(request, reverse("accounts:create_person"))
    form = PersonForm(request.organisation, initial=_initial(left) if left else None)
    return render(request, "accounts/new_person.html", {"form": form})


@require_POST
def create_person(request: Request) -> HttpResponse:
    """Let somebody in and mail them their link."""
    require_fresh(request, back=reverse("accounts:new_person"))
    form = PersonForm(request.organisation, request.POST)
    if form.is_valid():
        with refuse_into(form):
            person = lifecycle.add_person(request.organisation, by=request.person, **form.cleaned_data)
            invitations.invite_and_tell(request, person)
            return redirect("accounts:person", person.pk)
    return render(request, "accounts/new_person.html", {"form": form}, status=400)


@require_GET
def show_person(request: Request, person_id: UUID) -> HttpResponse:
    """Show one person, their roles, and what an administrator can do about them."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    person = rest_api.find(Person.objects.select_related("user"), request, pk=person_id)
    if person.erased_at:
        return render(request, "accounts/erased_person.html", {"shown": person})
    return render(request, "accounts/person.html", pages.person(person, request.person))


@require_POST
def create_holding(request: Request, person_id: UUID) -> HttpResponse:
    """Give a role."""
    person = rest_api.find(Person, request, pk=person_id)
    require_fresh(request, back=reverse("accounts:person", args=[person.pk]))
    role = rest_api.refer(Role, request, "role", slug=request.POST.get("role", ""))
    lifecycle.give_role(person, role, by=request.person)
    return redirect("accounts:person", person.pk)


@require_POST
def create_withdrawal(request: Request, person_id: UUID, slug: str) -> HttpResponse:
    """Take a role."""
    person = rest_api.find(Person, request, pk=person_id)
    require_fresh(request, back=reverse("accounts:person", args=[person.pk]))
    lifecycle.take_role(person, rest_api.find(Role, request, slug=slug), by=request.person)
    return redirect("accounts:person", person.pk)


@require_POST
def create_distinction(request: Request, person_id: UUID) -> HttpResponse:
    """Say that this account and another one, which look alike, belong to two people."""
    person = rest_api.find(Person, request, pk=person_id)
    require_fresh(request, back=reverse("accounts:people"))
    other = rest_api.refer(Person, request, "other", pk=request.POST.get("other", ""))
    if waiting := duplicate_accounts.tell_apart(person, other, by=request.person):
        messages.info(request, waiting.sentence)
    return redirect("accounts:people")


@require_POST
def create_contact(request: Request, person_id: UUID) -> HttpResponse:
    """Keep the number under which somebody is called."""
    person = rest_api.find(Person, request, pk=person_id)
    lifecycle.change_contact(person, phone=request.POST.get("phone", ""), by=request.person)
    return redirect("accounts:person", person.pk)


@require_POST
def create_deactivation(request: Request, person_id: UUID) -> HttpResponse:
    """End a person's access."""
    person = lifecycle.deactivate_person(rest_api.find(Person, request, pk=person_id), by=request.person)
    return redirect("accounts:person", person.pk)


@require_POST
def create_reactivation(request: Request, person_id: UUID) -> HttpResponse:
    """Let a person in again; who never accepted is asked again."""
    person = rest_api.find(Person, request, pk=person_id)
    require_fresh(request, back=reverse("accounts:person", args=[person.pk]))
    back = lifecycle.reactivate_person(person, by=request.person)
    if back.invited:
        invitations.invite_and_tell(request, back)
    return redirect("accounts:person", person.pk)


@require_POST
def create_erasure(request: Request, person_id: UUID) -> HttpResponse:
    """Erase a person for good, once their address was typed."""
    may(request.person, ADMINISTER).or_refuse()
    person = rest_api.find(Person, request, pk=person_id)
    require_fresh(request, back=reverse("accounts:person", args=[person.pk]))
    if request.POST.get("confirm", "").strip().lower() != person.email.lower():
        raise Unacceptable(f"Type {person.email} to erase them. Nothing was changed.", field="confirm")
    erased = erasure.erase(person, by=request.person)
    messages.info(request, f"They are erased. {erased.name} stands where their name was.")
    return redirect("accounts:person", person.pk)


@require_POST
def create_invitation(request: Request, person_id: UUID) -> HttpResponse:
    """Mail the invitation once more."""
    may(request.person, ADMINISTER).or_refuse()
    person = rest_api.find(Person.objects.select_related("user", "organisation"), request, pk=person_id)
    invitations.invite_and_tell(request, person)
    return redirect("accounts:person", person.pk)


def _initial(left: Any) -> dict[str, Any]:
    return {"email": left.get("email", ""), "name": left.get("name", ""), "roles": left.getlist("roles")}
