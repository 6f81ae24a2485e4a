"""Views for received alerts."""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.list_pages import search_list
from apps.detection.alerts import received_alerts
from apps.detection.models import Alert
from apps.detection.views.forms import AlertFilterForm, AlertRuleForm
from apps.providers.connections import get_visible_rejections
from apps.providers.permissions import may_see as may_see_connections
from apps.web.requests import Request
from apps.web.rest_api import get_or_404, paginate_history

REJECTION_WARNING_PERIOD = timedelta(hours=1)


@require_GET
def alert_list(request: Request) -> HttpResponse:
    """List the received alerts, newest first, and warn of recently rejected deliveries."""
    person = request.person
    may_in_any_scope(person, SEE_INTERNAL).raise_if_denied()
    alerts = received_alerts.get_visible_alerts(person)
    form = AlertFilterForm(request.GET, person=person)
    alerts = received_alerts.filter_alerts(alerts, **form.cleaned_data) if form.is_valid() else alerts.none()
    page = paginate_history(request, alerts, order="-received_at")
    warning_cutoff = timezone.now() - REJECTION_WARNING_PERIOD
    context = {
        "form": form,
        "alerts": page.with_rows(received_alerts.summarise(page.rows, person)),
        "has_recent_rejection": get_visible_rejections(person).filter(last_received_at__gt=warning_cutoff).exists(),
        "may_see_rejections": may_see_connections(person),
        "may_administer": may(person, ADMINISTER),
    }
    return render(request, "detection/alerts.html", context, status=422 if form.errors else 200)


@require_GET
def alert_detail(request: Request, pk: UUID) -> HttpResponse:
    """Show an alert, its history and how the current rules apply to it, with a form for a rule that matches it."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    alert = get_or_404(received_alerts.get_visible_alerts(request.person), request, pk=pk)
    labels = [f"{name} = {value}" for name, value in received_alerts.suggest_rule_labels(alert).items()]
    form = AlertRuleForm(person=request.person, initial={"connection": alert.connection_id, "labels": labels})
    return _render_alert(request, alert, form)


@require_POST
def create_rule_test(request: Request, pk: UUID) -> HttpResponse:
    """Test the rule in the form against the alert. Nothing is saved."""
    may(request.person, ADMINISTER).raise_if_denied()
    alert = get_or_404(received_alerts.get_visible_alerts(request.person), request, pk=pk)
    form = AlertRuleForm(request.POST, person=request.person)
    draft = form.build(request.person) if form.is_valid() else None
    draft_test = received_alerts.evaluate_draft_rule(alert, draft) if draft else None
    return _render_alert(request, alert, form, draft_test)


def _render_alert(
    request: Request, alert: Alert, form: AlertRuleForm, draft_test: received_alerts.RuleTest | None = None
) -> HttpResponse:
    person = request.person
    rule_tests = received_alerts.evaluate_saved_rules(alert, person)
    context = {
        "alert": alert,
        "summary": received_alerts.summarise([alert], person)[0],
        "history": received_alerts.list_history(alert),
        "other_firings": received_alerts.list_other_firings(alert, person),
        "rule_tests": search_list(request, rule_tests, singular="rule", plural="rules"),
        "rule_form": form,
        "draft_test": draft_test,
        "may_administer": may(person, ADMINISTER),
    }
    return render(request, "detection/alert.html", context, status=422 if form.errors else 200)
