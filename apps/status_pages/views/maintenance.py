"""Views for announcing, editing and cancelling planned maintenance."""

from __future__ import annotations

from datetime import datetime
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.permission_codes import COMMUNICATE
from apps.accounts.permissions import filter_visible_to, may_in_any_scope
from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error
from apps.deployments.models import ReleaseWindow
from apps.status_pages.maintenance import lifecycle
from apps.status_pages.maintenance.calendar import get_calendar
from apps.status_pages.maintenance.publishing import describe_publication
from apps.status_pages.models import Component, Maintenance, StatusPage
from apps.status_pages.status_page.components import HISTORY_PERIOD
from apps.status_pages.subscribers.confirmations import describe_maintenance_delivery
from apps.status_pages.views.maintenance_forms import EditMaintenanceForm, MaintenanceForm
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_http_methods(["GET", "POST"])
def maintenance_list(request: Request) -> HttpResponse:
    """List maintenance. `?new` opens the form to announce more, and `?window=` prefills it from a release window."""
    may_in_any_scope(request.person, COMMUNICATE).raise_if_denied()
    window = _get_release_window(request)
    form = MaintenanceForm(request.POST or None, components=_list_components(request), window=window)
    if form.is_valid():
        try:
            submitted_at = timezone.now()
            outcome = lifecycle.announce(request.organisation, form.to_announcement(), by=request.person, window=window)
            return _redirect_after_save(request, outcome, "Maintenance scheduled.", submitted_at)
        except ApplicationError as error:
            add_form_error(form, error)
    is_page_public = StatusPage.objects.filter(organisation=request.organisation, open=True).exists()
    if form.is_bound or window or "new" in request.GET:
        publication = describe_publication(request.organisation.pk)
        form_context = {"form": form, "is_page_public": is_page_public, "publication": publication}
        return render(request, "status_pages/new_maintenance.html", form_context, status=422 if form.errors else 200)
    now = timezone.now()
    calendar = get_calendar(request.organisation.pk, now, since=now - HISTORY_PERIOD, include_withdrawn=True)
    maintenances = [*calendar.in_progress, *calendar.upcoming, *calendar.past]
    context = {"calendar": calendar, "maintenances": maintenances, "is_page_public": is_page_public}
    return render(request, "status_pages/maintenance.html", context)


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_maintenance(request: Request, pk: UUID) -> HttpResponse:
    may_in_any_scope(request.person, COMMUNICATE).raise_if_denied()
    maintenance = get_or_404(Maintenance, request, pk=pk)
    form = EditMaintenanceForm(request.POST or None, components=_list_components(request), maintenance=maintenance)
    if form.is_valid():
        try:
            submitted_at = timezone.now()
            outcome = lifecycle.revise(maintenance, form.to_announcement(), by=request.person)
            return _redirect_after_save(request, outcome, "Maintenance updated.", submitted_at)
        except ApplicationError as error:
            add_form_error(form, error)
    context = {"form": form, "maintenance": maintenance, "stage": maintenance.get_state(timezone.now())}
    return render(request, "status_pages/edit_maintenance.html", context, status=422 if form.errors else 200)


@require_POST
def cancel_maintenance(request: Request, pk: UUID) -> HttpResponse:
    may_in_any_scope(request.person, COMMUNICATE).raise_if_denied()
    submitted_at = timezone.now()
    maintenance = lifecycle.cancel(get_or_404(Maintenance, request, pk=pk), by=request.person)
    return _redirect_after_save(request, maintenance, "Maintenance cancelled.", submitted_at)


def _redirect_after_save(
    request: Request, outcome: Maintenance | ApprovalRequest, success_message: str, submitted_at: datetime
) -> HttpResponse:
    if isinstance(outcome, ApprovalRequest):
        messages.info(request, "Approval requested. Nothing is published or sent until it is approved.")
        return redirect(outcome.url)
    if outcome.changed_at < submitted_at:
        messages.info(request, "This was already saved. No new messages were sent.")
    else:
        messages.success(request, f"{success_message} {describe_maintenance_delivery(outcome)}")
    return redirect("status_pages:maintenance")


def _list_components(request: Request) -> list[Component]:
    return list(Component.objects.active().filter(organisation=request.organisation).select_related("environment"))


def _get_release_window(request: Request) -> ReleaseWindow | None:
    """Return the release window in the query string, if it is visible to the user and not cancelled."""
    raw_id = request.GET.get("window", "")
    try:
        window_id = UUID(raw_id)
    except ValueError:
        return None
    windows = ReleaseWindow.objects.filter(pk=window_id, cancelled_at=None).select_related("environment")
    return filter_visible_to(windows, request.person).first()
