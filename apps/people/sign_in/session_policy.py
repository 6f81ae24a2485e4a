"""Enforces the MFA requirement and session expiry for signed-in users."""

from __future__ import annotations

from collections.abc import Callable

from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.shortcuts import redirect
from django.urls import reverse
from django.utils.deprecation import MiddlewareMixin

from apps.accounts.authentication import may_proceed_under_mfa_policy, update_session_expiry
from apps.core.base_path import is_api_path
from apps.web import sign_in_prompt

NEXT_URL_SESSION_KEY = "wished_page"  # the page to return to after MFA setup
MFA_REQUIRED_VIEW = "people:mfa_required"
EXEMPT_VIEWS = frozenset(
    {
        *(
            MFA_REQUIRED_VIEW,
            "people:add_authenticator_app",
            "people:create_passkey",
            "people:new_passkey_options",
        ),
        *("people:switch_organisation", "account_logout", "account_reauthenticate"),
    }
)


class SessionPolicyMiddleware(MiddlewareMixin):
    """Redirects users who lack required MFA to the setup page, and blocks all other pages for them."""

    def process_view(
        self, request: HttpRequest, view: Callable[..., object], args: object, kwargs: object
    ) -> HttpResponseBase | None:
        """Allow public and exempt views, and users who meet their organisation's MFA policy."""
        person = getattr(request, "person", None)
        route = request.resolver_match
        if person is None or route is None:
            return None
        is_public_view = not getattr(view, "login_required", True)
        if is_public_view or route.view_name in EXEMPT_VIEWS:
            return None
        if may_proceed_under_mfa_policy(person):
            return None
        if request.headers.get("HX-Request") == "true":
            return sign_in_prompt.mark(HttpResponse(status=204, headers={"HX-Redirect": reverse(MFA_REQUIRED_VIEW)}))
        if request.method == "GET":
            request.session[NEXT_URL_SESSION_KEY] = request.get_full_path()
        return sign_in_prompt.mark(redirect(MFA_REQUIRED_VIEW))

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        """Update the session's expiry. API requests have no session."""
        if not is_api_path(request.path) and hasattr(request, "user") and request.user.is_authenticated:
            update_session_expiry(request)
        return response
