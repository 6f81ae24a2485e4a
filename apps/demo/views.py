"""One-click sign-in and the demo controls. Both respond with 404 outside a demo."""

from __future__ import annotations

from django import forms
from django.contrib.auth.decorators import login_not_required
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.requests import Request
from apps.accounts.sign_in.views import SignInView
from apps.core.exceptions import ApplicationError
from apps.demo import access
from apps.demo.faults import FAULT_OPTIONS, FaultControls
from apps.demo.teams import TEAMS
from apps.providers.simulation.process import SimulatorProcessError


class FaultForm(forms.Form):
    """Selects the fault to arm."""

    fault = forms.ChoiceField(
        label="Fault", choices=[(key, option.label) for key, option in FAULT_OPTIONS.items()], widget=forms.RadioSelect
    )


class ClearFaultForm(forms.Form):
    """The button that clears the armed fault."""

    clear = forms.BooleanField()


class AccountForm(forms.Form):
    """The email address of the demo account to sign in as."""

    account = forms.CharField()


class DemoSignInView(SignInView):
    """Submits the sign-in form with the demo password, so rate limits, MFA and a changed password still apply."""

    http_method_names = ["post"]

    def dispatch(self, request: HttpRequest, *args: object, **kwargs: object) -> HttpResponseBase:
        """Raise Http404 unless a visitor on this machine selected an active demo account."""
        form = AccountForm(request.POST)
        email = form.cleaned_data["account"] if form.is_valid() else None
        password = access.get_password_for(request)  # empty for a remote visitor
        if not password:
            raise Http404
        demo_emails = {account.email for account in access.list_accounts()}
        if email not in demo_emails:
            raise Http404
        self.credentials = {"login": email, "password": password}
        return super().dispatch(request, *args, **kwargs)

    def get_form_kwargs(self) -> dict[str, object]:
        """Bind the form to the demo credentials instead of the request body."""
        return {**super().get_form_kwargs(), "data": self.credentials}


sign_in = login_not_required(DemoSignInView.as_view())


@require_http_methods(["GET", "POST"])
def controls(request: Request) -> HttpResponse:
    """Show, set or clear the failure that the demo's provider simulators are set to produce (the armed fault)."""
    if not access.has_controls(request.person):
        raise Http404
    form = FaultForm(request.POST if request.method == "POST" else None)
    try:
        fault_controls = FaultControls(request.organisation.slug)
        if ClearFaultForm(request.POST).is_valid():
            fault_controls.clear()
            return redirect("demo:controls")
        if form.is_valid():
            fault_controls.arm(form.cleaned_data["fault"])
            return redirect("demo:controls")
        armed = fault_controls.get_armed()
    except SimulatorProcessError as error:
        raise ApplicationError("The provider simulators are not responding. Restart the demo.") from error
    default_fault = next(iter(FAULT_OPTIONS))
    form.initial["fault"] = armed.key if armed else default_fault
    team = next(team for team in TEAMS if team.slug == request.organisation.slug)
    context = {"armed": armed, "form": form, "service_name": team.service.name}
    return render(request, "demo/controls.html", context, status=422 if form.errors else 200)
