"""Ends sessions here when the sign-in service says that it has ended its own."""

from __future__ import annotations

import hashlib
import secrets
from itertools import pairwise
from typing import Any, TypedDict

from allauth.account import app_settings as allauth_settings
from allauth.account.internal.flows.login import AUTHENTICATION_METHODS_SESSION_KEY
from allauth.socialaccount.models import SocialAccount
from allauth.usersessions.models import UserSession
from django.contrib.sessions.models import Session
from django.core.cache import cache
from django.db import transaction
from django.http import HttpRequest

from apps.accounts import sessions
from apps.accounts.events import SIGNED_OUT_BY_SERVICE
from apps.accounts.models import User
from apps.accounts.sign_in import id_tokens, single_sign_on

SESSION = "service_session"  # the session's key: the service's own name for the sign-in


class ProviderLogin(TypedDict):
    """A login at the identity provider, kept in allauth's login state while the second factor is pending."""

    uid: str
    sid: str
    auth_time: float | None
    logout_markers: dict[str, str]  # those that existed when the user returned from the provider


def describe_login(conversation: single_sign_on.Conversation) -> ProviderLogin:
    """Return the provider's login from a completed callback."""
    uid, sid = conversation.uid, conversation.session
    return {"uid": uid, "sid": sid, "auth_time": conversation.asked_at, "logout_markers": _get_markers(uid, sid)}


def is_logged_out(login: ProviderLogin) -> bool:
    """Return whether a logout token for this login has arrived since the callback."""
    markers = _get_markers(login["uid"], login["sid"])
    return any(marker != login["logout_markers"].get(key) for key, marker in markers.items())


def follow(request: HttpRequest, token: str) -> int:
    """End what a logout token names: one sign-in of a person, or all of them; returns how many there were.

    Raises NotBelieved or OAuth2Error. The tokens of programs stay: whoever is signed out has not left.
    """
    service, conversation = single_sign_on.service(), single_sign_on.Conversation(request)
    told = id_tokens.logout_of(
        token, keys=conversation.published_keys(), issuer=service.issuer, client_id=service.client_id
    )
    uid, sid = single_sign_on.name_of(told), str(told.get("sid") or "")
    # A login that waits for its second factor has no user session to end, so it checks this marker when it completes.
    # The marker is committed first: a concurrent login either sees it, or has already saved its session.
    cache.set(_marker_key(uid, sid), secrets.token_hex(8), timeout=allauth_settings.LOGIN_TIMEOUT)
    return _end(uid, sid)


def _marker_key(uid: str, sid: str) -> str:
    return f"oidc-logout:{uid}:{hashlib.sha256(sid.encode('utf-8', 'replace')).hexdigest()}"


def _get_markers(uid: str, sid: str) -> dict[str, str]:
    """Return the markers of recent logouts of this provider session and of all the user's sessions."""
    return cache.get_many({_marker_key(uid, sid), _marker_key(uid, "")})


@transaction.atomic
def _end(name: str, session: str) -> int:
    account = SocialAccount.objects.filter(provider=single_sign_on.PROVIDER, uid=name).select_related("user").first()
    if account is None:
        return 0
    ended = sessions.end(account.user, only=_keys_of(account.user, session) if session else None)
    if ended:
        sessions.tell(SIGNED_OUT_BY_SERVICE, account.user, service=single_sign_on.service().name)
    return ended


def _keys_of(user: User, session: str) -> list[str]:
    """Return which sessions of somebody began with this one of the service."""
    rows = Session.objects.filter(session_key__in=UserSession.objects.filter(user=user).values("session_key"))
    return [row.session_key for row in rows if _matches(row.get_decoded(), session)]


def _matches(session_data: dict[str, Any], sid: str) -> bool:
    if SESSION in session_data:
        return bool(session_data[SESSION] == sid)
    # Version 0.1.0 did not store the sid after a second factor. Such a session may be the one that is meant.
    methods = [record.get("method") for record in session_data.get(AUTHENTICATION_METHODS_SESSION_KEY, [])]
    return ("socialaccount", "mfa") in pairwise(methods)
