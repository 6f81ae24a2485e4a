"""Views for listing, adding, editing and revoking runners."""

from __future__ import annotations

import itertools
from uuid import UUID

from django.contrib import messages
from django.db.models import F, QuerySet
from django.http import HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import list_pending_changes
from apps.core.list_pages import search_queryset
from apps.providers import permissions, registry
from apps.providers.models import Runner, RunnerState
from apps.providers.runners import allowlist, installation, lifecycle, summaries, versions
from apps.providers.views.forms import call_with_form_errors
from apps.providers.views.runner_forms import EditRunnerForm, RunnerForm
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from rollback_portal.sdk.runners import JobKind

# Where a user who adds a runner in the middle of another task continues: the value of `?from=`.
SETUP_ORIGIN, CONNECTION_ORIGIN = "setup", "connection"


@require_GET
def list_runners(request: Request) -> HttpResponse:
    """List the organisation's runners, revoked ones last."""
    permissions.may_see(request.person).raise_if_denied()
    runners = _get_runners(request).defer("inventory").order_by(F("revoked_at").desc(nulls_first=True), "name")
    context = {
        "runners": search_queryset(
            request, runners, search_fields=("name", "hostname"), singular="runner", plural="runners"
        ),
        "may_connect": permissions.may_connect(request.person),
        "sees_all_services": permissions.sees_all_services(request.person),
    }
    return render(request, "providers/runners/list.html", context)


@never_cache
@require_http_methods(["GET", "POST"])
def create_runner(request: Request) -> HttpResponse:
    """Add a runner, and show its enrolment token once."""
    permissions.may_connect(request.person).raise_if_denied()
    require_recent_sign_in(request, next_url=request.get_full_path())
    defaults = {"name": _suggest_name(request), "environments": "production"}
    data = defaults if "use_defaults" in request.POST else request.POST
    form = RunnerForm(data or None, initial=defaults)
    if form.is_valid():
        created = call_with_form_errors(
            form, lambda: lifecycle.create_runner(request.organisation, by=request.person, **form.cleaned_data)
        )
        if created:
            return _render_enrolment(request, created.runner, created.token)
    return render(request, "providers/runners/form.html", {"form": form}, status=422 if form.is_bound else 200)


@require_GET
def show_runner(request: Request, runner_id: UUID) -> HttpResponse:
    """Show a runner's state, targets, connections and recent jobs."""
    permissions.may_see(request.person).raise_if_denied()
    runner = get_object_or_404(_get_runners(request), pk=runner_id)
    sees_all = permissions.sees_all_services(request.person)
    context = {
        **_build_status_context(request, runner),
        "version_problem": versions.describe_unsupported_version(runner),
        "outdated_message": versions.describe_outdated(runner) if runner.is_outdated else "",
        "upgrade_command": installation.build_upgrade_command(),
        "manual_upgrade": versions.MANUAL_UPGRADE,
        "connections": runner.connections.active_in(request.organisation),
        "jobs": summaries.list_recent_jobs(runner, timezone.now()) if sees_all else [],
        "unapproved_environments": allowlist.list_unapproved_matches(runner) if sees_all else [],
        "pending_changes": list_pending_changes(runner) if sees_all else [],
        "may_change": permissions.may_connect(request.person) and not runner.revoked_at,
    }
    return render(request, "providers/runners/runner.html", context)


@require_GET
def enrolment_fragment(request: Request, runner_id: UUID) -> HttpResponse:
    """Render the status of the latest enrolment token, and redirect the page once its machine has connected."""
    permissions.may_connect(request.person).raise_if_denied()
    runner = get_object_or_404(_get_runners(request), pk=runner_id)
    context = _build_status_context(request, runner)
    response = render(request, "providers/runners/_enrolment_status.html", context)
    if context["is_connected"]:
        response["HX-Redirect"] = _build_continue_url(request, runner) or reverse("providers:runner", args=[runner.pk])
    return response


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_runner(request: Request, runner_id: UUID) -> HttpResponse:
    """Change a runner's name and environments."""
    permissions.may_connect(request.person).raise_if_denied()
    runner = get_object_or_404(_get_runners(request), pk=runner_id)
    if request.method == "POST":
        require_recent_sign_in(request, next_url=request.path)
    form = EditRunnerForm(
        request.POST or None, initial={"name": runner.name, "environments": "\n".join(runner.environments)}
    )
    if form.is_valid():
        call_with_form_errors(form, lambda: lifecycle.update_runner(runner, by=request.person, **form.cleaned_data))
        if not form.errors:
            return redirect("providers:runner", runner.pk)
    context = {"form": form, "runner": runner}
    return render(request, "providers/runners/form.html", context, status=422 if form.is_bound else 200)


@never_cache
@require_POST
def create_enrolment_token(request: Request, runner_id: UUID) -> HttpResponse:
    """Replace the enrolment token, and show the new one once."""
    permissions.may_connect(request.person).raise_if_denied()
    runner = get_object_or_404(_get_runners(request), pk=runner_id)
    require_recent_sign_in(request, next_url=reverse("providers:runner", args=[runner.pk]))
    enrolment = lifecycle.renew_enrolment_token(runner, by=request.person)
    return _render_enrolment(request, enrolment.runner, enrolment.token)


@require_http_methods(["GET", "POST"])
def revoke_runner(request: Request, runner_id: UUID) -> HttpResponse:
    """Show what revoking a runner stops, and revoke it."""
    permissions.may_connect(request.person).raise_if_denied()
    runner = get_object_or_404(_get_runners(request), pk=runner_id)
    if request.method == "POST":
        require_recent_sign_in(request, next_url=request.path)
        lifecycle.revoke_runner(runner, by=request.person)
        messages.success(request, f"“{runner}” revoked. Also stop the runner on its host.")
    elif not runner.revoked_at:
        context = {"runner": runner, "connections": runner.connections.active_in(request.organisation)}
        return render(request, "providers/runners/revoke.html", context)
    return redirect("providers:runner", runner.pk)


def _get_runners(request: Request) -> QuerySet[Runner]:
    return Runner.objects.filter(organisation=request.organisation)


def _render_enrolment(request: Request, runner: Runner, token: str) -> HttpResponse:
    """Render the installation command for the selected provider, by default Docker Compose."""
    slug = _get_provider_slug(request)
    kind = registry.get_provider(slug).runner_kind if slug else None
    kind = kind or JobKind.COMPOSE
    context = {
        **_build_status_context(request, runner),
        "token": token,
        "is_compose": kind == JobKind.COMPOSE,
        "example_config": installation.EXAMPLE_TABLES.get(kind, ""),
        "command": installation.build_command(token, kind, is_reinstall=runner.enrolled_at is not None),
        "foreground_command": installation.build_foreground_command(token),
        "is_url_local": installation.is_portal_url_local(),
        "lacks_https": not installation.is_portal_url_accepted(),
    }
    return render(request, "providers/runners/enrolment.html", context)


def _suggest_name(request: Request) -> str:
    used_names = {name.lower() for name in _get_runners(request).values_list("name", flat=True)}
    candidates = (f"server-{number}" for number in itertools.count(1))
    return next(name for name in candidates if name not in used_names)


def _build_status_context(request: Request, runner: Runner) -> dict[str, object]:
    """Return the template context for a runner's enrolment status and its targets (what it can act on)."""
    sees_all = permissions.sees_all_services(request.person)  # a target can reveal the name of any service
    expires_at = runner.enrolment_expires_at  # None once the latest enrolment token has been used
    return {
        "runner": runner,
        "sees_all_services": sees_all,
        "targets": summaries.list_targets(runner) if sees_all else [],
        "is_connected": expires_at is None and runner.state == RunnerState.ONLINE,
        "is_token_expired": expires_at is not None and expires_at < timezone.now(),
        "continue_url": _build_continue_url(request, runner),
    }


def _get_provider_slug(request: Request) -> str:
    """Return the provider for which the runner is being added, or ""."""
    slug = request.GET.get("provider", "")
    return slug if any(provider.slug == slug for provider in registry.list_providers()) else ""


def _build_continue_url(request: Request, runner: Runner) -> str:
    """Return the URL of the form that the user came from, with the runner selected, or ""."""
    origin = request.GET.get("from")
    slug = _get_provider_slug(request)
    if origin == SETUP_ORIGIN:
        return reverse("getting_started:start", query={"provider": slug, "runner": str(runner.pk)})
    if origin == CONNECTION_ORIGIN and slug:
        return reverse("providers:create_connection", args=[slug], query={"runner": str(runner.pk)})
    return ""
