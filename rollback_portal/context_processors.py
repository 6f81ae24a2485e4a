"""Context for the page shell: navigation, the current person and their pending items."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from apps.accounts.models import Person
from apps.accounts.requests import Request
from apps.accounts.search.query import QUERY_TOO_LONG_MESSAGE
from apps.approvals.requests import acknowledgements, lifecycle
from apps.core.pickers.picker import MAX_QUERY_LENGTH
from apps.demo.access import has_controls
from rollback_portal.distribution import VERSION
from rollback_portal.menu import build_menu, build_section_tabs


def page_shell(request: Request) -> dict[str, Any]:
    """Return the shell's context. Anonymous requests get no navigation and run no query.

    Pending items are loaded lazily, because fragments do not render the shell.
    """
    person = getattr(request, "person", None)
    base_context = {
        "demo": settings.MODE == "demo",
        "now": timezone.now(),
        "shell": _get_shell_urls(),
        "version": VERSION,
    }
    if person is None:
        return base_context
    menu = build_menu(person, request.path)
    pending_items = SimpleLazyObject(
        lambda: [*_list_pending_items(person), *map(_serialize_invitation, request.invitations)]
    )
    return {
        **base_context,
        "shell": {**_get_shell_urls(), "links": _list_demo_links(person)},
        "person": person,
        "organisation": request.organisation,
        "organisations": [
            _serialize_organisation_choice(organisation, request.organisation) for organisation in request.organisations
        ],
        "nav": menu,
        "mobile_nav": SimpleLazyObject(lambda: _sort_approvals_first(menu) if pending_items else menu),
        "section_tabs": build_section_tabs(person, request.path),
        "pending_items": pending_items,
        "search_limit": {"length": MAX_QUERY_LENGTH, "message": QUERY_TOO_LONG_MESSAGE},
    }


def _list_pending_items(person: Person) -> list[dict[str, Any]]:
    return [
        *map(_serialize_approval_request, lifecycle.list_awaiting_vote(person)),
        *map(_serialize_acknowledgement, acknowledgements.get_pending_for_person(person)),
    ]


def _sort_approvals_first(menu: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return sorted(menu, key=lambda section: section["title"] != "Approvals")


def _serialize_approval_request(approval_request: Any) -> dict[str, Any]:
    deadlines = {"due_at": approval_request.current_deadline, "expires_at": approval_request.expires_at}
    return {"title": approval_request.decision_title, "url": approval_request.url, **deadlines}


def _serialize_acknowledgement(acknowledgement: Any) -> dict[str, Any]:
    url = f"{reverse('approvals:questions')}#debts"
    return {"title": f"Acknowledge: {acknowledgement.approval_request.title}", "url": url, "due_at": None}


def _serialize_invitation(invitee: Person) -> dict[str, Any]:
    return {
        "title": f"Invitation to join {invitee.organisation.name}",
        "url": reverse("accounts:invitations"),
        "due_at": None,
    }


def _get_shell_urls() -> dict[str, str]:
    return {
        "home_url": reverse("incidents:home"),
        "profile_url": reverse("accounts:profile"),
        "switch_url": reverse("accounts:switch"),
        "sign_out_url": reverse("account_logout"),
        "sign_in_url": reverse("account_login"),
    }


def _list_demo_links(person: Person) -> list[dict[str, str]]:
    if not has_controls(person):
        return []
    return [{"title": "Demo controls", "url": reverse("demo:controls"), "icon": "settings"}]


def _serialize_organisation_choice(organisation: Any, current: Any) -> dict[str, Any]:
    return {"name": organisation.name, "id": organisation.pk, "current": organisation == current}
