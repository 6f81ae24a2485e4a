"""Signals API: watches, pre-approvals for automatic starts, alert rules, user reports and alarm verdicts."""

from __future__ import annotations

from typing import Annotated, Any

from ninja import Field, Query, Router, Status

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_visible_to, may, may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.deployments.models import Environment, Service
from apps.detection import pre_approvals
from apps.detection.alarms import user_reports, verdicts
from apps.detection.alerts import alert_rules
from apps.detection.api.schemas import AlertRuleResponse, DetectionResponse, MonitorResponse, UserReportResponse
from apps.detection.models import AlertRule, IncidentDetection, UserReport, Watch
from apps.detection.monitors import watches
from apps.detection.monitors.trigger import MODE_LABELS
from apps.detection.pre_approvals import conflict_of_interest
from apps.detection.views import signals_page
from apps.incidents.duplicates import follow_merge, get_unmerged_or_404
from apps.incidents.models import Incident, Severity
from apps.playbooks.models import Playbook
from apps.providers.models import Connection
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["detection"])


class EnvironmentSelection(rest_api.Body):
    """Identifies one environment of a service."""

    service: str = Field(description="Service slug")
    environment: str


class NewPreApproval(rest_api.Body):
    """How long a rollback may start automatically, and the minimum interval between starts.

    In a renewal, an omitted field keeps its current value.
    """

    days: int = 7
    every_minutes: int = 60
    accepts_unknown_migrations: bool = Field(
        False, description=f"Start even if migrations are unknown. {pre_approvals.UNKNOWN_MIGRATIONS_RISK}"
    )

    def get_terms(self, watch: Watch | None) -> pre_approvals.PreApprovalTerms:
        return pre_approvals.get_renewal_terms(watch)._replace(**self.model_dump(exclude_unset=True))


class NewMonitor(EnvironmentSelection):
    """The playbook to start automatically, and its environment."""

    playbook: str = Field(watches.DEFAULT_PLAYBOOK_SLUG, description="Slug of a published playbook")
    severity: Annotated[str, rest_api.OneOf(Severity, custom_names=True)] = Field(
        "P1", description="Severity of the incident to declare if none is open"
    )
    pre_approval: NewPreApproval | None = Field(None, description="Also requests one, even if the monitor exists")


class MonitorTriggerMode(rest_api.Body):
    """The action to take when a trigger is met."""

    mode: Annotated[str, rest_api.OneOf(tuple(MODE_LABELS))]


class NewAlertRule(EnvironmentSelection):
    """Which alerts declare an incident, and in which environment."""

    connection: str | None = Field(
        None, description="ID of the source connection. If omitted, alerts from any source match"
    )
    labels: dict[str, str] = Field({}, description="Labels that must all match")
    severity: Annotated[str, rest_api.OneOf(Severity, custom_names=True)]
    externally_visible: bool = False


class NewUserReport(EnvironmentSelection):
    """A problem reported by one user."""

    text: str = Field("", max_length=500)
    critical: bool = Field(False, description="Whether the problem blocks the user's work")
    incident: str | None = Field(None, description="Incident ID. Defaults to the environment's open incident")


class AlertClassification(rest_api.Body):
    """Whether the alert indicated a real problem."""

    true_positive: bool


@router.get("/monitors", response=rest_api.Page[MonitorResponse], summary="List automatic rollback monitors")
def list_monitors(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[MonitorResponse]:
    """Each monitor includes its latest readings and any pre-approval, with its approvers and expiry."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    monitors = signals_page.get_visible_watches(request.actor)  # the model for a monitor is Watch
    # Paginate the rows unrendered, so that the whole page is summarised in one call.
    page = rest_api.paginate_list(request, monitors, render=lambda monitor: monitor)
    summaries = signals_page.summarise_watches(page.items, request.actor)
    return rest_api.Page(items=[MonitorResponse.from_summary(summary) for summary in summaries], next=page.next)


@router.post("/monitors", response={201: MonitorResponse}, summary="Enable automatic proposals")
@rest_api.idempotent
def create_monitor(request: Request, body: NewMonitor) -> Status[MonitorResponse]:
    """A met trigger proposes a rollback on behalf of the token's owner. A failed verification needs a pre-approval."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    playbook = rest_api.resolve_reference(
        Playbook.objects.select_related("published"), request, "playbook", slug=body.playbook
    )
    environment = _resolve_environment(request, body)
    if body.pre_approval:
        _require_self_approval_scope(request, person, Watch(playbook=playbook, environment=environment))
    existing = Watch.objects.filter(playbook=playbook, environment=environment, ended_at=None).first()
    terms = body.pre_approval.get_terms(existing) if body.pre_approval else None
    severity = existing.severity if existing and "severity" not in body.model_fields_set else body.severity
    watch = watches.start(playbook, environment, by=person, severity=severity, terms=terms)
    return Status(201, MonitorResponse.from_summary(signals_page.summarise_watch(watch, person)))


@router.delete("/monitors/{id}", response={204: None}, summary="Disable automatic proposals")
def delete_monitor(request: Request, id: str) -> Status:
    """Also revokes the monitor's pre-approval."""
    rest_api.require_scope(request, rest_api.WRITE)
    watches.end(_get_watch_or_404(request, id), by=rest_api.require_person(request))
    return Status(204, None)


@router.put("/monitors/{id}/triggers/{key}", response=MonitorResponse, summary="Set a trigger's mode")
@with_edit_lock
def update_monitor_trigger(request: Request, id: str, key: str, body: MonitorTriggerMode) -> MonitorResponse:
    """`off`: do nothing. `suggest`: request approval. `auto`: start automatically if pre-approved."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    watch = _get_watch_or_404(request, id)
    watches.set_mode(watch, by=person, key=key, mode=body.mode)
    updated_watch = _get_watch_or_404(request, id)
    return MonitorResponse.from_summary(signals_page.summarise_watch(updated_watch, person))


@router.post(
    "/monitors/{id}/pre-approval",
    response={201: MonitorResponse},
    summary="Request pre-approval for automatic rollbacks",
)
@rest_api.idempotent
def create_pre_approval(request: Request, id: str, body: NewPreApproval) -> Status[MonitorResponse]:
    """Takes effect once approved, and then replaces any current pre-approval.

    Under self-approval that is immediate, and requires the `approve` scope too.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    watch = _get_watch_or_404(request, id)
    _require_self_approval_scope(request, person, watch)
    terms = body.get_terms(watch)
    pre_approvals.request_approval(watch, by=person, **terms._asdict())
    return Status(201, MonitorResponse.from_summary(signals_page.summarise_watch(watch, person)))


@router.delete("/monitors/{id}/pre-approval", response={204: None}, summary="Revoke a pre-approval")
def delete_pre_approval(request: Request, id: str) -> Status:
    """Takes effect immediately. A run that has already started continues."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    watch = _get_watch_or_404(request, id)
    was_revoked = pre_approvals.revoke(watch, by=person, reason="revoked manually")
    if not was_revoked:
        raise NotFoundError("Pre-approval not found.")
    return Status(204, None)


@router.get("/alert-rules", response=rest_api.Page[AlertRuleResponse], summary="List alert rules")
def list_alert_rules(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[AlertRuleResponse]:
    """Oldest first. An alert that matches no rule declares no incident."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    rules = filter_visible_to(AlertRule.objects.filter(retired_at=None, environment__archived_at=None), request.actor)
    rules = rules.select_related("connection", "environment__service")
    return rest_api.paginate(request, rules, order="created_at", render=AlertRuleResponse.from_model)


@router.post("/alert-rules", response={201: AlertRuleResponse}, summary="Create an alert rule")
@rest_api.idempotent
def create_alert_rule(request: Request, body: NewAlertRule) -> Status[AlertRuleResponse]:
    """Applies to alerts received from now on."""
    rest_api.require_scope(request, rest_api.ADMIN)
    rule = alert_rules.create_rule(request.organisation, by=request.actor, **resolve_rule_fields(request, body))
    return Status(201, AlertRuleResponse.from_model(rule))


@router.delete("/alert-rules/{id}", response={204: None}, summary="Delete an alert rule")
def delete_alert_rule(request: Request, id: str) -> Status:
    """Incidents that the rule declared are unaffected."""
    rest_api.require_scope(request, rest_api.ADMIN)
    alert_rules.retire_rule(rest_api.get_or_404(AlertRule, request, pk=id), by=request.actor)
    return Status(204, None)


@router.get("/user-reports", response=rest_api.Page[UserReportResponse], summary="List user reports")
def list_user_reports(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[UserReportResponse]:
    """Newest first."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    reports = filter_visible_to(UserReport.objects.select_related("environment__service"), request.actor)
    return rest_api.paginate(request, reports, order="-reported_at", render=UserReportResponse.from_model)


@router.post("/user-reports", response={201: UserReportResponse}, summary="Create a user report")
@rest_api.idempotent
def create_user_report(request: Request, body: NewUserReport) -> Status[UserReportResponse]:
    """A playbook can trigger on the number of reports within an hour."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.resolve_reference(Incident, request, "incident", pk=body.incident) if body.incident else None
    environment = _resolve_environment(request, body)
    if incident:
        incident = follow_merge(incident, request.actor)
    accountable_person_id = conflict_of_interest.get_token_owner_id(request.token)
    report = user_reports.create_report(
        environment,
        by=request.actor,
        text=body.text,
        critical=body.critical,
        incident=incident,
        answers=accountable_person_id,  # the person who answers for a report made with this token
    )
    return Status(201, UserReportResponse.from_model(report))


@router.get(
    "/alerts", response=rest_api.Page[DetectionResponse], summary="List alerts that declared or escalated an incident"
)
def list_alerts(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[DetectionResponse]:
    """Newest first. `true_positive` is true for a real problem, false for a false positive, and null until reviewed."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    detections = filter_visible_to(IncidentDetection.objects.select_related("incident"), request.actor)
    detections = detections.filter(incident__merged_into=None)
    return rest_api.paginate(request, detections, order="-raised_at", render=DetectionResponse.from_model)


@router.post(
    "/incidents/{id}/alert-classification",
    response={201: DetectionResponse},
    summary="Mark an alert as a true or false positive",
)
@rest_api.idempotent
def classify_alert(request: Request, id: str, body: AlertClassification) -> Status[DetectionResponse]:
    """Replaces any earlier review."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    incident = get_unmerged_or_404(request, id)
    may(person, SEE_INTERNAL, incident).raise_if_denied()
    detection = verdicts.set_verdict(incident, by=person, is_real=body.true_positive)
    return Status(201, DetectionResponse.from_model(detection))


def resolve_rule_fields(request: Request, body: NewAlertRule) -> dict[str, Any]:
    """Return the body as arguments for `alert_rules.build_rule`. Raises InvalidInputError for an unknown reference."""
    connection = None
    if body.connection:
        connections = Connection.objects.active_in(request.organisation)
        connection = rest_api.resolve_reference(connections, request, "connection", pk=body.connection)
    return {
        "environment": _resolve_environment(request, body),
        "connection": connection,
        "labels": body.labels,
        "severity": body.severity,
        "externally_visible": body.externally_visible,
    }


def _resolve_environment(request: Request, body: EnvironmentSelection) -> Environment:
    service = rest_api.resolve_reference(Service, request, "service", slug__or_former=body.service)
    environments = Environment.objects.filter(service=service).select_related("service", "organisation")
    return rest_api.resolve_reference(environments, request, "environment", name__or_former=body.environment)


def _get_watch_or_404(request: Request, watch_id: str) -> Watch:
    active_watches = Watch.objects.filter(ended_at=None).select_related(
        "environment__service", "playbook__published", "person"
    )
    return rest_api.get_or_404(active_watches, request, pk=watch_id)


def _require_self_approval_scope(request: Request, person: Person, watch: Watch) -> None:
    """A request that grants itself is an approval, so a token that can only write must not make it."""
    if pre_approvals.list_self_approvable_ids([watch], person):
        rest_api.require_scope(request, rest_api.APPROVE)
