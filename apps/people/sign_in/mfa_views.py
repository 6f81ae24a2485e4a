"""Views for MFA enrolment and removal on the profile, and for the MFA step of signing in."""

from __future__ import annotations

from base64 import b64encode

from allauth.account.internal.decorators import login_stage_required
from allauth.account.models import Login
from allauth.decorators import rate_limit
from allauth.mfa.adapter import get_adapter
from allauth.mfa.base.forms import AuthenticateForm
from allauth.mfa.models import Authenticator
from allauth.mfa.stages import AuthenticateStage
from allauth.mfa.totp.forms import ActivateTOTPForm
from allauth.mfa.webauthn.forms import AddWebAuthnForm, AuthenticateWebAuthnForm, LoginWebAuthnForm
from allauth.mfa.webauthn.internal import auth as passkeys
from allauth.mfa.webauthn.internal import flows
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET, require_http_methods, require_POST
from fido2.webauthn import AuthenticationResponse, RegistrationResponse

from apps.accounts.authentication import (
    apply_rate_limit_status,
    may_enrol_first_factor,
    may_proceed_under_mfa_policy,
    require_recent_sign_in,
)
from apps.core.exceptions import NotFoundError
from apps.people.sign_in import audit, mfa
from apps.people.sign_in.allauth_adapter import get_next_url
from apps.people.sign_in.session_policy import NEXT_URL_SESSION_KEY
from apps.people.sign_in.single_sign_on_views import complete_login_stage
from apps.web.requests import Request

PROFILE_VIEW = "people:profile"
MAX_PASSKEY_NAME_LENGTH = 80


@require_GET
def mfa_required(request: Request) -> HttpResponse:
    """Explain that the organisation requires MFA, and offer to set it up."""
    if may_proceed_under_mfa_policy(request.person):
        return redirect(request.session.get(NEXT_URL_SESSION_KEY, "incidents:home"))
    return render(request, "mfa/setup_required.html")


@login_stage_required(stage=AuthenticateStage.key, redirect_urlname="account_login")
@require_http_methods(["GET", "POST"])
def authenticate(request: HttpRequest) -> HttpResponse:
    """Prompt for the second factor after a correct password."""
    stage: AuthenticateStage = request._login_stage  # type: ignore[attr-defined]
    bound_form: AuthenticateForm | AuthenticateWebAuthnForm | None = None
    if request.method == "POST":
        is_passkey = "credential" in request.POST
        form_class = AuthenticateWebAuthnForm if is_passkey else AuthenticateForm
        form_data = mfa.sanitise_credential(request.POST, AuthenticationResponse)
        bound_form = form_class(user=stage.login.user, data=form_data)
        if bound_form.is_valid():
            bound_form.save()
            return complete_login_stage(request, stage)
        audit.queue_failure(request, stage.login.user.email, audit.WRONG_FACTOR)

    # The page always offers the code form, also after a failed passkey attempt.
    code_form = bound_form if isinstance(bound_form, AuthenticateForm) else AuthenticateForm(user=stage.login.user)
    code_form.fields["code"].widget.attrs.pop("placeholder", None)
    has_passkey = any(factor.is_passkey for factor in mfa.list_factors(stage.login.user))
    context = {"form": code_form, "has_passkey": has_passkey, "submitted_form": bound_form}
    response = render(request, "mfa/authenticate.html", context)
    return apply_rate_limit_status(response, bound_form)


@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def sign_in_by_passkey(request: HttpRequest) -> HttpResponse:
    """Sign in with a passkey alone, which the user has unlocked with biometrics or a PIN."""
    form = LoginWebAuthnForm(data=mfa.sanitise_credential(request.POST, AuthenticationResponse))
    if not form.is_valid():
        messages.error(request, "Passkey not recognised. Sign in with your password.")
        return redirect("account_login")
    authenticator = form.cleaned_data["credential"]
    return flows.perform_passwordless_login(
        request, authenticator, Login(user=authenticator.user, redirect_url=get_next_url(request))
    )


@never_cache
@require_POST
def add_authenticator_app(request: Request) -> HttpResponse:
    """Show the TOTP secret, then activate it once the first code is correct."""
    _require_reauthentication(request)
    form = ActivateTOTPForm(request.POST if "code" in request.POST else None, user=request.user)
    form.fields["code"].widget.attrs.pop("placeholder", None)
    if form.is_bound and form.is_valid():
        codes = mfa.add_authenticator_app(request, form.secret)
        return _render_recovery_codes(request, codes, "Authenticator app added.")

    adapter = get_adapter()
    qr_svg = adapter.build_totp_svg(adapter.build_totp_url(request.user, form.secret))
    qr_data_url = f"data:image/svg+xml;base64,{b64encode(qr_svg.encode()).decode()}"
    context = {"form": form, "secret": form.secret, "qr_data_url": qr_data_url}
    response = render(request, "mfa/app.html", context, status=400 if form.is_bound else 200)
    return apply_rate_limit_status(response, form)


@never_cache
@require_POST
def add_passkey(request: Request) -> HttpResponse:
    """Show the passkey registration page, then save the credential that the browser created."""
    _require_reauthentication(request)
    has_credential = "credential" in request.POST
    # allauth's "passwordless" checkbox is always on, so that every passkey can be used to sign in by itself.
    form_data = {**mfa.sanitise_credential(request.POST, RegistrationResponse), "passwordless": "on"}
    form = AddWebAuthnForm(form_data if has_credential else None, user=request.user)
    if has_credential and form.is_valid():
        name = form.cleaned_data["name"][:MAX_PASSKEY_NAME_LENGTH]
        codes = mfa.add_passkey(request, name, form.cleaned_data["credential"])
        return _render_recovery_codes(request, codes, "Passkey added.")
    return render(request, "mfa/passkey.html", {"form": form}, status=400 if has_credential else 200)


@never_cache
@require_POST
def new_passkey_options(request: Request) -> JsonResponse:
    _require_reauthentication(request)
    return JsonResponse(passkeys.begin_registration(request.user, passwordless=True))


@require_POST
def remove_factor(request: Request, factor_id: int) -> HttpResponse:
    """Remove one of the user's own MFA factors."""
    require_recent_sign_in(request, next_url=reverse(PROFILE_VIEW))
    factor_types = (Authenticator.Type.TOTP, Authenticator.Type.WEBAUTHN)
    authenticator = Authenticator.objects.filter(user=request.user, type__in=factor_types, pk=factor_id).first()
    if authenticator is None:
        raise NotFoundError("Not found.")
    mfa.remove_factor(request, authenticator)
    messages.info(request, "Two-factor authentication method removed.")
    return redirect(PROFILE_VIEW)


@never_cache
@require_POST
def regenerate_recovery_codes(request: Request) -> HttpResponse:
    """Generate and show new recovery codes, invalidating the old ones."""
    require_recent_sign_in(request, next_url=reverse(PROFILE_VIEW))
    codes = mfa.regenerate_recovery_codes(request)
    return _render_recovery_codes(request, codes, "New recovery codes generated. Your previous codes no longer work.")


def _require_reauthentication(request: Request) -> None:
    """Require a recent sign-in, except when a user who cannot reauthenticate enrols a first factor."""
    if not may_enrol_first_factor(request):
        require_recent_sign_in(request, next_url=reverse(PROFILE_VIEW))


def _render_recovery_codes(request: Request, codes: list[str], message: str) -> HttpResponse:
    """Show the recovery codes once. If there are none, redirect to the profile with `message`."""
    if not codes:
        messages.info(request, message)
        return redirect(PROFILE_VIEW)
    next_url = request.session.pop(NEXT_URL_SESSION_KEY, reverse(PROFILE_VIEW))
    return render(
        request, "mfa/codes.html", {"codes": codes, "success_message": message, "next_url": next_url}, status=201
    )
