"""Problem reports from users. The number of reports within an hour can be a trigger."""

from __future__ import annotations

from dataclasses import asdict
from uuid import UUID

from django.db import transaction

from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import Principal, may
from apps.core.clock import database_now
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.detection import events
from apps.detection.alarms.detections import lock_environment
from apps.detection.models import UserReport
from apps.health.conditions import ReportFigures, Sighting, list_open_conditions, record_conditions
from apps.health.models import ConditionKind
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.timeline.audit_log import record_event

REPORTS_PREFIX = "reports:"


@transaction.atomic
def create_report(
    environment: Environment,
    *,
    by: Principal,
    text: str = "",
    critical: bool = False,
    incident: Incident | None = None,
    answers: UUID | None = None,
) -> UserReport:
    """Store one user's report of a problem, entered by `by`, and link it to the environment's open incident.

    `critical` means that the user cannot work. `answers` is the ID of the person who is accountable for `by`, if that
    is a service account. Raises `ForbiddenError` or `InvalidInputError`.
    """
    may(by, DECLARE, environment).raise_if_denied()
    lock_environment(environment)
    require_active(environment)
    if incident and environment.pk not in get_environment_ids(incident):
        raise InvalidInputError("The incident does not affect this environment.", field="incident")
    incident = incident or Incident.objects.active().affecting(environment).order_by("-declared_at").first()
    accountable_person_id = by.pk or answers  # a service account has no `pk`
    report = UserReport.objects.create(
        organisation_id=environment.organisation_id,
        environment=environment,
        incident=incident,
        text=clean_multiline_text(text, "text", limit=500, required=False),
        critical=critical,
        entered_by_id=accountable_person_id,
    )
    # The audit event's message appends these fragments as they are.
    suffixes = {
        "critical": " (critical)" if critical else "",
        "text": f": {report.text}" if report.text else "",
    }
    record_event(events.USER_REPORTED, report, suffixes, by=by, incident=incident)
    if not hasattr(incident, "drill"):
        _record_condition(report)
    return report


def _record_condition(report: UserReport) -> None:
    """Add the report to the environment's open condition, which counts those that follow each other closely."""
    environment, now = report.environment, database_now()
    conditions = list_open_conditions([environment.pk], now)[environment.pk]
    current = next((row for row in conditions if row.subject.startswith(REPORTS_PREFIX)), None)
    earlier = ReportFigures.from_condition(current) if current else ReportFigures()
    figures = ReportFigures(count=earlier.count + 1, critical_count=earlier.critical_count + report.critical)
    sighting = Sighting(current.subject if current else f"{REPORTS_PREFIX}{report.pk}", now, asdict(figures))
    record_conditions(environment, ConditionKind.USER_REPORT, [sighting], now, prefix=REPORTS_PREFIX, is_recovery=False)
