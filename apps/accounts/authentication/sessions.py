"""Listing, expiry and revocation of a user's sessions."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, cast
from uuid import UUID

from allauth.account.authentication import get_authentication_records
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.conf import settings
from django.contrib.sessions.models import Session
from django.db import transaction
from django.db.models import Q
from django.http import HttpRequest
from django.utils import timezone

from apps.accounts.events import ACCOUNT_RECLAIMED, SESSIONS_ENDED
from apps.accounts.models import Person, Token, User
from apps.core.hooks import HookList
from apps.timeline.audit_log import System, record_event
from apps.timeline.event_kinds import EventKind
from apps.timeline.isolation.row_security import unrestricted
from apps.timeline.live import credential_validator

_credential_revokers: HookList[Callable[[CredentialRevocation], None]] = HookList("credential revoker")
STARTED_AT_KEY = "begun_at"  # session key: sign-in time as a Unix timestamp

# User-Agent markers, most specific first, because most browsers also name others.
BROWSERS = (("Edg/", "Edge"), ("Firefox/", "Firefox"), ("Chrome/", "Chrome"), ("Safari/", "Safari"))


OPERATING_SYSTEMS = (
    *(("iPhone", "iPhone"), ("iPad", "iPad"), ("Android", "Android"), ("Windows", "Windows")),
    *(("Mac OS", "macOS"), ("Linux", "Linux")),
)


@dataclass(frozen=True)
class SessionInfo:
    """A session with its browser, IP address and start time."""

    key: str
    browser: str
    ip_address: str
    started_at: datetime


def list_active_sessions(user: User) -> list[SessionInfo]:
    """Return the user's active sessions, latest first."""
    user_sessions = UserSession.objects.filter(user=user).order_by("-created_at")
    unexpired = Session.objects.filter(
        session_key__in=user_sessions.values("session_key"), expire_date__gt=timezone.now()
    )
    active_keys = set(unexpired.values_list("session_key", flat=True))
    session_infos = [
        SessionInfo(row.session_key, describe_user_agent(row.user_agent), str(row.ip), row.created_at)
        for row in user_sessions
    ]
    return [session_info for session_info in session_infos if session_info.key in active_keys]


def describe_user_agent(user_agent: str) -> str:
    """Return a label such as "Firefox on Linux", or the truncated User-Agent for an unknown browser."""
    browser = next((name for marker, name in BROWSERS if marker in user_agent), "")
    system = next((name for marker, name in OPERATING_SYSTEMS if marker in user_agent), "")
    if not browser:
        return user_agent[:60] or "Unknown browser"
    return f"{browser} on {system}" if system else browser


def update_session_expiry(request: HttpRequest) -> None:
    """Expire the session SESSION_COOKIE_AGE after sign-in or SESSION_IDLE_SECONDS after the last activity.

    Only user-initiated requests count as activity, not background updates. To keep writes rare, the expiry is saved
    only when it moves by at least 5% of the idle timeout.
    """
    now = timezone.now()
    session = request.session
    started_at = session.get(STARTED_AT_KEY) or _get_first_auth_time(request) or now.timestamp()
    absolute_expiry = datetime.fromtimestamp(started_at, UTC) + timedelta(seconds=settings.SESSION_COOKIE_AGE)
    idle_timeout = timedelta(seconds=settings.SESSION_IDLE_SECONDS)
    expires_at = min(absolute_expiry, now + idle_timeout)

    has_expiry_date = isinstance(session.get("_session_expiry"), str)  # Django stores it as an ISO 8601 string
    if has_expiry_date:
        if not _is_user_initiated(request):
            return
        expiry_change = abs(session.get_expiry_date() - expires_at)
        if expiry_change < idle_timeout * 0.05:
            return
    session[STARTED_AT_KEY] = started_at
    session.set_expiry(expires_at)


def _get_first_auth_time(request: HttpRequest) -> float | None:
    return min((auth_record["at"] for auth_record in get_authentication_records(request, request.user)), default=None)


def _is_user_initiated(request: HttpRequest) -> bool:
    """Return True for a page navigation or form submission, and False for a background update."""
    if request.method == "POST":
        return True
    return request.headers.get("Sec-Fetch-Mode", "navigate") == "navigate" and "HX-Request" not in request.headers


def revoke_sessions(user: User, *, except_key: str | None = None, only_keys: Collection[str] | None = None) -> int:
    """Delete the user's sessions (all, all but `except_key`, or just `only_keys`) and return the count."""
    user_sessions = UserSession.objects.filter(user=user).exclude(session_key=except_key or "")
    if only_keys is not None:
        user_sessions = user_sessions.filter(session_key__in=only_keys)
    keys = list(user_sessions.values_list("session_key", flat=True))
    Session.objects.filter(session_key__in=keys).delete()
    user_sessions.delete()
    return len(keys)


@transaction.atomic
def end_other_sessions(request: HttpRequest) -> int:
    """Revoke all of the user's sessions except the current one, and return the count."""
    user = cast(User, request.user)
    revoked_count = revoke_sessions(user, except_key=request.session.session_key)
    record_account_event(SESSIONS_ENDED, user, count=revoked_count)
    return revoked_count


@dataclass(frozen=True)
class CredentialRevocation:
    """Whose credentials are revoked, and by whom. The cause is a deactivation, unless the account was reclaimed."""

    person: Person
    by: Person | System
    is_account_reclaimed: bool = False


def register_credential_revoker(revoker: Callable[[CredentialRevocation], None]) -> None:
    """Register a function that revokes another app's way of acting as a person, such as a linked chat account."""
    _credential_revokers.append(revoker)


def revoke_credentials(revocation: CredentialRevocation) -> None:
    """Revoke a person's API tokens and the credentials of other apps, such as linked chat accounts."""
    revocation.person.tokens.filter(revoked_at=None).update(revoked_at=timezone.now())
    for revoker in _credential_revokers:
        revoker(revocation)


def reclaim_account(user: User) -> None:
    """Revoke every credential of an account whose owner has just verified their email address for the first time.

    The account was set up through an invite link that an administrator copied rather than emailed, so its existing
    credentials may belong to that administrator.
    """
    user.set_unusable_password()
    user.is_email_unverified = False
    user.save(update_fields=["password", "is_email_unverified"])
    Authenticator.objects.filter(user=user).delete()
    revoke_sessions(user)
    with unrestricted():  # bypass row-level security to reach all of the user's organisations
        for person in Person.objects.filter(user=user).order_by("organisation_id"):
            revoke_credentials(CredentialRevocation(person, by=person, is_account_reclaimed=True))
            record_event(ACCOUNT_RECLAIMED, person, by=person)


def revoke_if_inactive(user: User | None) -> None:
    """Delete a deactivated user's sessions and SSO link, unless the user is active in another organisation."""
    if user is not None and not list_active_people(user):
        revoke_sessions(user)
        SocialAccount.objects.filter(user=user).delete()


def rotate_session_key(request: HttpRequest) -> None:
    """Rotate the session key to invalidate a leaked or fixated one."""
    old_key = request.session.session_key
    request.session.cycle_key()
    UserSession.objects.filter(session_key=old_key).update(session_key=request.session.session_key)


def list_active_people(user: User) -> list[Person]:
    """Return the user's active Person rows across all organisations, each with its organisation loaded.

    The order is fixed so that callers who record an event for each take the audit log locks in the same order.
    """
    with unrestricted():
        people = Person.objects.filter(user=user, active=True).select_related("organisation", "user")
        return list(people.order_by("organisation_id"))


def record_account_event(event_kind: EventKind, user: User, **details: Any) -> int:
    """Record an account event in each organisation where the user is active, and return their number."""
    with unrestricted():  # bypass row-level security, which limits queries to one organisation
        people = list_active_people(user)
        for person in people:
            record_event(event_kind, person, by=person, **details)
    return len(people)


SESSION_CREDENTIAL, TOKEN_CREDENTIAL = "session", "token"  # credential types of a live stream


@credential_validator(SESSION_CREDENTIAL)
def filter_valid_sessions(keys: set[str]) -> set[str]:
    """Return the session keys that are not signed out, revoked or expired."""
    valid_sessions = Session.objects.filter(session_key__in=keys, expire_date__gt=timezone.now())
    return set(valid_sessions.values_list("session_key", flat=True))


def is_signed_in(key: str) -> bool:
    """Return whether `key` belongs to an authenticated session."""
    return bool(key) and UserSession.objects.filter(session_key=key).exists() and bool(filter_valid_sessions({key}))


@credential_validator(TOKEN_CREDENTIAL)
def filter_valid_tokens(token_ids: set[str]) -> set[str]:
    """Return the IDs of tokens that are not revoked or expired and whose owner is still active."""
    unexpired = Q(expires_at=None) | Q(expires_at__gt=timezone.now())
    user_active = Q(person__user=None) | Q(person__user__is_active=True)  # a Person need not have a login
    is_service_account = Q(person=None)
    owner_active = is_service_account | (Q(person__active=True) & user_active)
    valid_tokens = Token.objects.filter(
        unexpired, owner_active, pk__in=[UUID(token_id) for token_id in token_ids], revoked_at=None
    )
    return {str(token_id) for token_id in valid_tokens.values_list("pk", flat=True)}
