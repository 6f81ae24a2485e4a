"""Views for accepting and declining invitations. They apply to the user, regardless of the current organisation."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import membership
from apps.accounts.models import Person
from apps.accounts.requests import Request, get_user


@never_cache
@require_GET
def list_invitations(request: Request) -> HttpResponse:
    """List the user's pending invitations."""
    return render(request, "accounts/invitations.html", {"invitations": request.invitations})


@require_POST
def accept_invitation(request: Request, person_id: UUID) -> HttpResponse:
    """Join the organisation. A user who is working in another organisation is not switched automatically."""
    person = membership.accept(person_id, by=get_user(request))
    messages.info(request, f"You joined {person.organisation.name}. {_format_switch_hint(request, person)}")
    return redirect("/")


@require_POST
def decline_invitation(request: Request, person_id: UUID) -> HttpResponse:
    person = membership.decline(person_id, by=get_user(request))
    messages.info(
        request, f"You declined the invitation to {person.organisation.name}. An administrator can invite you again."
    )
    return redirect("/")


def _format_switch_hint(request: Request, person: Person) -> str:
    if request.person is None:
        return ""
    return f"You are still viewing {request.organisation.name}. Switch organisations from the user menu."
