"""What the pages of people and profiles show."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.db.models import QuerySet
from django.utils import timezone

from apps.accounts import sessions
from apps.accounts.access_review import confirmation
from apps.accounts.dual_control import waiting_about
from apps.accounts.models import Membership, Person, Role, Token
from apps.accounts.on_call.schedule import on_call
from apps.accounts.people import duplicate_accounts, erasure
from apps.accounts.permission_codes import ADMINISTER, DEEDS, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api import ListPage, search, search_among
from apps.accounts.roles import pages as roles
from apps.accounts.sign_in import second_factors

Part = Callable[[Person], dict[str, Any]]
PROFILE_PARTS: dict[str, Part] = {}  # template → what it shows


def add_to_profile(template: str, shows: Part) -> None:
    """Show a part of another app on one's own profile, and to administrators; called from that app's ready()."""
    PROFILE_PARTS[template] = shows


def people(request: Request) -> dict[str, Any]:
    """Return every role with its people and what is missing, those without a role, and those who left.

    `found` is everybody whom a search finds, whatever they hold.
    """
    viewer = request.person
    everybody = Person.objects.filter(organisation=viewer.organisation, erased_at=None).order_by("name", "pk")
    found = _some(request, everybody.prefetch_related("roles").distinct(), "page")
    context = {
        "found": found,
        "on_call": on_call(viewer.organisation_id),
        "may_administer": may(viewer, ADMINISTER),
        "review": confirmation.standing(viewer.organisation) if may(viewer, ADMINISTER) else None,
    }
    return context if found.sought else {**context, **_by_role(request, everybody)}


def _by_role(request: Request, everybody: QuerySet[Person]) -> dict[str, Any]:
    told, invited = roles.overview(request.person), Membership.INVITED
    without = everybody.filter(active=True, holdings=None)
    away = everybody.filter(active=False).exclude(membership=invited)
    return {
        "held": search_among(request, told["held"], one="role", many="roles", page="roles_page"),
        "gaps": search_among(request, told["gaps"], one="gap", many="gaps", page="gaps_page"),
        "vacant": told["vacant"],
        "pairs": search_among(
            request,
            duplicate_accounts.pairs(request.person.organisation_id),
            one="pair",
            many="pairs",
            page="pairs_page",
        ),
        "without_role": _some(request, without, "without_page"),
        "invited": _some(request, everybody.filter(membership=invited).prefetch_related("roles"), "invited_page"),
        "gone": _some(request, away, "gone_page"),
    }


def _some(request: Request, rows: QuerySet[Person], page: str) -> ListPage:
    return search(request, rows, by=("name", "email", "roles__name"), one="person", many="people", page=page)


def person(shown: Person, viewer: Person) -> dict[str, Any]:
    """Return one person with the roles they hold and those they could be given."""
    roles = Role.objects.filter(organisation_id=shown.organisation_id).order_by("name")
    held = {role.pk for role in shown.roles.all()}
    accepted = shown.membership == Membership.ACCEPTED
    return {
        "shown": shown,
        "held": [role for role in roles if role.pk in held],
        "free": [role for role in roles if role.pk not in held],
        "deeds": sorted({DEEDS[right] for role in roles if role.pk in held for right in role.rights}),
        "may_come": shown.active or shown.invited,
        "accepted": accepted,  # before, their account is none of the viewer's business
        "has_password": shown.has_password,
        "factors": second_factors.of(shown.user) if shown.user and accepted else [],
        "may_call": may(viewer, SEE_INTERNAL),
        "may_change_contact": viewer.pk == shown.pk or bool(may(viewer, ADMINISTER)),
        "may_administer": may(viewer, ADMINISTER),
        "not_erasable": erasure.hindrance_to(shown, by=viewer) if may(viewer, ADMINISTER) else "",
        "parts": _parts(shown) if may(viewer, ADMINISTER) else [],
        "waits": waiting_about(shown),
        "tokens": _living_tokens(shown) if may(viewer, ADMINISTER) else [],
    }


def profile(viewer: Person) -> dict[str, Any]:
    """Return one's own roles, tokens, second factors and sessions, newest first."""
    factors = second_factors.of(viewer.user)
    return {
        "factors": factors,
        "has_app": any(not factor.is_passkey for factor in factors),
        "codes_left": second_factors.codes_left(viewer.user),
        "sessions": sessions.of(viewer.user),
        "roles": list(viewer.roles.order_by("name")),
        "parts": _parts(viewer),
        "tokens": list(Token.objects.filter(person=viewer).order_by("-created_at")),
    }


def _living_tokens(shown: Person) -> list[Token]:
    living = shown.tokens.filter(revoked_at=None).exclude(expires_at__lte=timezone.now())
    return list(living.order_by("-created_at"))


def _parts(shown: Person) -> list[dict[str, Any]]:
    return [{"template": template, **shows(shown)} for template, shows in PROFILE_PARTS.items()]
