"""Onboarding views. Actions redirect back to the start page, which shows the next stage."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial

from django.contrib import messages
from django.forms import BaseForm
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts import lifecycle as people
from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.approvals.break_glass.settings import list_pending_rules
from apps.approvals.views import build_rule_context, handle_emergency_rule_form
from apps.core.forms import capture_form_errors, clean_or_raise
from apps.deployments.models import Environment
from apps.deployments.services import change_environment
from apps.deployments.views import EditMonitoringForm
from apps.getting_started import first_dry_run, provisioning
from apps.getting_started.discovery import ResourceChoice, list_discovery_providers
from apps.getting_started.forms import (
    OPTIONAL_ROLES,
    ApproverForm,
    ConnectionRoleForm,
    ConnectResourceForm,
    RunnerSelectionForm,
    TargetImportForm,
)
from apps.getting_started.production_rows import build_production_rows
from apps.getting_started.stages import OnboardingProgress
from apps.health.metrics import METRIC_ROLES
from apps.people.users import is_email_configured, send_and_report
from apps.providers.models import RunnerState
from apps.providers.views import call_with_form_errors, get_tile_query, list_selectable_runners, search_tiles
from apps.releases.targets import import_releases, list_importable_releases
from apps.web.edits import INFRASTRUCTURE_LOCK, edit_lock
from apps.web.requests import Request
from apps.web.rest_api import resolve_reference


@require_GET
def start(request: Request) -> HttpResponse:
    """Show the onboarding progress and the form for the next stage.

    A user who has just added a runner returns with `?provider=` and `?runner=`. If the provider works through that
    runner, its resources are listed immediately.
    """
    may(request.person, ADMINISTER).raise_if_denied()
    runner = request.GET.get("runner", "")
    form = _build_form(request, "hosting", _get_preselection(request))
    if not form.needs_runner:
        # This provider needs a token before resources can be listed, so show a blank form with the runner preselected.
        form = _build_form(request, "hosting")
        form.initial = {"network_runner": runner}
    elif form.is_valid():
        form.discover()  # reads only what the runner last reported
    return _render_start_page(request, host_form=form)


@require_POST
@sensitive_post_parameters()
def discover_resources(request: Request) -> HttpResponse:
    """List the resources that a token can access. Nothing is stored."""
    may(request.person, ADMINISTER).raise_if_denied()
    role = _parse_role(request)
    form = _build_form(request, role, request.POST)
    if form.is_valid():
        form.discover()
    if request.headers.get("HX-Request") == "true":
        return render(request, "getting_started/_resources.html", {"form": form, "role": role})
    # A full page load empties the secret fields, so ask for them again. A runner-based provider needs none.
    if form.resources and not form.needs_runner:
        messages.info(
            request,
            "Select a resource and enter the token again, or the kubeconfig. Neither is stored until you connect.",
        )
    return _render_start_page(request, **{_get_form_key(role): form})


@require_POST
@sensitive_post_parameters()
def create_connection(request: Request) -> HttpResponse:
    """Connect the provider resource that the user selected, as production hosting or for another role such as chat."""
    may(request.person, ADMINISTER).raise_if_denied()
    # Without JavaScript, a new sign-in leaves the page. Return to the same provider and runner.
    preselection_form = RunnerSelectionForm(request.POST)
    return_query = preselection_form.cleaned_data if preselection_form.is_valid() else {}
    require_recent_sign_in(request, next_url=reverse("getting_started:start", query=return_query))

    role = _parse_role(request)
    form = _build_form(request, role, request.POST)
    choice = form.get_choice() if form.is_valid() else None  # the selected resource
    if choice:
        call_with_form_errors(form, partial(_connect, request, form, choice))
        if not form.errors:
            fragment = "suggested-playbooks" if role == "flags" else None
            return redirect(reverse("getting_started:start", fragment=fragment))
    form_context_name = _get_form_key(role)
    return _render_start_page(request, **{form_context_name: form})


@require_POST
def create_targets(request: Request) -> HttpResponse:
    """Import the hosting provider's earlier releases as rollback targets, and mark the selected ones as known good."""
    form = TargetImportForm(request.POST)
    environments = Environment.objects.select_related("service", "live")
    environment = resolve_reference(environments, request, "environment", pk=form["environment"].value() or "")
    references = clean_or_raise(form)["releases"]
    import_releases(environment, references, by=request.person, store_others=True)
    return redirect("getting_started:start")


@require_http_methods(["GET", "POST"])
def choose_emergency_rule(request: Request) -> HttpResponse:
    return handle_emergency_rule_form(
        request, "getting_started/approvals.html", success_url="getting_started:start", recommend=True
    )


@require_POST
def create_approver(request: Request) -> HttpResponse:
    """Invite an approver. Without a mail server, redirect to a page that shows their invite link."""
    require_recent_sign_in(request, next_url=reverse("getting_started:start"))
    form = ApproverForm(request.organisation, request.POST)
    if form.is_valid():
        values = form.cleaned_data
        with capture_form_errors(form):
            person = people.add_person(
                request.organisation,
                by=request.person,
                email=values["email"],
                name=values["name"],
                roles=[values["role"]],
            )
            send_and_report(request, person)
            if person.is_invited and not is_email_configured():
                link_url = reverse("people:create_invite_link", args=[person.pk], query={"from": "setup"})
                return redirect(link_url, preserve_request=True)  # a 307, because that view accepts only POST
            return redirect("getting_started:start")
    return _render_start_page(request, approver_form=form)


@require_POST
def update_monitoring(request: Request) -> HttpResponse:
    """Save an environment's paths, start-up time and schedule."""
    may(request.person, ADMINISTER).raise_if_denied()
    with edit_lock(request, INFRASTRUCTURE_LOCK):
        environment = resolve_reference(Environment, request, "environment", pk=request.POST.get("environment", ""))
        form = EditMonitoringForm(environment, request.POST)
        if form.is_valid():
            with capture_form_errors(form):
                change_environment(
                    environment,
                    by=request.person,
                    monitoring=form.get_monitoring_change(),
                    target_trials=form.get_trial_change(),
                )
                messages.success(request, f"The monitoring settings of {environment} were saved.")
                return redirect("getting_started:start")
    return _render_start_page(request, monitoring_form=form)


@require_GET
def dry_run(request: Request) -> HttpResponse:
    """Show what a rollback would do now. Reads from providers but changes nothing."""
    may(request.person, ADMINISTER).raise_if_denied()
    simulation = first_dry_run.plan_first_rollback(request.person)
    if simulation is None:
        messages.info(request, "Complete the setup before starting a dry run.")
        return redirect("getting_started:start")
    return render(request, "getting_started/dry_run.html", {"simulation": simulation})


def _connect(request: Request, form: ConnectResourceForm, choice: ResourceChoice) -> None:
    if form.role != "hosting":
        provisioning.connect_for_role(request.organisation, choice, by=request.person, role=form.role)
        return
    production = provisioning.connect_production(
        request.organisation, choice, by=request.person, is_continuous=form.cleaned_data["is_continuous"]
    )
    for warning in production.warnings:
        messages.warning(request, warning)


def _get_preselection(request: Request) -> dict[str, str]:
    """Return the form data for the provider and runner in the URL, or else for the only online runner with a target."""
    if "runner" in request.GET:
        return {"provider": request.GET.get("provider", ""), "runner": request.GET.get("runner", "")}
    providers = [provider for provider in list_discovery_providers("hosting") if provider.requires_runner]
    selections = [
        {"provider": provider.slug, "runner": str(runner.pk)}
        for runner in list_selectable_runners(request.organisation.pk)
        for provider in providers
        if runner.state == RunnerState.ONLINE and runner.inventory.get(provider.runner_kind)
    ]
    return selections[0] if len(selections) == 1 else {}


def _build_form(request: Request, role: str, data: Mapping[str, object] | None = None) -> ConnectResourceForm:
    runners = list_selectable_runners(request.organisation.pk) if role == "hosting" else []
    return ConnectResourceForm(role, data, runners, request.organisation.pk)


def _render_start_page(request: Request, **forms: BaseForm) -> HttpResponse:
    """Render the onboarding page. `forms` replace the blank forms that have the same context names."""
    has_errors = request.method == "POST" and any(form.errors for form in forms.values())
    progress = OnboardingProgress(request.person, query_host=True)
    environment = progress.hosted_environments.first()
    query = get_tile_query(request)  # the text in the provider search box
    import_candidates = None
    if environment and not progress.has_eligible_target:
        import_candidates = list_importable_releases(environment)

    optional_roles = []  # the connections besides hosting, such as chat
    for role, title in OPTIONAL_ROLES.items():
        role_form = forms.get(_get_form_key(role)) or ConnectResourceForm(role)
        optional_roles.append((role, title, role_form, _get_connection_name(environment, role)))

    production_rows = build_production_rows(progress.listed_environments)
    # Reloading queries the hosting provider. Only a runner has no API rate limit for that to use up.
    should_auto_refresh = bool(production_rows) and all(row.is_runner_hosted for row in production_rows)
    context = {
        "query": query,
        "tiles": search_tiles(query) if query else [],
        "progress": progress,
        "production_rows": production_rows,
        "is_live": should_auto_refresh,
        "environment": environment,
        "import_candidates": import_candidates,
        "host_form": forms.get("host_form") or _build_form(request, "hosting"),
        "approver_form": ApproverForm(request.organisation),
        "monitoring_form": EditMonitoringForm(environment),
        "has_metrics": environment is not None and not environment.connected_roles.isdisjoint(METRIC_ROLES),
        "pending_changes": list_pending_rules(request.organisation),
        **build_rule_context(request.person),
        "optional_roles": optional_roles,
        **forms,
    }
    return render(request, "getting_started/start.html", context, status=422 if has_errors else 200)


def _get_connection_name(environment: Environment | None, role: str) -> str:
    """Return the name of the connection that already fills the role, or ""."""
    binding = environment.connections.filter(role=role).select_related("connection").first() if environment else None
    return binding.connection.name if binding else ""


def _parse_role(request: Request) -> str:
    return clean_or_raise(ConnectionRoleForm(request.POST))["role"] or "hosting"


def _get_form_key(role: str) -> str:
    return "host_form" if role == "hosting" else f"{role}_form"
