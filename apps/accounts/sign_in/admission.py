"""What a signed-in person must keep to before a page opens: a second factor that is demanded, and the session's end."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.shortcuts import redirect
from django.urls import reverse
from django.utils.deprecation import MiddlewareMixin

from apps.accounts import mfa_policy, sessions
from apps.accounts.middleware import API

WISHED = "wished_page"  # the session's key: where somebody wanted to go who still owed a second factor
OWED = "accounts:owed_factor"
OPEN = frozenset(
    {
        *(OWED, "accounts:create_app", "accounts:create_passkey", "accounts:new_passkey_options"),
        *("accounts:switch", "account_logout", "account_reauthenticate"),
    }
)


class AdmissionMiddleware(MiddlewareMixin):
    """Leads whoever owes a second factor to the page where they set one up; everything else stays shut for them."""

    def process_view(
        self, request: HttpRequest, view: Callable[..., Any], args: Any, kwargs: Any
    ) -> HttpResponseBase | None:
        """Let pass what needs no sign-in, and whoever has what their organisation demands."""
        person = getattr(request, "person", None)
        place = request.resolver_match
        if person is None or place is None or place.view_name in OPEN or not getattr(view, "login_required", True):
            return None
        if mfa_policy.may_go_on(person):
            return None
        if request.headers.get("HX-Request") == "true":
            return HttpResponse(status=204, headers={"HX-Redirect": reverse(OWED)})
        if request.method == "GET":
            request.session[WISHED] = request.get_full_path()
        return redirect(OWED)

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Set when the session ends; programs have none."""
        if not request.path.startswith(API) and hasattr(request, "user") and request.user.is_authenticated:
            sessions.keep_to_limits(request)
        return response
