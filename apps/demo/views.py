"""One-click sign-in, the demo bar and the demo controls. All respond with 404 outside a demo."""

from __future__ import annotations

from uuid import UUID

from allauth.account.signals import user_logged_in
from django import forms
from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.contrib.auth.models import AnonymousUser
from django.db import transaction
from django.dispatch import receiver
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import sessions
from apps.accounts.models import Person, User
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.demo import access, bar, events, scenarios
from apps.demo.faults import FAULT_OPTIONS, FaultControls, translate_simulator_errors
from apps.demo.teams import TEAMS
from apps.demo.templatetags.demo import build_accounts_context
from apps.people.sign_in.allauth_adapter import get_next_url
from apps.people.sign_in.views import SignInView, sign_in_with_password
from apps.timeline.audit_log import record_event
from apps.timeline.isolation.row_security import unrestricted
from apps.web.requests import Request, get_user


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


@login_not_required
@require_GET
def other_accounts(request: HttpRequest) -> HttpResponse:
    """Refresh the sign-in page's accounts. Polling the whole page could overwrite a new session's CSRF cookie."""
    if not access.get_password_for(request):
        raise Http404
    return render(request, "demo/_other_accounts.html", build_accounts_context(request))


@receiver(user_logged_in)
def renew_opening_rollback(user: User, **kwargs: object) -> None:
    """Give a commander who arrives long after the demo started a rollback that can still be approved."""
    if user.email == scenarios.COMMANDER_EMAIL and access.is_running_demo():
        with unrestricted():
            scenarios.renew_opening()


@require_POST
def switch_account(request: Request) -> HttpResponse:
    """Sign in as another shared account of the same team. Stay on the page if both accounts can see internal pages."""
    team = _get_team_or_404(request)
    form = AccountForm(request.POST)
    person = team.get(form.cleaned_data["account"]) if form.is_valid() else None
    if person is None:
        raise Http404
    stays_on_page = may(request.person, SEE_INTERNAL) and may(person, SEE_INTERNAL)
    return _switch_to(request, person, get_next_url(request) if stays_on_page else reverse("incidents:home"))


@require_POST
def start_scenario(request: Request, kind: str) -> HttpResponse:
    """Start a scenario and open its proposal as the main team's commander."""
    _get_team_or_404(request)
    if kind not in scenarios.SCENARIOS:
        raise Http404
    with unrestricted():  # the visitor may be in another demo team
        run = scenarios.start(kind)
        commander = access.list_shared_people(scenarios.TEAM.slug)[scenarios.COMMANDER]
    return _switch_to(request, commander, run.get_absolute_url())


@require_GET
def page_actions(request: Request) -> HttpResponse:
    """Render the bar's actions again, because a run can reach a step that needs someone while its page is open."""
    context = {"actions": bar.build_actions(request.person, _get_team_or_404(request), request.GET.get("page", ""))}
    return render(request, "demo/_actions.html", context)


@require_POST
def push_commit(request: Request, rollback_id: UUID) -> HttpResponse:
    """Push a fix to the branch that a run created in the simulated repository."""
    _get_team_or_404(request)
    run = get_object_or_404(bar.get_runs_awaiting_commit(request.person), pk=rollback_id)
    messages.success(request, f"Pushed commit {scenarios.push_fix(run)[:7]}. Now complete the manual step.")
    return redirect(run)


def _get_team_or_404(request: Request) -> dict[str, Person]:
    team = bar.list_teammates(request.person)
    if not team:
        raise Http404
    return team


def _switch_to(request: Request, person: Person, next_url: str) -> HttpResponse:
    """Sign in through the login form, so that its checks and audit events apply, and end the old session.

    The old session ends last. Otherwise the open page's background requests would be redirected to sign-in meanwhile.
    """
    with transaction.atomic():
        record_event(events.ACCOUNT_SWITCHED, request.person, by=request.person, name=person.name)
    old_user, old_session = get_user(request), request.session
    request.user, request.session = AnonymousUser(), type(old_session)()
    with unrestricted():
        response = sign_in_with_password(request, person.email, access.read_password(), next_url)
    sessions.revoke_sessions(old_user, only_keys=[old_session.session_key or ""])
    old_session.delete()
    return response


@require_http_methods(["GET", "POST"])
def controls(request: Request) -> HttpResponse:
    """Show, set or clear the failure that the demo's provider simulators are set to produce (the armed fault)."""
    if not access.has_controls(request.person):
        raise Http404
    form = FaultForm(request.POST if request.method == "POST" else None)
    with translate_simulator_errors():
        fault_controls = FaultControls(request.organisation.slug)
        if ClearFaultForm(request.POST).is_valid():
            fault_controls.clear()
            return redirect("demo:controls")
        if form.is_valid():
            fault_controls.arm(form.cleaned_data["fault"])
            return redirect("demo:controls")
        armed = fault_controls.get_armed()
    default_fault = next(iter(FAULT_OPTIONS))
    form.initial["fault"] = armed.key if armed else default_fault
    team = next(team for team in TEAMS if team.slug == request.organisation.slug)
    context = {"armed": armed, "form": form, "service_name": team.service.name}
    return render(request, "demo/controls.html", context, status=422 if form.errors else 200)
