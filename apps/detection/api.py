"""Signals for programs: what is watched, what may begin by itself, what alerts mean, reports of users, and verdicts."""

from __future__ import annotations

from typing import Annotated, Any

from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.requests import Request
from apps.accounts.visibility import seen_by
from apps.deployments.models import Environment, Service
from apps.detection import (
    alert_rules,
    conflict_of_interest,
    pre_approvals,
    signals_page,
    user_reports,
    verdicts,
    watches,
)
from apps.detection.models import Alarm, AlertRule, UserReport, Watch
from apps.detection.trigger import MODES
from apps.incidents.models import Incident, Severity
from apps.playbooks.models import Playbook
from apps.providers.models import Connection
from apps.timeline.exceptions import Missing

router = Router(tags=["signals"])


class Placed(rest_api.Body):
    """Something about one environment of a service."""

    service: str = Field(description="Slug of the service")
    environment: str


class NewWatch(Placed):
    """Whose triggers to watch, and where."""

    playbook: str = Field(description="Slug of a published playbook")
    severity: Annotated[str, rest_api.OneOf(Severity, named=True)] = Field(
        "P1", description="Of the incident that it declares where none is open"
    )


class NewAgreement(rest_api.Body):
    """How long a rollback may begin by itself, and how often at most."""

    days: int = 7
    every_minutes: int = 60


class Mode(rest_api.Body):
    """What follows when a trigger is met."""

    mode: Annotated[str, rest_api.OneOf(tuple(MODES))]


class NewAlertRule(Placed):
    """Which alerts declare an incident, and where."""

    connection: str | None = Field(None, description="The id of the connection that they come from; any without it")
    labels: dict[str, str] = Field({}, description="Each of them must be there")
    severity: Annotated[str, rest_api.OneOf(Severity, named=True)]
    externally_visible: bool = False


class NewUserReport(Placed):
    """What one user says does not work."""

    text: str = Field("", max_length=500)
    critical: bool = Field(False, description="They cannot do their work")
    incident: str | None = Field(None, description="The id of an incident; without it the one that is open there")


class Verdict(rest_api.Body):
    """Whether something was really wrong."""

    right: bool


@router.get("/watches", response=dict, summary="What is watched, and what it measured last")
def list_watches(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """With what may start automatically, who approved that, and until when."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    page = rest_api.page_of_list(request, signals_page.watches_of(request.actor), render=lambda watch: watch)
    shown = signals_page.all_watched(page["items"], request.actor)
    return {**page, "items": [signals_page.as_json(one) for one in shown]}


@router.post("/watches", response={201: dict}, summary="Turn on automatic proposals of a rollback")
@rest_api.idempotent
def create_watch(request: Request, body: NewWatch) -> Status:
    """As soon as a trigger of the playbook is met, in the name of the token's person."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    playbook = rest_api.refer(Playbook.objects.select_related("published"), request, "playbook", slug=body.playbook)
    watch = watches.begin(playbook, _place(request, body), by=person, severity=body.severity)
    return Status(201, signals_page.as_json(signals_page.watched(watch, person)))


@router.delete("/watches/{id}", response={204: None}, summary="Turn off automatic proposals")
def delete_watch(request: Request, id: str) -> Status:
    """A standing agreement ends with it."""
    rest_api.require_scope(request, rest_api.WRITE)
    watches.end(_watch(request, id), by=rest_api.person_of(request))
    return Status(204, None)


@router.put("/watches/{id}/triggers/{key}", response=dict, summary="Say what follows when a trigger is met")
def set_trigger_mode(request: Request, id: str, key: str, body: Mode) -> dict[str, Any]:
    """`off`: nothing. `suggest`: people are asked. `auto`: it begins where people approved beforehand."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    watches.set_mode(_watch(request, id), by=person, key=key, mode=body.mode)
    return signals_page.as_json(signals_page.watched(_watch(request, id), person))


@router.post("/watches/{id}/agreement", response={201: dict}, summary="Request approval for an automatic start")
@rest_api.idempotent
def create_standing_agreement(request: Request, id: str, body: NewAgreement) -> Status:
    """Those are asked who must approve a start there; it counts once all of them have."""
    rest_api.require_scope(request, rest_api.WRITE)
    person, watch = rest_api.person_of(request), _watch(request, id)
    pre_approvals.ask(watch, by=person, days=body.days, every_minutes=body.every_minutes)
    return Status(201, signals_page.as_json(signals_page.watched(watch, person)))


@router.delete("/watches/{id}/agreement", response={204: None}, summary="Stop the automatic start")
def delete_standing_agreement(request: Request, id: str) -> Status:
    """At once; a run that has started continues."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    if (agreement := pre_approvals.of(_watch(request, id))) is None:
        raise Missing("There is no automatic start to stop.")
    pre_approvals.end(agreement, by=person, because="somebody ended it")
    return Status(204, None)


@router.get("/alert-rules", response=dict, summary="List alert rules")
def list_alert_rules(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first. An alert that no rule is about declares no incident."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = seen_by(AlertRule.objects.filter(retired_at=None), request.actor)
    rows = rows.select_related("connection", "environment__service")
    return rest_api.page(request, rows, order="created_at", render=_rule)


@router.post("/alert-rules", response={201: dict}, summary="Let an alert declare an incident")
@rest_api.idempotent
def create_alert_rule(request: Request, body: NewAlertRule) -> Status:
    """From the next alert on."""
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = rest_api.refer(Connection, request, "connection", pk=body.connection) if body.connection else None
    made = alert_rules.make_rule(
        request.organisation, by=request.actor, environment=_place(request, body), connection=connection,
        labels=body.labels, severity=body.severity, externally_visible=body.externally_visible,
    )  # fmt: skip
    return Status(201, _rule(made))


@router.delete("/alert-rules/{id}", response={204: None}, summary="Let an alert mean nothing any more")
def delete_alert_rule(request: Request, id: str) -> Status:
    """Incidents that it declared stay."""
    rest_api.require_scope(request, rest_api.ADMIN)
    alert_rules.retire_rule(rest_api.find(AlertRule, request, pk=id), by=request.actor)
    return Status(204, None)


@router.get("/user-reports", response=dict, summary="What users report")
def list_user_reports(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Newest first."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = seen_by(UserReport.objects.select_related("environment__service"), request.actor)
    return rest_api.page(request, rows, order="-reported_at", render=_report)


@router.post("/user-reports", response={201: dict}, summary="Count what a user reports")
@rest_api.idempotent
def create_user_report(request: Request, body: NewUserReport) -> Status:
    """So many within an hour can be a trigger of a playbook."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.refer(Incident, request, "incident", pk=body.incident) if body.incident else None
    made = user_reports.take(
        _place(request, body), by=request.actor, text=body.text, critical=body.critical, incident=incident,
        answers=conflict_of_interest.maker_of(request.token),
    )  # fmt: skip
    return Status(201, _report(made))


@router.get("/alarms", response=dict, summary="Incidents about which a signal raised the alarm")
def list_alarms(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Newest first, with what was said of them: `right` is null while nobody has judged."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = seen_by(Alarm.objects.select_related("incident"), request.actor)
    return rest_api.page(request, rows, order="-raised_at", render=_alarm)


@router.post("/incidents/{id}/verdict", response={201: dict}, summary="Say whether the alarm was right")
@rest_api.idempotent
def create_alarm_verdict(request: Request, id: str, body: Verdict) -> Status:
    """The last word counts."""
    rest_api.require_scope(request, rest_api.WRITE)
    person, incident = rest_api.person_of(request), rest_api.find(Incident, request, pk=id)
    may(person, SEE_INTERNAL, incident).or_refuse()
    return Status(201, _alarm(verdicts.judge(incident, by=person, right=body.right)))


def _place(request: Request, body: Placed) -> Environment:
    service = rest_api.refer(Service, request, "service", slug=body.service)
    rows = Environment.objects.filter(service=service).select_related("service", "organisation")
    return rest_api.refer(rows, request, "environment", name=body.environment)


def _watch(request: Request, key: str) -> Watch:
    rows = Watch.objects.filter(ended_at=None).select_related("environment__service", "playbook__published", "person")
    return rest_api.find(rows, request, pk=key)


def _rule(rule: AlertRule) -> dict[str, Any]:
    return {
        "id": str(rule.pk), "connection": str(rule.connection_id) if rule.connection_id else None,
        "labels": rule.labels, "service": rule.environment.service.slug, "environment": rule.environment.name,
        "severity": rule.severity, "externally_visible": rule.externally_visible, "says": alert_rules.says(rule),
    }  # fmt: skip


def _report(report: UserReport) -> dict[str, Any]:
    return {
        "id": str(report.pk), "service": report.environment.service.slug, "environment": report.environment.name,
        "incident": str(report.incident_id) if report.incident_id else None, "text": report.text,
        "critical": report.critical, "reported_at": report.reported_at,
    }  # fmt: skip


def _alarm(alarm: Alarm) -> dict[str, Any]:
    return {
        "incident": str(alarm.incident_id), "told": alarm.told, "severity": alarm.severity,
        "raised_at": alarm.raised_at, "right": alarm.right,
    }  # fmt: skip
