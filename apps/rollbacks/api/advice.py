"""REST API for recovery advice: an incident's ranked options, and recording the decision."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.incidents.api import SelectedEnvironment, resolve_selected_environment
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import focus_on_environment
from apps.incidents.models import Incident
from apps.playbooks.api import TriageAnswers
from apps.rollbacks.advice import decision_record
from apps.rollbacks.advice.advisor import IncidentAdvice, assess_incident, get_default_answers
from apps.rollbacks.advice.ranking import RecoveryStrategy
from apps.rollbacks.api.schemas.advice import AdviceResponse
from apps.timeline.schemas import EventResponse
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"], by_alias=True)


class AdviceQuery(TriageAnswers, SelectedEnvironment):
    """Triage answers, and the environment to advise on."""


class NewDecision(AdviceQuery):
    """The chosen option, with the same triage answers that were used to request the advice."""

    strategy: Annotated[str, rest_api.OneOf(RecoveryStrategy)]
    playbook: str = Field("", description="Playbook slug. Required for a rollback.")
    reason: str = Field("", max_length=decision_record.MAX_REASON_LENGTH, description="Shown in the timeline.")


@router.get("/incidents/{id}/advice", response=AdviceResponse, summary="Compare recovery options")
def get_advice(request: Request, id: str, query: Query[AdviceQuery]) -> AdviceResponse:
    """Returns the severity from the decision matrix and the options, with the matrix's choice first. Read-only."""
    return AdviceResponse.from_advice(_assess(request, id, query))


@router.post("/incidents/{id}/decisions", response={201: EventResponse}, summary="Record a recovery decision")
@rest_api.idempotent
def create_decision(request: Request, id: str, body: NewDecision) -> Status[EventResponse]:
    """Records the decision with the answers and current options.

    To propose a rollback, use `POST /incidents/{id}/rollbacks`.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    assessment = _assess(request, id, body)
    event = decision_record.record_choice(
        assessment, by=person, strategy=body.strategy, playbook=body.playbook, reason=body.reason
    )
    return Status(201, EventResponse.from_model(event))


def _assess(request: Request, id: str, triage_params: AdviceQuery) -> IncidentAdvice:
    """Return recovery advice for the incident in the selected environment. Unanswered questions use the defaults."""
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    may(rest_api.get_actor(request), SEE_INTERNAL, incident).raise_if_denied()
    environment = resolve_selected_environment(request, incident, triage_params.service, triage_params.environment)
    may(request.actor, SEE_INTERNAL, environment).raise_if_denied()
    scoped_incident = focus_on_environment(
        incident, environment
    )  # an in-memory copy with this as its primary environment
    answers = triage_params.merge_into(get_default_answers(scoped_incident))
    return assess_incident(scoped_incident, answers)
