"""Users say that something does not work: each is counted, and so many within an hour can be a signal."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.db import transaction

from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import may
from apps.deployments.models import Environment
from apps.detection import events
from apps.detection.models import UserReport
from apps.incidents.models import Incident
from apps.incidents.plain_text import plain
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable


@transaction.atomic
def take(
    environment: Environment, *, by: Any, text: str = "", critical: bool = False, incident: Incident | None = None,
    answers: UUID | None = None,
) -> UserReport:  # fmt: skip
    """Count what one user says of an environment; `by` took it in. It belongs to the incident that is open there.

    `critical`: the user cannot do their work. `answers` is the person behind a program. Raises Forbidden or
    Unacceptable.
    """
    may(by, DECLARE, environment).or_refuse()
    if incident and incident.environment_id != environment.pk:
        raise Unacceptable("That incident is about another environment.", field="incident")
    incident = incident or Incident.objects.active().filter(environment=environment).order_by("-declared_at").first()
    report = UserReport.objects.create(
        organisation_id=environment.organisation_id, environment=environment, incident=incident,
        text=plain(text, "text", limit=500, required=False), critical=critical, taken_by_id=by.pk or answers,
    )  # fmt: skip
    record(
        events.REPORTED, report, by=by, incident=incident, critical=", and cannot work" if critical else "",
        text=f": {report.text}" if report.text else "",
    )  # fmt: skip
    return report
