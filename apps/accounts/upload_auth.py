"""Says whether a request comes from somebody known, before it was read: only they may send files."""

from __future__ import annotations

from django.conf import settings
from django.http import HttpRequest

from apps.accounts import sessions
from apps.accounts.rest_api import TooOften, tokens


def is_known(request: HttpRequest) -> bool:
    """Return whether a person who is signed in sends this, or a program with a valid token."""
    token = request.headers.get("Authorization", "").removeprefix("Bearer ")
    try:
        if token:
            return tokens.find(token, request) is not None
        return sessions.is_signed_in(request.COOKIES.get(settings.SESSION_COOKIE_NAME, ""))
    except TooOften:
        return False
