"""REST API to acknowledge what was done without asking."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.http import HttpRequest
from ninja import Query, Router, Status

from apps.accounts import rest_api
from apps.approvals.models import Debt
from apps.approvals.requests import acknowledgements

router = Router(tags=["approvals"])


class Debts(rest_api.Listing):
    """Which debts to list."""


@router.get("/debts", response=dict, summary="What was done without asking me, until I have acknowledged it")
def list_debts(request: HttpRequest, listing: Query[Debts]) -> dict[str, Any]:
    """Only those of the token's person, the most urgent first."""
    owed = list(acknowledgements.owed_to(rest_api.person_of(request)))
    return rest_api.page_of_list(request, owed, render=as_json)


@router.post("/debts/{id}/acknowledgement", response={201: dict}, summary="Say that I have read what was done")
@rest_api.idempotent
def create_acknowledgement(request: HttpRequest, id: str) -> Status:
    """Only for oneself; saying it twice changes nothing."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.person_of(request)
    debt = acknowledgements.acknowledge(acknowledgements.find_debt(request, person, id), by=person)
    return Status(201, as_json(Debt.objects.select_related("question", "person").get(pk=debt.pk)))


def as_json(debt: Debt) -> dict[str, Any]:
    """Return a debt: who must have read what, until when."""
    return {
        "id": str(debt.pk),
        "approval": str(debt.question_id),
        "title": debt.question.title,
        "person": debt.person.email,
        "role": debt.role,
        "because": debt.because,
        "owed_at": debt.owed_at,
        "due_at": debt.due_at,
        "acknowledged_at": debt.acknowledged_at,
        "html_url": settings.BASE_URL + debt.question.url,
    }
