"""Authenticates a request before its body is read, so that only authenticated clients can upload files."""

from __future__ import annotations

from django.conf import settings
from django.http import HttpRequest

from apps.accounts.authentication import is_signed_in
from apps.web.rest_api import RateLimitError, tokens


def is_authenticated(request: HttpRequest) -> bool:
    """Return whether the request has a signed-in session or a valid API token."""
    token = request.headers.get("Authorization", "").removeprefix("Bearer ")
    try:
        if token:
            return tokens.authenticate(token, request) is not None
        return is_signed_in(request.COOKIES.get(settings.SESSION_COOKIE_NAME, ""))
    except RateLimitError:
        return False
