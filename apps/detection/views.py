"""Pages of signals: find, call, show."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import ADMINISTER, DECLARE, PROPOSE, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.accounts.rest_api import find, search
from apps.detection import alert_rules, pre_approvals, signals_page, user_reports, verdicts, watches
from apps.detection.forms import AgreementForm, AlertRuleForm, ReportForm, WatchForm
from apps.detection.models import AlertRule, Watch
from apps.detection.trigger import MODES
from apps.incidents.views.lookup import inside_incident
from apps.rollbacks.models import Rollback
from apps.timeline.exceptions import Missing, Unacceptable

WATCH = ("playbook__name", "environment__service__name", "environment__name", "person__name")
RULE = ("connection__name", "labels", "severity", "environment__service__name", "environment__name")


@require_GET
def signals(request: Request) -> HttpResponse:
    """Show what is watched, what it measured last, what may begin by itself, and what alerts mean."""
    return _page(request)


@require_POST
def create_watch(request: Request) -> HttpResponse:
    """Watch the triggers of a playbook somewhere."""
    may_somewhere(request.person, PROPOSE).or_refuse()
    form = WatchForm(request.POST, person=request.person)
    if form.is_valid() and form.begin(request.person):
        messages.success(request, "From now on its rollback is proposed as soon as a trigger is met.")
        return redirect("detection:signals")
    return _page(request, watch_form=form)


@require_POST
def create_ending(request: Request, pk: UUID) -> HttpResponse:
    """Propose nothing more by itself."""
    watches.end(_watch(request, pk), by=request.person)
    messages.success(request, "Automatic proposals are off there.")
    return redirect("detection:signals")


@require_POST
def create_agreement(request: Request, pk: UUID) -> HttpResponse:
    """Ask those who must agree whether it may begin by itself."""
    watch = _watch(request, pk)
    require_fresh(request, back=reverse("detection:signals"))
    form = AgreementForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Choose for how long, and how often. Nothing was asked.", field="days")
    pre_approvals.ask(watch, by=request.person, **form.cleaned_data)
    messages.success(request, "Approval requested. Until it is given, each rollback needs its own approval.")
    return redirect("detection:signals")


@require_POST
def create_revocation(request: Request, pk: UUID) -> HttpResponse:
    """End what was agreed beforehand. It only ever stops something, so no password is asked."""
    if (agreement := pre_approvals.of(_watch(request, pk))) is None:
        raise Missing("There is no automatic start to stop.")
    pre_approvals.end(agreement, by=request.person, because="somebody ended it")
    messages.success(request, "Automatic start is off. Each rollback needs approval.")
    return redirect("detection:signals")


@require_POST
def create_mode(request: Request, pk: UUID) -> HttpResponse:
    """Say what follows when one trigger is met."""
    key, mode = (request.POST.get(name, "") for name in ("trigger", "mode"))
    watches.set_mode(_watch(request, pk), by=request.person, key=key, mode=mode)
    messages.success(request, f"When it is met: {MODES[mode].lower()}.")
    return redirect("detection:signals")


@require_GET
def measured_now(request: Request, pk: UUID) -> HttpResponse:
    """What the triggers show now that proposed a rollback: its question keeps what they showed then."""
    rollback = find(Rollback.objects.select_related("environment"), request, pk=pk)
    may(request.person, SEE_INTERNAL, rollback.environment).or_refuse()
    watch = Watch.objects.select_related("playbook__published").filter(proposals__rollback=rollback).first()
    triggers = signals_page.measured(watch) if watch else []
    return render(request, "detection/_measured_now.html", {"triggers": triggers})


@require_POST
def create_rule(request: Request) -> HttpResponse:
    """Decide what an alert means."""
    may(request.person, ADMINISTER).or_refuse()
    form = AlertRuleForm(request.POST, person=request.person)
    if form.is_valid() and form.make(request.person):
        messages.success(request, "From the next alert on, it is an incident.")
        return redirect("detection:signals")
    return _page(request, rule_form=form)


@require_POST
def create_retirement(request: Request, pk: UUID) -> HttpResponse:
    """Let an alert mean nothing any more."""
    alert_rules.retire_rule(find(AlertRule, request, pk=pk), by=request.person)
    messages.success(request, "These alerts declare nothing any more.")
    return redirect("detection:signals")


@require_POST
def create_user_report(request: Request) -> HttpResponse:
    """Count one user who reports something, where no incident may be open yet."""
    may_somewhere(request.person, DECLARE).or_refuse()
    form = ReportForm(request.POST, person=request.person)
    if form.is_valid() and form.take(request.person):
        messages.success(request, "The report is counted.")
        return redirect("detection:signals")
    return _page(request, report_form=form)


@require_POST
def create_report(request: Request, pk: UUID) -> HttpResponse:
    """Count one user who reports an incident."""
    found = inside_incident(request, pk)
    text, critical = request.POST.get("text", ""), request.POST.get("critical") == "on"
    user_reports.take(found.environment, by=request.person, incident=found, text=text, critical=critical)
    messages.success(request, "The report is counted.")
    return redirect(found)


@require_POST
def create_verdict(request: Request, pk: UUID) -> HttpResponse:
    """Say whether the alarm was right."""
    found, right = inside_incident(request, pk), request.POST.get("right")
    if right not in {"yes", "no"}:
        raise Unacceptable("Say whether the alarm was right: yes or no. Nothing was changed.", field="right")
    verdicts.judge(found, by=request.person, right=right == "yes")
    messages.success(request, "Thank you: the alarm is judged.")
    return redirect(found)


def _page(request: Request, **bound: forms.Form) -> HttpResponse:
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    person = request.person
    watched = search(
        request, signals_page.watches_of(person), by=WATCH, one="watched playbook", many="watched playbooks"
    )
    rules = search(
        request, signals_page.rules_of(person), by=RULE, one="alert rule", many="alert rules", page="rules_page"
    )
    context: dict[str, Any] = {
        "watches": watched.showing(signals_page.all_watched(watched, request.person)),
        "rules": rules.showing([(rule, alert_rules.says(rule)) for rule in rules]),
        "alarms": signals_page.alarms_of(request.person),
        "watch_form": WatchForm(person=request.person),
        "rule_form": AlertRuleForm(person=request.person),
        "report_form": ReportForm(person=request.person),
        "agreement_form": AgreementForm(auto_id=False),
        "modes": MODES,
        "may_report": may_somewhere(request.person, DECLARE),
        "may_watch": may_somewhere(request.person, PROPOSE),
        "may_administer": may(request.person, ADMINISTER),
        **bound,
    }
    return render(request, "detection/signals.html", context, status=422 if bound else 200)


def _watch(request: Request, pk: UUID) -> Watch:
    return find(Watch.objects.select_related("environment__service", "playbook__published"), request, pk=pk)
