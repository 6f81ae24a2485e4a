"""REST API for received alerts, and for testing rules against them."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Query, Router

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.detection.alerts import alert_rules, received_alerts
from apps.detection.api.schemas import (
    AlertHistoryEntry,
    ReceivedAlertDetailResponse,
    ReceivedAlertResponse,
    RuleTestResponse,
)
from apps.detection.api.signals import NewAlertRule, resolve_rule_fields
from apps.detection.models import Alert, AlertOutcome, AlertState
from apps.providers.models import Connection
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["detection"])


class AlertFilters(rest_api.Listing):
    """Filters for received alerts."""

    q: str = Field("", max_length=100, description="Words that must occur in the title, key or labels")
    state: Annotated[str, rest_api.OneOf(AlertState)] | None = None
    outcome: Annotated[str, rest_api.OneOf(AlertOutcome)] | None = None
    connection: str | None = Field(None, description="ID of the source connection")


@router.get("/received-alerts", response=rest_api.Page[ReceivedAlertResponse], summary="List received alerts")
def list_received_alerts(request: Request, filters: Query[AlertFilters]) -> rest_api.Page[ReceivedAlertResponse]:
    """Newest first. Alerts that match no rule require visibility of all services."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    connection = None
    if filters.connection:
        connection = rest_api.resolve_reference(Connection, request, "connection", pk=filters.connection)
    alerts = received_alerts.filter_alerts(
        received_alerts.get_visible_alerts(request.actor),
        state=filters.state,
        outcome=filters.outcome,
        connection=connection,
        q=filters.q,
    )
    rows, cursor = rest_api.get_keyset_page(request, alerts, order="-received_at")
    summaries = received_alerts.summarise(rows, request.actor)
    return rest_api.Page(items=[ReceivedAlertResponse.from_summary(summary) for summary in summaries], next=cursor)


@router.get("/received-alerts/{id}", response=ReceivedAlertDetailResponse, summary="Get a received alert")
def get_received_alert(request: Request, id: str) -> ReceivedAlertDetailResponse:
    """Includes the history of this firing, and the alert's other firings."""
    alert = _get_alert_or_404(request, id)
    summary = received_alerts.summarise([alert], request.actor)[0]
    other_firings = received_alerts.list_other_firings(alert, request.actor)
    summary_fields = dict(ReceivedAlertResponse.from_summary(summary))
    return ReceivedAlertDetailResponse(
        **summary_fields,
        history=[AlertHistoryEntry.model_validate(entry) for entry in received_alerts.list_history(alert)],
        other_firings=[ReceivedAlertResponse.from_summary(firing) for firing in other_firings],
    )


@router.get(
    "/received-alerts/{id}/rule-tests",
    response=rest_api.Page[RuleTestResponse],
    summary="Test the alert rules against an alert",
)
def list_rule_tests(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[RuleTestResponse]:
    """One item per active rule, best matches first."""
    tests = received_alerts.evaluate_saved_rules(_get_alert_or_404(request, id), request.actor)
    return rest_api.paginate_list(request, tests, render=RuleTestResponse.from_test)


@router.post("/received-alerts/{id}/rule-tests", response=RuleTestResponse, summary="Test a new rule against an alert")
def create_rule_test(request: Request, id: str, body: NewAlertRule) -> RuleTestResponse:
    """Saves nothing. To add the rule, send the same body to `POST /alert-rules`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    alert = _get_alert_or_404(request, id)
    rule_fields = resolve_rule_fields(request, body)
    draft = alert_rules.build_rule(request.organisation, by=request.actor, **rule_fields)
    rule_test = received_alerts.evaluate_draft_rule(alert, draft)
    return RuleTestResponse.from_test(rule_test, is_saved=False)


def _get_alert_or_404(request: Request, alert_id: str) -> Alert:
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return rest_api.get_or_404(received_alerts.get_visible_alerts(request.actor), request, pk=alert_id)
