"""The request type for views: Django's HttpRequest plus the attributes that the middleware sets."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from django.http import HttpRequest

if TYPE_CHECKING:
    from django_htmx.middleware import HtmxDetails

    from apps.accounts.models import Organisation, Person, Token, User
    from apps.accounts.permissions import Principal


class Request(HttpRequest):
    """An authenticated request. `person` is None only for service tokens, which `require_person` rejects."""

    person: Person
    organisation: Organisation
    organisations: list[Organisation]
    people: list[Person]  # the user's membership in each organisation
    invitations: list[Person]  # the user's pending invitations
    left_behind: bool  # the user lost access to the session's organisation
    token: Token
    actor: Principal
    htmx: HtmxDetails
    declared_parameters: frozenset[str]


def get_user(request: Request) -> User:
    """Return `request.user` typed as User, for views that require sign-in."""
    return cast("User", request.user)
