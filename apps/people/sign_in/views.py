"""Sign-in and reauthentication views."""

from __future__ import annotations

from typing import cast

from allauth.account import views as allauth
from allauth.account.forms import LoginForm, ReauthenticateForm
from allauth.account.views import LoginView
from allauth.decorators import rate_limit
from allauth.mfa.base.forms import ReauthenticateForm as CodeForm
from allauth.mfa.webauthn.forms import ReauthenticateWebAuthnForm as PasskeyForm
from allauth.mfa.webauthn.internal import auth as passkeys
from django.conf import settings
from django.contrib.auth import logout
from django.contrib.auth.decorators import login_not_required
from django.forms import Form
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.views.decorators.cache import never_cache
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST
from fido2.webauthn import AuthenticationResponse

from apps.accounts.authentication import (
    apply_rate_limit_status,
    complete_reauthentication,
    get_reauthentication_methods,
    may_enrol_first_factor,
    require_recent_sign_in,
)
from apps.accounts.models import Organisation, User
from apps.people.sign_in import audit, mfa
from apps.people.sign_in.allauth_adapter import get_next_url
from apps.people.sign_in.session_policy import NEXT_URL_SESSION_KEY


class SignInForm(LoginForm):
    """Email and password fields without placeholders or help text."""

    def __init__(self, *args: object, **kwargs: object) -> None:
        super().__init__(*args, **kwargs)
        self.fields["login"].label = "Email"
        _strip_hints(self)


class SignInView(LoginView):
    """The sign-in view. Responds with 429 when rate limited."""

    form_class = SignInForm

    def form_invalid(self, form: SignInForm) -> HttpResponse:
        """Queue the failure for the audit log and redisplay the form, with status 429 if rate limited."""
        if "login" in form.cleaned_data and "password" in form.cleaned_data:
            audit.queue_failure(self.request, form.cleaned_data["login"], audit.WRONG_PASSWORD)
        return apply_rate_limit_status(super().form_invalid(form), form)

    def get_context_data(self, **kwargs: object) -> dict[str, object]:
        """Add the SSO provider, and the setup command if no organisation exists yet."""
        context = super().get_context_data(**kwargs)
        format_command = settings.CALLED  # the command's name depends on how the portal was installed
        return {
            **context,
            "sso_provider": settings.SINGLE_SIGN_ON,
            "setup_command": "" if Organisation.objects.exists() else format_command("portal setup-link"),
            "next": get_next_url(self.request),
        }


login = SignInView.as_view()


class PasswordResetView(allauth.PasswordResetFromKeyView):
    """Leaves out allauth's transaction, because hashing is slow. The adapter's `set_password` is atomic."""

    form_valid = allauth.PasswordResetFromKeyView.form_valid.__wrapped__


@never_cache
@sensitive_post_parameters("password", "code", "credential")
@require_http_methods(["GET", "POST"])
def reauthenticate(request: HttpRequest) -> HttpResponse:
    """Prompt for a password, code, passkey or SSO sign-in, then return to the original page."""
    methods = get_reauthentication_methods(request.user)
    # A method is identified by the name of the form field that it submits. SSO has no form.
    form_classes = {"password": ReauthenticateForm, "code": CodeForm, "credential": PasskeyForm}
    forms = {name: _strip_hints(form_classes[name](user=request.user)) for name in methods.form_fields}

    submitted_form = None
    submitted_method = next((name for name in methods.form_fields if name in request.POST), None)
    if submitted_method:
        form_class = form_classes[submitted_method]
        form_data = mfa.sanitise_credential(request.POST, AuthenticationResponse)
        submitted_form = _strip_hints(form_class(user=request.user, data=form_data))
        if submitted_form.is_valid():
            complete_reauthentication(request, submitted_form)
            return redirect(get_next_url(request))
        audit.queue_failure(request, cast(User, request.user).email, audit.REAUTHENTICATION_FAILED)
        forms[submitted_method] = submitted_form

    if not methods.form_fields:
        # A user with no password or MFA factor may have to enrol one first. Remember where to send them afterwards.
        request.session[NEXT_URL_SESSION_KEY] = get_next_url(request)
    context = {
        "methods": methods,
        "forms": forms,
        "next": get_next_url(request),
        "submitted_form": submitted_form,
        "may_enrol_first_factor": may_enrol_first_factor(request),
    }
    response = render(request, "account/reauthenticate.html", context)
    return apply_rate_limit_status(response, submitted_form)


@require_GET
def confirm_sign_in(request: HttpRequest) -> HttpResponse:
    """End a sign-in that was opened in a new tab. The tab with the form also fetches this page, for its CSRF token."""
    if "recent" in request.GET:
        require_recent_sign_in(request, next_url=request.get_full_path())
    return render(request, "account/signed_in.html")


def set_password(request: HttpRequest) -> HttpResponse:
    """Let an SSO-only user set a first password, after reauthenticating with the provider."""
    require_recent_sign_in(request, next_url=request.path)
    return allauth.password_set(request)


@login_not_required
@never_cache
@require_POST
@rate_limit(action="login")
def passkey_options(request: HttpRequest) -> JsonResponse:
    """Return the WebAuthn challenge for the signed-in user, a user at the MFA step, or an anonymous visitor."""
    user = request.user if request.user.is_authenticated else mfa.get_pending_user(request)
    return JsonResponse(passkeys.begin_authentication(user))


def _strip_hints(form: Form) -> Form:
    """Remove placeholders and help text from the form and return it."""
    for field in form.fields.values():
        field.widget.attrs.pop("placeholder", None)
        field.help_text = ""
    return form


def sign_in_with_password(request: HttpRequest, email: str, password: str, next_url: str) -> HttpResponse:
    """Sign in through the normal login form, so that it counts as recent authentication."""
    logout(request)
    form = LoginForm({"login": email, "password": password}, request=request)
    if not form.is_valid():  # the caller has just set these credentials, so only the rate limit can reject them
        return redirect("account_login")
    return form.login(request, redirect_url=next_url)
