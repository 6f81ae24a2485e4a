"""REST API of working days."""

from __future__ import annotations

from datetime import date, timedelta
from typing import Any

from django.utils import timezone
from ninja import Query, Router
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.bulk_import import api as lists
from apps.accounts.on_call.holiday_list import HOLIDAYS
from apps.accounts.on_call.working_days import Calendar, calendar_of, set_calendar
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request

router = Router(tags=["people"])


class Closed(rest_api.Body):
    """A day on which nobody works."""

    day: date
    name: str = ""


class NewCalendar(rest_api.Body):
    """Whose public holidays count, and what is different here: whole lists."""

    region: str = Field("", description="AU, or AU-VIC; empty for Monday to Friday without holidays.")
    closed: list[Closed] = Field(default_factory=list, max_length=300)
    worked: list[date] = Field(default_factory=list, max_length=300)


@router.get("/business-days", response=dict, summary="Which days are free here in the next year")
def get_working_days(request: Request) -> dict[str, Any]:
    """What is due in business days leaves them out."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return _as_json(calendar_of(request.organisation))


@router.put("/business-days", response=dict, summary="Say which days people work")
def set_working_days(request: Request, body: NewCalendar) -> dict[str, Any]:
    """Needs the scope `admin`. What was due before keeps its time."""
    rest_api.require_scope(request, rest_api.ADMIN)
    closed = [(one.day, one.name) for one in body.closed]
    by = rest_api.actor_of(request)
    return _as_json(set_calendar(request.organisation, by=by, region=body.region, closed=closed, worked=body.worked))


@router.post(
    "/business-days/list",
    response=dict,
    openapi_extra=lists.ACCEPTED,
    summary="Bring a list of days off",
)
def bring_holidays(request: Request, asked: Query[lists.BringingDays]) -> dict[str, Any]:
    """A calendar as `text/calendar`, or the columns day, until, name, worked. What is kept already stays."""
    return lists.answer(request, HOLIDAYS, asked)


def _as_json(calendar: Calendar) -> dict[str, Any]:
    today = timezone.localdate()
    days = calendar.days_off(today, today + timedelta(days=365))
    return {
        "region": calendar.region,
        "days_off": [{"day": one.day, "name": one.name, "own": one.own} for one in days],
        "worked": sorted(calendar.worked),
    }
