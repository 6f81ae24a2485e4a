"""The changes of a period and the people behind them, for programs."""

from __future__ import annotations

from datetime import date
from typing import Any

from django.http import HttpResponse
from ninja import Field, Query, Router

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.accounts.visibility import EVERYTHING
from apps.metrics.segregation_of_duties import bundle, report
from apps.metrics.selection import choose
from apps.timeline import entries

router = Router(tags=["audit"])


class Period(rest_api.Body):
    """Days of the organisation's time zone. Without them the last twelve months."""

    since: date | None = None
    until: date | None = Field(None, description="This day is counted too")


class Changes(rest_api.Listing):
    """The same, with pages of changes."""

    since: date | None = None
    until: date | None = Field(None, description="This day is counted too")


@router.get("/changes", response=dict, summary="Each change with who proposed, approved, published and ruled")
def list_changes(request: Request, listing: Query[Changes]) -> dict[str, Any]:
    """The rollbacks that were started in a period, newest first. `remarks` say where one person did the part of two."""
    entries.may_read_everything(request).or_refuse()
    rows = report.changes_in(choose(request.organisation, EVERYTHING, listing.model_dump()))
    found, cursor = rest_api.slice_of(request, rows, order="-approved_at")
    return {"items": [report.as_json(one) for one in report.told(request.organisation, found)], "next": cursor}


@router.post("/changes/bundle", summary="Record, plans, votes and logs of a period in one file")
def create_bundle(request: Request, body: Period) -> HttpResponse:
    """A zip of at most a year, for an auditor. It changes nothing but the record, which says who took it."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    entries.may_read_everything(request).or_refuse()
    chosen = choose(request.organisation, EVERYTHING, body.model_dump())
    packed = bundle.answer(chosen)
    rest_api.tell_taken(bundle.name_of(chosen), by=rest_api.actor_of(request), organisation=request.organisation)
    return packed
