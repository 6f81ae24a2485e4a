"""Lists where an account is signed in, and ends its sessions."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, cast
from uuid import UUID

from allauth.account.authentication import get_authentication_records
from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.conf import settings
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Q
from django.http import HttpRequest
from django.utils import timezone

from apps.accounts.events import SESSIONS_ENDED
from apps.accounts.models import Person, Token, User
from apps.timeline.audit_log import record
from apps.timeline.event_kinds import Kind
from apps.timeline.isolation.row_security import lowered

BEGUN = "begun_at"  # the session's key: when somebody signed in, in seconds since 1970

# What stands in the words of a browser, the telling ones first: most of them name others as well.
BROWSERS = (("Edg/", "Edge"), ("Firefox/", "Firefox"), ("Chrome/", "Chrome"), ("Safari/", "Safari"))


SYSTEMS = (
    *(("iPhone", "iPhone"), ("iPad", "iPad"), ("Android", "Android"), ("Windows", "Windows")),
    *(("Mac OS", "macOS"), ("Linux", "Linux")),
)


@dataclass(frozen=True)
class Place:
    """Somewhere an account is signed in: the browser, where it came from, since when."""

    key: str
    browser: str
    address: str
    since: datetime


def of(user: Any) -> list[Place]:
    """Return where this account is signed in, newest first. Reads only."""
    rows = UserSession.objects.filter(user=user).order_by("-created_at")
    alive = Session.objects.filter(session_key__in=rows.values("session_key"), expire_date__gt=timezone.now())
    keys = set(alive.values_list("session_key", flat=True))
    places = [Place(row.session_key, browser_of(row.user_agent), str(row.ip), row.created_at) for row in rows]
    return [place for place in places if place.key in keys]


def browser_of(user_agent: str) -> str:
    """Return "Firefox on Linux" for what a browser says of itself; its own words, cut short, for an unknown one."""
    browser = next((name for sign, name in BROWSERS if sign in user_agent), "")
    system = next((name for sign, name in SYSTEMS if sign in user_agent), "")
    if not browser:
        return user_agent[:60] or "An unknown browser"
    return f"{browser} on {system}" if system else browser


def keep_to_limits(request: HttpRequest) -> None:
    """Set when this session ends: SESSION_COOKIE_AGE after the sign-in, or SESSION_IDLE_SECONDS after the last page.

    Only what a person does by hand counts, not what an open page reads by itself. It is written anew only when the end
    has moved by a twentieth of the time, so that reading a page seldom writes.
    """
    now, session = timezone.now(), request.session
    begun = session.get(BEGUN) or _first_proof(request) or now.timestamp()
    latest = datetime.fromtimestamp(begun, UTC) + timedelta(seconds=settings.SESSION_COOKIE_AGE)
    idle = timedelta(seconds=settings.SESSION_IDLE_SECONDS)
    ends = min(latest, now + idle)
    is_set = isinstance(session.get("_session_expiry"), str)
    if is_set and (not _is_by_hand(request) or abs(session.get_expiry_date() - ends) < idle / 20):
        return
    session[BEGUN] = begun
    session.set_expiry(ends)


def _first_proof(request: HttpRequest) -> float | None:
    return min((proof["at"] for proof in get_authentication_records(request, request.user)), default=None)


def _is_by_hand(request: HttpRequest) -> bool:
    """Return whether somebody opened a page or sent a form; a page that keeps itself up to date is nobody's deed."""
    if request.method == "POST":
        return True
    return request.headers.get("Sec-Fetch-Mode", "navigate") == "navigate" and "HX-Request" not in request.headers


def end(user: Any, *, but: str | None = None, only: Collection[str] | None = None) -> int:
    """End the sessions of an account: all, all but one, or `only` some, by their keys; returns how many there were."""
    rows = UserSession.objects.filter(user=user).exclude(session_key=but or "")
    if only is not None:
        rows = rows.filter(session_key__in=only)
    keys = list(rows.values_list("session_key", flat=True))
    Session.objects.filter(session_key__in=keys).delete()
    rows.delete()
    return len(keys)


@transaction.atomic
def end_others(request: HttpRequest) -> int:
    """Sign the person out everywhere but here; returns in how many places."""
    ended = end(request.user, but=request.session.session_key)
    tell(SESSIONS_ENDED, cast(User, request.user), count=ended)
    return ended


def end_access(user: User | None) -> None:
    """End what a deactivated person's account could still open, unless it belongs to somebody active elsewhere: its
    sessions, and the tie to the sign-in service.
    """
    if user is not None and not people_of(user):
        end(user)
        SocialAccount.objects.filter(user=user).delete()


def rename(request: HttpRequest) -> None:
    """Give the session another key, so that one that was seen or set before is worth nothing now."""
    before = request.session.session_key
    request.session.cycle_key()
    UserSession.objects.filter(session_key=before).update(session_key=request.session.session_key)


def people_of(user: User) -> list[Person]:
    """Return the active people that sign in with this account, in every organisation, each with its organisation.

    Always in the same order: who records something for each of them waits for the records one after the other.
    """
    with lowered():
        rows = Person.objects.filter(user=user, active=True).select_related("organisation", "user")
        return list(rows.order_by("organisation_id"))


def tell(what: Kind, user: User, **details: Any) -> int:
    """Record what a person did with their account, in each organisation that it opens; returns how many there are."""
    with lowered():
        people = people_of(user)
        for person in people:
            record(what, person, by=person, **details)
    return len(people)


SESSION, TOKEN = "session", "token"  # what a live stream was opened with


def living_sessions(keys: set[str]) -> set[str]:
    """Return the keys of sessions that still are somebody's: not signed out, not ended, not expired."""
    rows = Session.objects.filter(session_key__in=keys, expire_date__gt=timezone.now())
    return set(rows.values_list("session_key", flat=True))


def is_signed_in(key: str) -> bool:
    """Return whether this is the key of a session in which somebody is signed in."""
    return bool(key) and UserSession.objects.filter(session_key=key).exists() and bool(living_sessions({key}))


def living_tokens(keys: set[str]) -> set[str]:
    """Return the ids of tokens that still act: not revoked, not expired, their person still here."""
    lasting = Q(expires_at=None) | Q(expires_at__gt=timezone.now())
    account = Q(person__user=None) | Q(person__user__is_active=True)
    here = Q(person=None) | (Q(person__active=True) & account)
    rows = Token.objects.filter(lasting, here, pk__in=[UUID(key) for key in keys], revoked_at=None)
    return {str(key) for key in rows.values_list("pk", flat=True)}
