"""REST API for business days."""

from __future__ import annotations

from datetime import date, timedelta
from typing import Self

from django.utils import timezone
from ninja import Query, Router
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.people.on_call.holiday_import import HOLIDAY_IMPORTER
from apps.people.on_call.working_days import BusinessCalendar, get_calendar, set_calendar
from apps.web import rest_api
from apps.web.bulk_import import OPENAPI_REQUEST_BODY, DatedImportOptions, ImportResponse, handle_import
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["people"])


class NewDayOff(rest_api.Body):
    """A non-working day."""

    day: date
    name: str = ""


class HolidayCalendarUpdate(rest_api.Body):
    """The holiday region and its exceptions. Both lists replace the stored ones."""

    region: str = Field(
        "",
        description="Country or region code, such as AU or AU-VIC. Empty means Monday to Friday, with no holidays.",
    )
    extra_days_off: list[NewDayOff] = Field(default_factory=list, max_length=300)
    extra_working_days: list[date] = Field(default_factory=list, max_length=300)


class BusinessCalendarDayOff(rest_api.ResponseSchema):
    """A public holiday or a day that the organisation has added."""

    day: date
    name: str
    custom: bool = Field(description="Whether the organisation added it.")


class BusinessCalendarResponse(rest_api.ResponseSchema):
    """The holiday region, and the days off in the next 12 months."""

    region: str
    days_off: list[BusinessCalendarDayOff]
    extra_working_days: list[date] = Field(description="Weekend days and holidays that count as business days.")

    @classmethod
    def from_calendar(cls, calendar: BusinessCalendar) -> Self:
        today = timezone.localdate()
        days_off = [
            BusinessCalendarDayOff(day=day_off.day, name=day_off.name, custom=day_off.is_custom)
            for day_off in calendar.iter_days_off(today, today + timedelta(days=365))
        ]
        return cls(region=calendar.region, days_off=days_off, extra_working_days=sorted(calendar.extra_working_days))


@router.get("/business-days", response=BusinessCalendarResponse, summary="List days off in the next 12 months")
def get_working_days(request: Request) -> BusinessCalendarResponse:
    """Deadlines counted in business days skip these days."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return BusinessCalendarResponse.from_calendar(get_calendar(request.organisation))


@router.put("/business-days", response=BusinessCalendarResponse, summary="Set the business calendar")
@with_edit_lock
def set_working_days(request: Request, body: HolidayCalendarUpdate) -> BusinessCalendarResponse:
    """Requires the `admin` scope. Existing due dates do not change."""
    rest_api.require_scope(request, rest_api.ADMIN)
    closed = [(closed_day.day, closed_day.name) for closed_day in body.extra_days_off]
    actor = rest_api.get_actor(request)
    calendar = set_calendar(
        request.organisation, by=actor, region=body.region, closed=closed, extra_working_days=body.extra_working_days
    )
    return BusinessCalendarResponse.from_calendar(calendar)


@router.post(
    "/business-days/import",
    response=ImportResponse,
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Import holidays",
)
def import_holidays(request: Request, query: Query[DatedImportOptions]) -> ImportResponse:
    """Accepts `text/calendar`, or a table with the columns day, until, name and worked. Existing days are kept."""
    return handle_import(request, HOLIDAY_IMPORTER, query)
