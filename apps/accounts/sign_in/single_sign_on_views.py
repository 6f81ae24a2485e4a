"""To the sign-in service and back: the button, the proof that is asked for again, and the return."""

from __future__ import annotations

import secrets
import time
from typing import Any

from allauth.account.adapter import get_adapter as get_account_adapter
from allauth.account.internal.stagekit import stash_login, unstash_login
from allauth.account.stages import LoginStage
from allauth.decorators import rate_limit
from allauth.socialaccount.adapter import get_adapter
from allauth.socialaccount.providers.base.constants import AuthProcess
from allauth.socialaccount.providers.oauth2.client import OAuth2Error
from allauth.socialaccount.providers.oauth2.views import OAuth2CallbackView
from django.conf import settings
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import render
from django.views.decorators.cache import never_cache
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_POST

from apps.accounts import reauthentication
from apps.accounts.sign_in import service_logout, single_sign_on
from apps.accounts.sign_in.allauth_adapter import next_of
from apps.accounts.sign_in.id_tokens import NotBelieved

LOGIN_STATE_KEY = "provider_login"


@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def begin(request: HttpRequest) -> HttpResponse:
    """Send a person to the service; where somebody is signed in already, it has to ask them again."""
    if not single_sign_on.is_configured():
        raise Http404
    asked: dict[str, Any] = {"nonce": secrets.token_urlsafe(32), "begun_at": time.time()}
    sent = {"nonce": asked["nonce"]}
    process = AuthProcess.LOGIN
    if request.user.is_authenticated:
        again = {"prompt": "login", "max_age": "0"} if single_sign_on.service().asks_again else {}
        process, sent = AuthProcess.REDIRECT, {**sent, **again}
    provider = get_adapter().get_provider(request, single_sign_on.PROVIDER)
    try:
        answer = provider.redirect(request, process, next_url=next_of(request), auth_params=sent, **asked)
    except OAuth2Error as problem:
        return single_sign_on.refused(request, str(problem))
    if answer.status_code != 302:
        return answer
    return _onward(request, answer["Location"])


@login_not_required
@never_cache
@require_GET
def come_back(request: HttpRequest) -> HttpResponse:
    """Take the service's answer."""
    if not single_sign_on.is_configured():
        raise Http404
    issuer = request.GET.get("iss")
    if issuer is not None and issuer != single_sign_on.service().issuer:  # RFC 9207
        return single_sign_on.refused(request, "The answer comes from another service.")
    conversation = single_sign_on.Conversation(request)
    answer = Return.adapter_view(conversation)(request)
    if answer.status_code != 302 or not conversation.uid:
        return answer
    provider_login = service_logout.describe_login(conversation)
    if request.user.is_authenticated:
        _bind_session(request, provider_login)
    elif pending_login := unstash_login(request, peek=True):
        pending_login.state[LOGIN_STATE_KEY] = provider_login
        stash_login(request, pending_login)
    return answer


def complete_login_stage(request: HttpRequest, stage: LoginStage) -> HttpResponse:
    """Finish a login after its second factor, unless the identity provider has logged the user out in the meantime."""
    provider_login = stage.login.state.get(LOGIN_STATE_KEY)
    if provider_login is None:
        return stage.exit()
    if not service_logout.is_logged_out(provider_login):
        response = stage.exit()
        if not request.user.is_authenticated:
            return response
        _bind_session(request, provider_login)
        # Save, then check again: a logout that arrived since the first check could not find this session.
        request.session.save()
        if not service_logout.is_logged_out(provider_login):
            return response
        get_account_adapter(request).logout(request)
    messages.error(request, "You were signed out at your identity provider. Sign in again.")
    return stage.abort()


def _bind_session(request: HttpRequest, provider_login: service_logout.ProviderLogin) -> None:
    request.session[service_logout.SESSION] = provider_login["sid"]
    _keep_proof(request, provider_login["auth_time"])


@csrf_exempt  # the service itself sends this, and signs it
@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def sign_out(request: HttpRequest) -> HttpResponse:
    """Sign somebody out because the service did (OpenID Connect Back-Channel Logout)."""
    if not single_sign_on.is_configured():
        raise Http404
    try:
        service_logout.follow(request, request.POST.get("logout_token", ""))
    except (NotBelieved, OAuth2Error) as reason:
        return JsonResponse({"error": "invalid_request", "error_description": str(reason)}, status=400)
    return HttpResponse()


def _keep_proof(request: HttpRequest, asked_at: float | None) -> None:
    """Keep when the service asked. Where it does not say so, or never asks again, offer something that can prove it."""
    service = single_sign_on.service()
    if asked_at is not None:
        reauthentication.remember_service(request, asked_at)
    is_silent = asked_at is None or not service.asks_again
    if is_silent or single_sign_on.is_first_time(request.user):
        reauthentication.remember_named(request)
    if is_silent and reauthentication.may_begin(request):
        messages.info(
            request,
            f"{service.name} does not ask again who you are, and approving needs that. Set up a passkey on your "
            "profile: for 5 minutes after signing in it needs no other proof.",
        )


class Return(OAuth2CallbackView):
    """Allauth's way back, which tells the conversation what was kept when it was begun."""

    adapter: single_sign_on.Conversation

    def _get_state(self, request: HttpRequest, provider: Any) -> tuple[Any, Any]:
        state, answer = super()._get_state(request, provider)
        self.adapter.begun = state or {}
        return state, answer


def _onward(request: HttpRequest, address: str) -> HttpResponse:
    """Lead on by a page of our own: a form may only be answered from here (form-action 'self')."""
    context = {"address": address, "service": settings.SINGLE_SIGN_ON}
    return render(request, "socialaccount/onward.html", context)
