"""OIDC back-channel logout: revokes local sessions when the SSO provider reports a sign-out."""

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

from apps.accounts.authentication import record_account_event, revoke_sessions
from apps.accounts.events import SIGNED_OUT_BY_SSO
from apps.accounts.models import User
from apps.people.sign_in import id_tokens, single_sign_on

SSO_SESSION_ID_KEY = "service_session"  # session key for the provider's `sid`


class ProviderLogin(TypedDict):
    """A login at the identity provider, kept in allauth's login state while the second factor is pending."""

    uid: str
    sid: str
    auth_time: float | None
    logout_markers: dict[str, str]  # those that existed when the user returned from the provider


def describe_login(adapter: single_sign_on.OidcAdapter) -> ProviderLogin:
    """Return the SSO login's identity and the logout markers cached so far, so that a later logout can be detected."""
    uid = adapter.uid
    sid = adapter.sso_session_id
    return {"uid": uid, "sid": sid, "auth_time": adapter.auth_time, "logout_markers": _get_markers(uid, sid)}


def is_logged_out(login: ProviderLogin) -> bool:
    """Return whether the SSO provider has reported a logout since this login's callback.

    Each logout caches a new random marker, so this compares the current markers with those saved in `login`.
    """
    markers = _get_markers(login["uid"], login["sid"])
    return any(marker != login["logout_markers"].get(key) for key, marker in markers.items())


def handle_logout_token(request: HttpRequest, token: str) -> int:
    """Revoke the session that the logout token names, or all of the user's sessions, and return the count.

    Raises InvalidTokenError or OAuth2Error. API tokens stay valid, because signing out does not end membership.
    """
    sso_config = single_sign_on.get_sso_config()
    adapter = single_sign_on.OidcAdapter(request)
    claims = id_tokens.verify_logout_token(
        token, keys=adapter.fetch_signing_keys(), issuer=sso_config.issuer, client_id=sso_config.client_id
    )
    uid = single_sign_on.compute_uid(claims)
    sid = str(claims.get("sid") or "")  # the provider's session ID; empty means all sessions

    # A login still waiting for MFA has no session to revoke. Write a random logout marker, which makes such a login
    # abort on completion. Write it before revoking: a concurrent login then either sees it or has saved its session.
    cache.set(_marker_key(uid, sid), secrets.token_hex(8), timeout=allauth_settings.LOGIN_TIMEOUT)
    return _revoke_sessions(uid, sid)


def _marker_key(uid: str, sid: str) -> str:
    return f"oidc-logout:{uid}:{hashlib.sha256(sid.encode('utf-8', 'replace')).hexdigest()}"


def _get_markers(uid: str, sid: str) -> dict[str, str]:
    """Return the markers of recent logouts of this provider session and of all the user's sessions."""
    return cache.get_many({_marker_key(uid, sid), _marker_key(uid, "")})


@transaction.atomic
def _revoke_sessions(uid: str, sso_session_id: str) -> int:
    """Revoke the sessions started from an SSO session, or all of the user's if its ID is empty. Return the count."""
    account = SocialAccount.objects.filter(provider=single_sign_on.PROVIDER, uid=uid).select_related("user").first()
    if account is None:
        return 0
    session_keys = _find_session_keys(account.user, sso_session_id) if sso_session_id else None
    revoked_count = revoke_sessions(account.user, only_keys=session_keys)
    if revoked_count:
        record_account_event(SIGNED_OUT_BY_SSO, account.user, service=single_sign_on.get_sso_config().name)
    return revoked_count


def _find_session_keys(user: User, sso_session_id: str) -> list[str]:
    """Return the keys of the user's sessions that were started from this SSO session."""
    user_sessions = Session.objects.filter(session_key__in=UserSession.objects.filter(user=user).values("session_key"))
    return [session.session_key for session in user_sessions if _matches(session.get_decoded(), sso_session_id)]


def _matches(session_data: dict[str, Any], sid: str) -> bool:
    """Return whether a local session was started from the SSO session `sid`."""
    if SSO_SESSION_ID_KEY in session_data:
        return bool(session_data[SSO_SESSION_ID_KEY] == sid)
    # Version 0.1.0 did not store the sid if SSO was followed by a second factor, so assume that such a session matches.
    methods = [record.get("method") for record in session_data.get(AUTHENTICATION_METHODS_SESSION_KEY, [])]
    return any(method == "socialaccount" and next_method == "mfa" for method, next_method in pairwise(methods))
