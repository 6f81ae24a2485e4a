"""REST API of the advice: the options in an incident, in their order, and recording the choice."""

from __future__ import annotations

from typing import Annotated, Any

from django.conf import settings
from django.urls import reverse
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.incidents.models import Incident
from apps.playbooks.api.matrix import Told
from apps.playbooks.matrix.matrix import Row
from apps.rollbacks.advice import decision_record
from apps.rollbacks.advice.advisor import Advised, advise, known_answers
from apps.rollbacks.advice.ranking import WayOut
from apps.timeline.entries import item, moment

router = Router(tags=["incidents"])


class NewDecision(Told):
    """What is decided, by the same answers as the advice was asked for."""

    way: Annotated[str, rest_api.OneOf(WayOut)]
    playbook: str = Field("", description="Slug of the playbook, for a rollback.")
    reason: str = Field("", max_length=decision_record.LONGEST_REASON, description="Needed against the advice.")


@router.get("/incidents/{id}/advice", response=dict, summary="What to do about an incident, and why")
def get_advice(request: Request, id: str, told: Query[Told]) -> dict[str, Any]:
    """The severity by the decision matrix, and the options in their order; the first is advised. Changes nothing."""
    return as_json(_advised(request, id, told))


@router.post("/incidents/{id}/decisions", response={201: dict}, summary="Record what is decided, and why")
@rest_api.idempotent
def create_decision(request: Request, id: str, body: NewDecision) -> Status:
    """Keeps the answers and the options as they stand. It proposes nothing: `POST /incidents/{id}/rollbacks` does."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    advised = _advised(request, id, body)
    return Status(
        201, item(decision_record.choose(advised, by=person, way=body.way, playbook=body.playbook, reason=body.reason))
    )


def as_json(advised: Advised) -> dict[str, Any]:
    """Return the advice as programs read it."""
    judged = advised.judged
    page = reverse("rollbacks:advice", args=[advised.incident.pk])
    return {
        "answers": decision_record.kept(advised.answers),
        "severity": {
            "now": advised.incident.severity,
            "by_the_matrix": judged.severity or None,
            "rule": _row(judged.row) if judged.row else None,
            "respond_minutes": judged.respond_minutes,
            "clashes": [_row(clash.other) for clash in judged.clashes],
            "exception_to": [_row(row) for row in judged.overruled],
        },
        "because": advised.advice.because,
        "recover_by": moment(advised.ends_at),
        "target": {"id": str(advised.target.pk), "version": advised.target.version} if advised.target else None,
        "options": [decision_record.option_as_json(option) for option in advised.advice.options],
        "html_url": settings.BASE_URL + page,
    }


def _row(row: Row) -> dict[str, Any]:
    return {"issue": row.rule.issue, "severity": row.rule.severity, "playbook": row.slug, "line": row.rule.line}


def _advised(request: Request, id: str, told: Told) -> Advised:
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    may(rest_api.actor_of(request), SEE_INTERNAL, incident).or_refuse()
    return advise(incident, told.over(known_answers(incident)))
