"""The actions in the service page's readiness section, and the confirmation of a connection's mark as separate."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.dual_control import PendingChange, list_pending_changes
from apps.accounts.permissions import filter_by_visibility, filter_visible_to
from apps.approvals.rules import requires_redeployment_approval
from apps.core.api.problems import RateLimitError
from apps.core.forms import ReasonForm
from apps.databases import exemptions
from apps.databases.models import ExemptionKind
from apps.deployments.models import Environment
from apps.deployments.permissions import get_release_visibility, may_manage_services, may_see_releases
from apps.deployments.views import get_environment_or_404, get_service_or_404, redirect_if_renamed
from apps.people.sign_in import get_next_url
from apps.providers.models import Connection
from apps.readiness import checking, fix_naming, gate_overrides, permissions
from apps.readiness.links import get_readiness_url
from apps.readiness.sections import build_sections, get_results_version
from apps.readiness.separated_credentials import preview_separation, request_separation
from apps.readiness.target_suggestions import accept_suggestion
from apps.releases.gate import get_fix_block
from apps.releases.tracking import get_active_pin
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

NO_DATABASE_REASON = "Recorded from the readiness check."


@require_POST
def check_again(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    checking.check_now(environment, by=request.person)
    return redirect(get_next_url(request, get_readiness_url(environment)))


@require_POST
def override_gate(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    gate_overrides.create_override(environment, by=request.person, reason=ReasonForm(request.POST).get_reason())
    return redirect(get_next_url(request, get_readiness_url(environment)))


@require_http_methods(["GET", "POST"])
@redirect_if_renamed
def name_fix(request: Request, slug: str, name: str) -> HttpResponse:
    """Show the block that a rollback left at the deploy gate; a POST lifts it."""
    environment = get_environment_or_404(request, slug, name)
    if request.method == "POST":
        result = fix_naming.name_fix(environment, by=request.person, rollback=request.POST.get("rollback", ""))
        messages.add_message(request, messages.SUCCESS if result.lifted else messages.INFO, result.detail)
        return redirect("readiness:fix", environment.service.slug, environment.name)
    may_name_fix = permissions.may_name_fix(request.person, environment)
    (may_name_fix or may_see_releases(request.person, environment)).raise_if_denied()
    context = {
        "environment": environment,
        "fix_block": get_fix_block(environment),
        "may_name_fix": may_name_fix,
        "needs_approval": get_active_pin(environment) is not None and requires_redeployment_approval(environment),
    }
    return render(request, "readiness/fix.html", context)


@require_POST
def use_target(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    deployment = accept_suggestion(environment, request.POST.get("reference", ""), by=request.person)
    messages.success(request, f"Marked {deployment.version} as known good.")
    return _check_and_redirect(request, environment)


@require_POST
def record_no_database(request: Request, slug: str, name: str) -> HttpResponse:
    environment = get_environment_or_404(request, slug, name)
    exemption_request = exemptions.ExemptionRequest(ExemptionKind.NO_DATABASE, NO_DATABASE_REASON)
    result = exemptions.record_exemption(environment, exemption_request, by=request.person)
    if isinstance(result, PendingChange):
        messages.info(request, result.message)
        return redirect(get_next_url(request, get_readiness_url(environment)))
    messages.success(request, "Recorded that there is no database. You can revoke this on the schema page.")
    return _check_and_redirect(request, environment)


@require_GET
@redirect_if_renamed
def poll_sections(request: Request, slug: str) -> HttpResponse:
    """Return the service's readiness sections, or 204 if the page already shows these results."""
    service = get_service_or_404(request, slug)
    may_see_releases(request.person).raise_if_denied()
    environments = filter_visible_to(Environment.objects.active().filter(service=service), request.person)
    environments = filter_by_visibility(environments, get_release_visibility(request.person))
    sections = build_sections(list(environments.select_related("service").order_by("created_at")), request.person)
    if request.GET.get("version") == get_results_version(sections):
        return HttpResponse(status=204)
    return render(request, "readiness/_updates.html", {"service": service, "sections": sections})


def _check_and_redirect(request: Request, environment: Environment) -> HttpResponse:
    """Show the result of a fix. If no check can run now, the fix's audit event queues one."""
    try:
        checking.check_now(environment, by=request.person)
    except RateLimitError:
        messages.info(request, "Readiness will be checked again shortly.")
    return redirect(get_next_url(request, get_readiness_url(environment)))


@require_http_methods(["GET", "POST"])
def mark_separate(request: Request, connection_id: UUID) -> HttpResponse:
    """Confirm, and then request, that a connection count as non-production although it shares a credential."""
    may_manage_services(request.person).raise_if_denied()
    connection = get_or_404(Connection.objects.filter(removed_at=None), request, pk=connection_id)
    connection_url = reverse("providers:connection", args=[connection.pk])
    if request.method == "GET":
        preview = preview_separation(connection, by=request.person)
        if preview is None:
            return redirect(connection_url)
        context = {"connection": connection, "connection_url": connection_url, "preview": preview}
        return render(request, "readiness/separation.html", context)
    require_recent_sign_in(request, next_url=request.path)
    was_marked = request_separation(connection, by=request.person)
    if was_marked:
        messages.success(request, f"“{connection.name}” is marked as separate from production.")
    for pending_change in list_pending_changes(connection):
        messages.info(request, pending_change.message)
    return redirect(connection_url)
