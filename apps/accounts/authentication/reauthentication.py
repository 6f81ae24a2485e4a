"""Step-up authentication: sensitive actions such as approving need a sign-in from the last five minutes.

A view calls `require_recent_sign_in(request)` first. If the sign-in is too old, the action is not performed and the
user is redirected to reauthenticate. A page with a submitted form stays open instead; see `apps.web.sign_in_prompt`.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode, urlsplit

from allauth.account.authentication import get_authentication_records
from allauth.account.forms import ReauthenticateForm
from allauth.account.internal.flows.reauthentication import reauthenticate_by_password
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.conf import settings
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import redirect
from django.urls import reverse
from django.utils.http import url_has_allowed_host_and_scheme

from apps.accounts.authentication import sessions
from apps.core.exceptions import ForbiddenError

PENDING_FORM_KEY = "pending_form"  # session keys
SSO_AUTH_TIME_KEY = "asked_by_service"
SSO_IDENTIFIED_KEY = "named_by_service"
UNSAVED_FIELDS = ("csrfmiddlewaretoken", "form_organisation", "password")


class ReauthenticationRequiredError(ForbiddenError):
    """The last sign-in is too old for this action, which was not performed."""

    code = "reauthentication_required"

    def __init__(self, next_url: str) -> None:
        super().__init__("You last signed in more than 5 minutes ago. Nothing was changed. Sign in again to continue.")
        self.next_url = next_url


def has_recent_sign_in(request: HttpRequest) -> bool:
    """Return whether the user authenticated within the last ACCOUNT_REAUTHENTICATION_TIMEOUT seconds.

    An API token counts as recent authentication if it has the `approve` scope.
    """
    token = getattr(request, "token", None)
    if token is not None:
        return "approve" in token.scopes
    return time.time() - _get_last_auth_time(request) < settings.ACCOUNT_REAUTHENTICATION_TIMEOUT


def require_recent_sign_in(request: HttpRequest, *, next_url: str = "") -> None:
    """Raise ReauthenticationRequiredError unless the user authenticated recently.

    `next_url` is the page to return to and defaults to the referer.
    """
    if not has_recent_sign_in(request):
        raise ReauthenticationRequiredError(next_url or get_safe_referer_path(request))


def redirect_to_reauthentication(request: HttpRequest, error: ReauthenticationRequiredError) -> HttpResponse:
    """Redirect to the reauthentication page, which returns to the same page."""
    query = urlencode({"next": error.next_url})
    url = f"{reverse('account_reauthenticate')}?{query}"
    if request.headers.get("HX-Request") == "true":
        return HttpResponse(status=204, headers={"HX-Redirect": url})
    return redirect(url)


@dataclass(frozen=True)
class ReauthenticationMethods:
    """A user's options for reauthenticating: form field names, and the SSO provider if it can prompt again.

    `silent_sso_provider` is a provider that signs the user in but never prompts again. Such a user must first set up a
    local credential.
    """

    form_fields: tuple[str, ...]
    sso_provider: Any
    silent_sso_provider: Any = None

    def __bool__(self) -> bool:
        return bool(self.form_fields or self.sso_provider or self.silent_sso_provider)


def get_reauthentication_methods(user: Any) -> ReauthenticationMethods:
    """Return the methods by which the user can prove their identity again: password, code, passkey and SSO."""
    factor_types = set(Authenticator.objects.filter(user=user).values_list("type", flat=True))
    availability = {
        "password": user.has_usable_password(),
        "code": any(factor_type != Authenticator.Type.WEBAUTHN for factor_type in factor_types),  # a one-time code
        "credential": Authenticator.Type.WEBAUTHN in factor_types,  # a passkey
    }
    local_methods = tuple(name for name, available in availability.items() if available)

    sso_provider = settings.SINGLE_SIGN_ON
    if sso_provider is None or not SocialAccount.objects.filter(user=user).exists():
        return ReauthenticationMethods(local_methods, sso_provider=None)
    if sso_provider.supports_reauthentication:
        return ReauthenticationMethods(local_methods, sso_provider=sso_provider)
    # The provider is "silent": it never prompts again, so it only lets a user without a local method set one up.
    silent_sso_provider = None if local_methods else sso_provider
    return ReauthenticationMethods(local_methods, sso_provider=None, silent_sso_provider=silent_sso_provider)


def may_enrol_first_factor(request: HttpRequest) -> bool:
    """Return whether the user may set up a first passkey or authenticator app without reauthenticating.

    Some SSO providers cannot be made to prompt again, so a user with no password or second factor could never
    reauthenticate. Such a user may enrol for a short time after signing in through SSO.
    """
    sso_sign_in = request.session.get(SSO_IDENTIFIED_KEY) or {}
    if sso_sign_in.get("user") != str(request.user.pk) or not request.user.is_authenticated:
        return False
    is_recent = abs(time.time() - sso_sign_in["at"]) < settings.ACCOUNT_REAUTHENTICATION_TIMEOUT
    if not is_recent:
        return False
    has_password_or_factor = bool(get_reauthentication_methods(request.user).form_fields)
    return not has_password_or_factor


def complete_reauthentication(request: HttpRequest, form: Any) -> None:
    """Record a reauthentication from a valid password or second-factor form, and rotate the session key."""
    if isinstance(form, ReauthenticateForm):
        reauthenticate_by_password(request)
    else:
        form.save()
    sessions.rotate_session_key(request)


def store_sso_auth_time(request: HttpRequest, auth_time: float) -> None:
    """Store when the SSO provider last authenticated the user (Unix time), and rotate the session key."""
    request.session[SSO_AUTH_TIME_KEY] = {"user": str(request.user.pk), "at": auth_time}
    sessions.rotate_session_key(request)


def store_sso_identification(request: HttpRequest) -> None:
    """Store that the SSO provider has just identified the user without reporting an authentication time."""
    request.session[SSO_IDENTIFIED_KEY] = {"user": str(request.user.pk), "at": time.time()}


def save_pending_form(request: HttpRequest, *, error_field: str, error_message: str) -> None:
    """Save an invalid vote or break-glass form in the session, without its password, for `pop_pending_form`."""
    form_data = request.POST.copy()
    for name in UNSAVED_FIELDS:
        form_data.pop(name, None)
    form_data["error_field"], form_data["error_message"] = error_field, error_message
    request.session[PENDING_FORM_KEY] = {"path": request.path, "form": form_data.urlencode()}


def pop_pending_form(request: HttpRequest, path: str) -> QueryDict | None:
    """Remove and return the form data saved for `path`, or None."""
    pending_form = request.session.get(PENDING_FORM_KEY)
    if not pending_form or pending_form["path"] != path:
        return None
    del request.session[PENDING_FORM_KEY]
    return QueryDict(pending_form["form"])


def _get_last_auth_time(request: HttpRequest) -> float:
    """Return when the user last authenticated, as a Unix time.

    For SSO (allauth's "socialaccount"), only the time that the provider reports counts, because it may have reused an
    old session.
    """
    records = get_authentication_records(request, request.user)
    auth_times = [auth_record.get("at", 0) for auth_record in records if auth_record.get("method") != "socialaccount"]
    sso_auth = request.session.get(SSO_AUTH_TIME_KEY) or {}
    if sso_auth.get("user") == str(request.user.pk):
        auth_times.append(sso_auth["at"])
    # A time far in the future is from a clock that has been set back since, and would stay recent for as long.
    latest_plausible = time.time() + settings.ACCOUNT_REAUTHENTICATION_TIMEOUT
    return max((at for at in auth_times if at < latest_plausible), default=0)


def get_safe_referer_path(request: HttpRequest) -> str:
    referer = request.headers.get("Referer", "")
    if url_has_allowed_host_and_scheme(referer, {request.get_host()}):
        url_parts = urlsplit(referer)
        return f"{url_parts.path}?{url_parts.query}" if url_parts.query else url_parts.path
    return reverse("incidents:home")
