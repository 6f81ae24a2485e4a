"""Problem reports from users. The number of reports within an hour can be a trigger."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import Principal, may
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.detection import events
from apps.detection.models import UserReport
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident
from apps.timeline.audit_log import record_event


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
    return report
