"""Context for the page shell: navigation, the current person and their pending items."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import cache

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from django.utils.functional import SimpleLazyObject

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import acknowledgements
from apps.approvals.requests.queries import list_awaiting_vote
from apps.demo.access import has_controls
from apps.demo.bar import build_bar
from apps.portal.navigation.links import build_navigation
from apps.portal.navigation.sidebar import build_sidebar
from apps.web.requests import Request
from apps.web.search.query import MAX_QUERY_LENGTH, QUERY_TOO_LONG_MESSAGE
from rollback_portal.distribution import VERSION


@dataclass(frozen=True)
class PendingItem:
    """Something that waits for the person: a vote, an acknowledgement or an invitation."""

    title: str
    url: str
    due_at: datetime | None = None
    expires_at: datetime | None = None
    approval_request: ApprovalRequest | None = None  # set for a vote


def page_shell(request: Request) -> dict[str, object]:
    """Return the context for the layout that surrounds every page. Anonymous requests get no navigation or queries.

    Navigation and pending items are loaded lazily, because page fragments do not render the layout.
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
    pending_items = SimpleLazyObject(lambda: list(_iter_pending_items(person, request)))
    load_sidebar = cache(lambda: build_sidebar(person, request.path))
    return {
        **base_context,
        "shell": {**_get_shell_urls(), "links": _list_demo_links(person)},
        "demo_bar": SimpleLazyObject(lambda: build_bar(request)),
        "person": person,
        "organisation": request.organisation,
        "organisations": [
            {"name": organisation.name, "id": organisation.pk, "current": organisation == request.organisation}
            for organisation in request.organisations
        ],
        "navigation": SimpleLazyObject(
            lambda: build_navigation(person, request.path, lambda: load_sidebar().used_features)
        ),
        "sidebar": SimpleLazyObject(load_sidebar),
        "pending_items": pending_items,
        "search_limit": {"length": MAX_QUERY_LENGTH, "message": QUERY_TOO_LONG_MESSAGE},
    }


def _iter_pending_items(person: Person, request: Request) -> Iterator[PendingItem]:
    for approval in list_awaiting_vote(person, include_own_assistant=True):
        yield PendingItem(
            approval.decision_title, approval.url, approval.current_deadline, approval.expires_at, approval
        )
    for title in acknowledgements.get_pending_for_person(person).values_list("approval_request__title", flat=True):
        url = reverse("approvals:list") + "#debts"  # the anchor of the pending acknowledgements
        yield PendingItem(f"Acknowledge: {title}", url)
    for invitee in request.invitations:
        yield PendingItem(f"Invitation to join {invitee.organisation.name}", reverse("people:invitations"))


def _get_shell_urls() -> dict[str, str]:
    return {
        "home_url": reverse("incidents:home"),
        "profile_url": reverse("people:profile"),
        "switch_url": reverse("people:switch_organisation"),
        "sign_out_url": reverse("account_logout"),
        "sign_in_url": reverse("account_login"),
    }


def _list_demo_links(person: Person) -> list[dict[str, str]]:
    if not has_controls(person):
        return []
    return [{"title": "Demo controls", "url": reverse("demo:controls"), "icon": "settings"}]
