"""The sign-in page, with the demo's sign-ins as hints."""

from __future__ import annotations

from typing import Any, cast

from allauth.account import views as allauth
from allauth.account.forms import LoginForm, ReauthenticateForm
from allauth.account.views import LoginView
from allauth.decorators import rate_limit
from allauth.mfa.base.forms import ReauthenticateForm as CodeForm
from allauth.mfa.webauthn.forms import ReauthenticateWebAuthnForm as PasskeyForm
from allauth.mfa.webauthn.internal import auth as passkeys
from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.forms import Form
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_http_methods, require_POST
from fido2.webauthn import AuthenticationResponse

from apps.accounts import rate_limits, reauthentication
from apps.accounts.models import Organisation, User
from apps.accounts.sign_in import audit, second_factors
from apps.accounts.sign_in.admission import WISHED
from apps.accounts.sign_in.allauth_adapter import next_of


class SignInForm(LoginForm):
    """Email and password, without the noise of placeholders."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.fields["login"].label = "Email"
        for field in self.fields.values():
            field.widget.attrs.pop("placeholder", None)
            field.help_text = ""


class SignIn(LoginView):
    """Answers 429 when there were too many tries."""

    form_class = SignInForm

    def form_invalid(self, form: Any) -> HttpResponse:
        """Show the form again; the status says when it is no use to go on."""
        if {"login", "password"} <= form.cleaned_data.keys():
            audit.keep_failure(self.request, form.cleaned_data["login"], audit.WRONG_PASSWORD)
        return rate_limits.told(super().form_invalid(form), form)

    def get_context_data(self, **kwargs: Any) -> dict[str, Any]:
        """Add the sign-ins of a demo, the sign-in service where there is one, and whether anybody can sign in."""
        shown = super().get_context_data(**kwargs)
        return {
            **shown,
            "demo_sign_ins": demo_sign_ins(),
            "service": settings.SINGLE_SIGN_ON,
            "not_set_up": "" if Organisation.objects.exists() else settings.CALLED("portal setup-link"),
            "next": next_of(self.request),
        }


def demo_sign_ins() -> str:
    """Return the text that the demo left for its visitors, or nothing outside a demo."""
    listed = settings.DATA_DIR / "demo-sign-ins.txt"
    return listed.read_text() if settings.MODE == "demo" and listed.exists() else ""


login = SignIn.as_view()


@never_cache
@sensitive_post_parameters("password", "code", "credential")
@require_http_methods(["GET", "POST"])
def reauthenticate(request: HttpRequest) -> HttpResponse:
    """Ask for the password, a code, a passkey or the sign-in service; lead back to where the person was."""
    ways = reauthentication.ways_of(request.user)
    asked = {"password": ReauthenticateForm, "code": CodeForm, "credential": PasskeyForm}
    given = next((name for name in asked if name in request.POST and name in ways.forms), "")
    forms: dict[str, Any] = {name: _plain(asked[name](user=request.user)) for name in ways.forms}
    if given:
        fields = second_factors.readable(request.POST, AuthenticationResponse)
        forms[given] = _plain(asked[given](user=request.user, data=fields))
        if forms[given].is_valid():
            reauthentication.prove(request, forms[given])
            return redirect(next_of(request))
        audit.keep_failure(request, cast(User, request.user).email, audit.WRONG_PROOF)
    if not ways.forms:
        request.session[WISHED] = next_of(request)  # whoever sets up a first factor goes on there
    context = {
        "ways": ways,
        "forms": forms,
        "next": next_of(request),
        "tried": forms.get(given),
        "can_begin": reauthentication.may_begin(request),
    }
    return rate_limits.told(render(request, "account/reauthenticate.html", context), forms.get(given))


def set_password(request: HttpRequest) -> HttpResponse:
    """Choose a first password, for who has only signed in by a service; the service is asked again before."""
    reauthentication.require_fresh(request, back=request.path)
    return allauth.password_set(request)


@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def passkey_options(request: HttpRequest) -> JsonResponse:
    """Return what the browser asks a passkey to sign: of this person, of whoever is half way in, or of anybody."""
    user = request.user if request.user.is_authenticated else second_factors.person_waiting(request)
    return JsonResponse(passkeys.begin_authentication(user))


def _plain(form: Form) -> Form:
    """Return the form without placeholders and hints."""
    for field in form.fields.values():
        field.widget.attrs.pop("placeholder", None)
        field.help_text = ""
    return form
