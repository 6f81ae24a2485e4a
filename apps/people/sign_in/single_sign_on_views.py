"""SSO views: the redirect to the provider, the callback and back-channel logout."""

from __future__ import annotations

import secrets
import time

from allauth.account.adapter import get_adapter as get_account_adapter
from allauth.account.internal.stagekit import stash_login, unstash_login
from allauth.account.stages import LoginStage
from allauth.decorators import rate_limit
from allauth.socialaccount.adapter import get_adapter
from allauth.socialaccount.providers.base.constants import AuthProcess
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from allauth.socialaccount.providers.oauth2.views import OAuth2CallbackView
from django import forms
from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from django.views.decorators.cache import never_cache
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import may_enrol_first_factor, store_sso_auth_time, store_sso_identification
from apps.people.sign_in import backchannel_logout, single_sign_on
from apps.people.sign_in.allauth_adapter import get_next_url
from apps.people.sign_in.id_tokens import InvalidTokenError

LOGIN_STATE_KEY = "provider_login"


@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def start_sign_in(request: HttpRequest) -> HttpResponse:
    """Redirect to the SSO provider. For a signed-in user, ask the provider to prompt again."""
    if not single_sign_on.is_configured():
        raise Http404
    # allauth saves this for the callback, which checks the ID token's nonce and authentication time against it.
    login_state = {"nonce": secrets.token_urlsafe(32), "begun_at": time.time()}
    auth_params = {"nonce": login_state["nonce"]}
    process = AuthProcess.LOGIN
    if request.user.is_authenticated:
        process = AuthProcess.REDIRECT  # marks the callback as a reauthentication
        if single_sign_on.get_sso_config().supports_reauthentication:
            auth_params["prompt"] = "login"
            auth_params["max_age"] = "0"

    provider = get_adapter().get_provider(request, single_sign_on.PROVIDER)
    try:
        response = provider.redirect(
            request, process, next_url=get_next_url(request), auth_params=auth_params, **login_state
        )
    except OAuth2Error as error:
        return single_sign_on.render_rejection(request, str(error))
    if response.status_code != 302:
        return response
    # The CSP (form-action 'self') blocks an external redirect in response to a form, so go through a page of our own.
    return _render_redirect_page(request, response["Location"])


@login_not_required
@never_cache
@require_GET
def handle_callback(request: HttpRequest) -> HttpResponse:
    """Handle the provider's authorisation response."""
    if not single_sign_on.is_configured():
        raise Http404
    issuer = request.GET.get("iss")
    if issuer is not None and issuer != single_sign_on.get_sso_config().issuer:  # RFC 9207
        return single_sign_on.render_rejection(
            request, "The response's issuer does not match the configured identity provider."
        )
    adapter = single_sign_on.OidcAdapter(request)
    callback_view = CallbackView.adapter_view(adapter)
    response = callback_view(request)
    succeeded = response.status_code == 302 and adapter.uid  # `uid` is set once the ID token is verified
    if not succeeded:
        return response

    # Store the provider's session ID in our session, so that a back-channel logout can find and end it.
    provider_login = backchannel_logout.describe_login(adapter)
    if request.user.is_authenticated:
        _bind_session(request, provider_login)
    elif pending_login := unstash_login(request, peek=True):
        # The user must still pass MFA, so `complete_login_stage` stores the ID afterwards.
        pending_login.state[LOGIN_STATE_KEY] = provider_login
        stash_login(request, pending_login)
    return response


def complete_login_stage(request: HttpRequest, stage: LoginStage) -> HttpResponse:
    """Finish a login after its second factor, unless the identity provider has logged the user out in the meantime."""
    provider_login = stage.login.state.get(LOGIN_STATE_KEY)
    if provider_login is None:  # not an SSO login
        return stage.exit()
    if backchannel_logout.is_logged_out(provider_login):
        return _abort_logged_out_login(request, stage)

    response = stage.exit()
    if not request.user.is_authenticated:
        return response
    _bind_session(request, provider_login)

    # Save, then check again: a logout that arrived since the first check could not find this session.
    request.session.save()
    if backchannel_logout.is_logged_out(provider_login):
        get_account_adapter(request).logout(request)
        return _abort_logged_out_login(request, stage)
    return response


def _abort_logged_out_login(request: HttpRequest, stage: LoginStage) -> HttpResponse:
    messages.error(request, "You were signed out at your identity provider. Sign in again.")
    return stage.abort()


def _bind_session(request: HttpRequest, provider_login: backchannel_logout.ProviderLogin) -> None:
    request.session[backchannel_logout.SSO_SESSION_ID_KEY] = provider_login["sid"]
    _store_authentication(request, provider_login["auth_time"])


class LogoutTokenForm(forms.Form):
    logout_token = forms.CharField(strip=False)


@csrf_exempt  # sent and signed by the provider
@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def handle_backchannel_logout(request: HttpRequest) -> HttpResponse:
    """Sign a user out at the provider's request (OpenID Connect Back-Channel Logout)."""
    if not single_sign_on.is_configured():
        raise Http404
    form = LogoutTokenForm(request.POST)
    logout_token = form.cleaned_data["logout_token"] if form.is_valid() else ""
    try:
        backchannel_logout.handle_logout_token(request, logout_token)
    except (InvalidTokenError, OAuth2Error) as error:
        return JsonResponse({"error": "invalid_request", "error_description": str(error)}, status=400)
    return HttpResponse()


def _store_authentication(request: HttpRequest, auth_time: float | None) -> None:
    """Store in the session when the SSO provider authenticated the user.

    If the provider cannot prove a fresh sign-in, suggest a passkey so that the user can reauthenticate locally.
    """
    sso_config = single_sign_on.get_sso_config()
    if auth_time is not None:
        store_sso_auth_time(request, auth_time)
    cannot_reauthenticate = auth_time is None or not sso_config.supports_reauthentication
    if cannot_reauthenticate or single_sign_on.is_recently_linked(request.user):
        # Adding a first passkey normally requires reauthentication. Waive that for a few minutes if the provider
        # cannot reauthenticate, or if this is the user's first SSO sign-in.
        store_sso_identification(request)
    if cannot_reauthenticate and may_enrol_first_factor(request):
        # Some providers send auth_time only when they are asked to reauthenticate.
        limitation = "may not support" if sso_config.supports_reauthentication else "does not support"
        messages.info(
            request,
            f"{sso_config.name} {limitation} reauthentication, which approvals require. Add a passkey in "
            "your profile within 5 minutes of signing in to skip additional verification.",
        )


class CallbackView(OAuth2CallbackView):
    """Allauth's callback view, extended to pass the stored login state to the adapter."""

    adapter: single_sign_on.OidcAdapter

    def _get_state(
        self, request: HttpRequest, provider: object
    ) -> tuple[dict[str, object] | None, HttpResponse | None]:
        """Pass the state saved at the start of sign-in to the adapter, which needs its nonce to verify the ID token."""
        state, response = super()._get_state(request, provider)
        self.adapter.login_state = state or {}
        return state, response


def _render_redirect_page(request: HttpRequest, url: str) -> HttpResponse:
    """Redirect through an intermediate page, because CSP form-action 'self' blocks a direct external redirect."""
    context = {"redirect_url": url, "sso_provider": settings.SINGLE_SIGN_ON}
    return render(request, "socialaccount/redirecting.html", context)
