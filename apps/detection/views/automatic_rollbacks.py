"""Views for automatic rollbacks and alert rules."""

from __future__ import annotations

from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permission_codes import ADMINISTER, DECLARE, PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.core.forms import clean_or_raise
from apps.core.list_pages import search_queryset
from apps.deployments.models import Environment
from apps.detection import pre_approvals
from apps.detection.alarms import user_reports, verdicts
from apps.detection.alerts import alert_rules
from apps.detection.models import AlertRule, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import AUTO, MODE_LABELS
from apps.detection.pre_approvals.status import load_status
from apps.detection.views import signals_page
from apps.detection.views.forms import (
    AlertRuleForm,
    IncidentReportForm,
    PreApprovalForm,
    TriggerModeForm,
    UserReportForm,
    VerdictForm,
    WatchForm,
)
from apps.health.learned_pages import SINGLE_PAGE_WARNING, list_single_page_ids
from apps.incidents.views import get_internal_incident
from apps.rollbacks.models import Rollback
from apps.web.edits import render_conflict, with_edit_lock
from apps.web.pickers import get_picker
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

WATCH_SEARCH_FIELDS = ("playbook__name", "environment__service__name", "environment__name", "person__name")
RULE_SEARCH_FIELDS = ("connection__name", "labels", "severity", "environment__service__name", "environment__name")


@require_GET
def signal_list(request: Request) -> HttpResponse:
    """Show the automatic rollbacks page. Each row is a "watch": a playbook monitored in one environment."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    watch_page = search_queryset(
        request,
        signals_page.get_visible_watches(request.person),
        search_fields=WATCH_SEARCH_FIELDS,
        singular="monitored playbook",
        plural="monitored playbooks",
    )
    summaries = signals_page.summarise_watches(watch_page, request.person)
    context = {
        "watches": watch_page.with_rows(summaries),
        "armed_watches": [summary.watch for summary in summaries if summary.starts_automatically],
        "pre_approval_form": PreApprovalForm(auto_id=False),
        "single_page_ids": list_single_page_ids([summary.watch.environment for summary in summaries]),
        "single_page_warning": SINGLE_PAGE_WARNING,
        "modes": MODE_LABELS,
        "self_approvable_ids": pre_approvals.list_self_approvable_ids(watch_page, request.person),
        "may_report": may_in_any_scope(request.person, DECLARE),
        "may_watch": may_in_any_scope(request.person, PROPOSE),
    }
    return render(request, "detection/automatic_rollbacks.html", context)


@require_http_methods(["GET", "POST"])
def create_watch(request: Request) -> HttpResponse:
    """Set up an automatic rollback. A link for an environment that already has one leads to its watch instead."""
    may_in_any_scope(request.person, PROPOSE).raise_if_denied()
    choice = get_picker("environments", request.person).get_by_value(request.GET.get("environment", ""))
    if choice and (
        watch := signals_page.get_visible_watches(request.person).filter(environment__pk=choice.value).first()
    ):
        return redirect(f"{reverse('detection:automatic_rollbacks')}#watch-{watch.pk}")
    initial: dict[str, object] = {"environment": choice.value if choice else None}
    form = WatchForm(request.POST if request.method == "POST" else None, person=request.person, initial=initial)
    if form.is_valid() and form.cleaned_data["days"]:
        require_recent_sign_in(request)
    if form.is_valid() and (watch := form.create(request.person)):
        messages.success(request, _describe_new_pre_approval(watch) if form.cleaned_data["days"] else "Monitor added.")
        return redirect("detection:automatic_rollbacks")
    if choice and list_single_page_ids(Environment.objects.filter(pk=choice.value)):
        form.fields["days"].help_text = SINGLE_PAGE_WARNING
    return _render_form(request, "detection/new_watch.html", form)


@require_POST
def end_watch(request: Request, pk: UUID) -> HttpResponse:
    """Turn off automatic proposals for a watch."""
    watches.end(_get_watch_or_404(request, pk), by=request.person)
    messages.success(request, "Automatic proposals disabled.")
    return redirect("detection:automatic_rollbacks")


@require_POST
def request_pre_approval(request: Request, pk: UUID) -> HttpResponse:
    """Request approval for automatic starts, or renew it with the same terms and any newly accepted risk."""
    watch = _get_watch_or_404(request, pk)
    require_recent_sign_in(request, next_url=reverse("detection:automatic_rollbacks"))
    form = PreApprovalForm(request.POST)
    if "renew" in request.POST:
        terms = pre_approvals.get_renewal_terms(watch)
        if request.POST.get("accepts_unknown_migrations") == "on":
            terms = terms._replace(accepts_unknown_migrations=True)
    elif form.is_valid():
        terms = pre_approvals.PreApprovalTerms(**form.cleaned_data)
    else:
        raise InvalidInputError("Select a duration and a maximum frequency. No approval was requested.", field="days")
    pre_approvals.request_approval(watch, by=request.person, **terms._asdict())
    messages.success(request, _describe_new_pre_approval(watch))
    return redirect("detection:automatic_rollbacks")


@require_POST
def revoke_pre_approval(request: Request, pk: UUID) -> HttpResponse:
    """End a pre-approval. No re-authentication is needed, because this can only stop something."""
    watch = _get_watch_or_404(request, pk)
    was_revoked = pre_approvals.revoke(watch, by=request.person, reason="revoked manually")
    if not was_revoked:
        raise NotFoundError("Pre-approval not found.")
    messages.success(request, "Pre-approval revoked. Rollbacks no longer start automatically.")
    return redirect("detection:automatic_rollbacks")


@require_POST
@with_edit_lock
def update_trigger_mode(request: Request, pk: UUID) -> HttpResponse:
    """Set the action taken when one trigger is met."""
    watch = _get_watch_or_404(request, pk)
    may(request.person, PROPOSE, watch.environment).raise_if_denied()
    form = TriggerModeForm(request.POST, initial={"mode": watch.modes.get(request.POST.get("trigger", ""), AUTO)})
    if form.conflicts:
        cancel_url = reverse("detection:automatic_rollbacks")
        return render_conflict(request, form, title=f"Trigger in {watch.environment}", cancel_url=cancel_url)
    data = clean_or_raise(form)
    watches.set_mode(watch, by=request.person, key=data["trigger"], mode=data["mode"])
    messages.success(request, f"Trigger action set to “{MODE_LABELS[data['mode']]}”.")
    return redirect("detection:automatic_rollbacks")


@require_GET
def current_readings(request: Request, pk: UUID) -> HttpResponse:
    """Show the current metric values of the triggers that proposed this rollback.

    The values at the time of the proposal are on its approval request.
    """
    rollback = get_or_404(Rollback.objects.select_related("environment"), request, pk=pk)
    may(request.person, SEE_INTERNAL, rollback.environment).raise_if_denied()
    watch = Watch.objects.select_related("playbook__published").filter(proposals__rollback=rollback).first()
    triggers = signals_page.summarise_triggers(watch) if watch else []
    return render(request, "detection/_trigger_readings.html", {"triggers": triggers})


@require_GET
def alert_rule_list(request: Request) -> HttpResponse:
    """Show the alert rules and the recent alerts."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    rule_page = search_queryset(
        request,
        signals_page.get_visible_rules(request.person),
        search_fields=RULE_SEARCH_FIELDS,
        singular="alert rule",
        plural="alert rules",
    )
    context = {
        "rules": rule_page,
        "alerts": signals_page.list_recent_detections(request.person),
        "may_administer": may(request.person, ADMINISTER),
    }
    return render(request, "detection/alert_rules.html", context)


@require_http_methods(["GET", "POST"])
def create_rule(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    form = AlertRuleForm(request.POST if request.method == "POST" else None, person=request.person)
    if form.is_valid() and form.create(request.person):
        messages.success(request, "Alert rule created. New matching alerts will declare an incident.")
        return redirect("detection:alert_rules")
    return _render_form(request, "detection/new_alert_rule.html", form)


@require_POST
def retire_alert_rule(request: Request, pk: UUID) -> HttpResponse:
    alert_rules.retire_rule(get_or_404(AlertRule, request, pk=pk), by=request.person)
    messages.success(request, "Alert rule deleted.")
    return redirect("detection:alert_rules")


@require_http_methods(["GET", "POST"])
def create_user_report(request: Request) -> HttpResponse:
    """Store a user report for an environment, which may not have an open incident yet."""
    may_in_any_scope(request.person, DECLARE).raise_if_denied()
    form = UserReportForm(request.POST if request.method == "POST" else None, person=request.person)
    if form.is_valid() and form.create(request.person):
        messages.success(request, "User report added.")
        return redirect("detection:automatic_rollbacks")
    return _render_form(request, "detection/new_user_report.html", form)


@require_POST
def create_incident_report(request: Request, pk: UUID) -> HttpResponse:
    """Store a user report for an incident."""
    incident = get_internal_incident(request, pk)
    report = clean_or_raise(IncidentReportForm(request.POST))
    user_reports.create_report(incident.environment, by=request.person, incident=incident, **report)
    messages.success(request, "User report added.")
    return redirect(incident)


@require_POST
def create_verdict(request: Request, pk: UUID) -> HttpResponse:
    """Record whether the incident's alarm was real."""
    incident = get_internal_incident(request, pk)
    is_real = clean_or_raise(VerdictForm(request.POST))["is_real"]
    verdicts.set_verdict(incident, by=request.person, is_real=is_real)
    messages.success(request, "Alert review saved.")
    return redirect(incident)


def _render_form(request: Request, template_name: str, form: forms.Form) -> HttpResponse:
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return render(request, template_name, {"form": form}, status=422 if form.is_bound else 200)


def _get_watch_or_404(request: Request, pk: UUID) -> Watch:
    return get_or_404(Watch.objects.select_related("environment__service", "playbook__published"), request, pk=pk)


def _describe_new_pre_approval(watch: Watch) -> str:
    status = load_status(watch)
    if status.pending is None:
        return status.reason or "Pre-approved. It applies while you work alone and break-glass is enabled."
    if status.is_active:
        return "Renewal requested. The current pre-approval applies until it expires or the renewal is granted."
    return "Pre-approval requested. Until it is granted, each rollback requires approval."
