"""What every page shows around its content: where one is, who one is, and what waits for one."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from apps.accounts.models import Person
from apps.accounts.requests import Request
from apps.approvals.requests import acknowledgements, lifecycle
from rollback_portal.distribution import VERSION
from rollback_portal.menu import menu_of, pages_beside


def frame(request: Request) -> dict[str, Any]:
    """Return the shell's context. Where nobody is signed in there is no navigation, and no query.

    What waits is looked up where it is shown: a fragment has no shell.
    """
    person = getattr(request, "person", None)
    always = {"demo": settings.MODE == "demo", "now": timezone.now(), "shell": _shell(), "version": VERSION}
    if person is None:
        return always
    menu = menu_of(person, request.path)
    waiting = SimpleLazyObject(lambda: [*_waiting(person), *map(_invitation, request.invitations)])
    return {
        **always,
        "person": person,
        "organisation": request.organisation,
        "organisations": [_choice(each, request.organisation) for each in request.organisations],
        "nav": menu,
        "nav_on_phones": SimpleLazyObject(lambda: _approvals_first(menu) if waiting else menu),
        "pages_beside": pages_beside(person, request.path),
        "waiting": waiting,
    }


def _waiting(person: Person) -> list[dict[str, Any]]:
    return [*map(_question, lifecycle.waiting_for(person)), *map(_debt, acknowledgements.owed_to(person))]


def _approvals_first(menu: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return sorted(menu, key=lambda room: room["title"] != "Approvals")


def _question(question: Any) -> dict[str, Any]:
    until = {"due_at": question.clock_until, "expires_at": question.expires_at}
    return {"title": question.title, "url": question.url, **until}


def _debt(debt: Any) -> dict[str, Any]:
    url = f"{reverse('approvals:questions')}#debts"
    return {"title": f"Acknowledge: {debt.question.title}", "url": url, "due_at": None}


def _invitation(asked: Person) -> dict[str, Any]:
    return {"title": f"{asked.organisation.name} invites you", "url": reverse("accounts:invitations"), "due_at": None}


def _shell() -> dict[str, str]:
    return {
        "home_url": "/",
        "profile_url": reverse("accounts:profile"),
        "switch_url": reverse("accounts:switch"),
        "sign_out_url": reverse("account_logout"),
        "sign_in_url": reverse("account_login"),
    }


def _choice(organisation: Any, current: Any) -> dict[str, Any]:
    return {"name": organisation.name, "id": organisation.pk, "current": organisation == current}
