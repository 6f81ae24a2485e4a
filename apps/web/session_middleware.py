"""Django's session middleware, made safe for pages that send requests in the background."""

from __future__ import annotations

from django.conf import settings
from django.contrib.sessions import middleware
from django.http import HttpRequest, HttpResponse


class SessionMiddleware(middleware.SessionMiddleware):
    """Deletes the session cookie only when the request itself ended the session, as signing out does.

    Django also deletes a cookie whose key is unknown. After a sign-in or reauthentication replaces the key, the late
    response to a background request with the old key would delete the new cookie.
    """

    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        response = super().process_response(request, response)
        if hasattr(request, "session") and request.session.is_empty() and not request.session.modified:
            response.cookies.pop(settings.SESSION_COOKIE_NAME, None)
        return response
