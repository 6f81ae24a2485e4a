"""The working days page. Its calendar applies to every deadline counted in business days."""

from __future__ import annotations

from datetime import date, timedelta
from typing import cast

from django import forms
from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.core.editing.edit_form import EditForm
from apps.core.forms import capture_form_errors
from apps.core.parsing import ParseError
from apps.core.parsing.date_ranges import parse_date_range
from apps.core.parsing.name_lists import split_lines
from apps.core.time_zones import list_selectable_zones
from apps.people.on_call.working_days import get_calendar, set_calendar, set_time_zone
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

ONE_YEAR = timedelta(days=365)


class CalendarForm(EditForm):
    """The time zone, the holiday region and its exceptions."""

    fields_by_error_field = {"extra_days_off": "closed"}

    time_zone = forms.ChoiceField(
        label="Time zone",
        required=False,
        help_text="For reports, messages and users who have not chosen one. Freezes and on-call schedules keep theirs.",
    )
    region = forms.CharField(
        label="Public holiday region",
        max_length=50,
        required=False,
        help_text="A country or region code, such as AU, AU-VIC, GB-ENG or US-IL. Leave empty for no public holidays.",
    )
    closed = forms.CharField(
        label="Additional days off",
        required=False,
        widget=forms.Textarea({"rows": 4}),
        help_text="One date or range per line, followed by a name: 2026-12-24 Office closed, or 2026-12-24 - "
        "2027-01-02 Break",
    )
    extra_working_days = forms.CharField(
        label="Additional working days",
        required=False,
        widget=forms.Textarea({"rows": 2}),
        help_text="Weekends or public holidays that count as working days, one per line: 2026-11-03",
    )

    def __init__(self, organisation: Organisation, data: QueryDict | None = None) -> None:
        calendar = get_calendar(organisation)
        closed = "\n".join(f"{day} {name}" for day, name in sorted(calendar.closed.items()))
        extra_working_days = "\n".join(map(str, sorted(calendar.extra_working_days)))
        initial = {"region": calendar.region, "closed": closed, "extra_working_days": extra_working_days}
        super().__init__(data, initial={"time_zone": organisation.time_zone, **initial})
        zones = dict.fromkeys(["UTC", *list_selectable_zones(), organisation.time_zone])
        cast(forms.ChoiceField, self.fields["time_zone"]).choices = [(zone, zone) for zone in zones]

    def clean_closed(self) -> list[tuple[date, str]]:
        return _parse_days(self.cleaned_data["closed"])

    def clean_extra_working_days(self) -> list[date]:
        return [day for day, _ in _parse_days(self.cleaned_data["extra_working_days"])]


@require_GET
def holiday_list(request: Request) -> HttpResponse:
    """Show the days off in the next 12 months."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    return _render_page(request, CalendarForm(request.organisation))


@require_POST
@with_edit_lock
def update_calendar(request: Request) -> HttpResponse:
    may(request.person, ADMINISTER).raise_if_denied()
    request.organisation.refresh_from_db(fields=["holiday_region", "time_zone"])  # it was loaded before the lock
    form = CalendarForm(request.organisation, request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            calendar = dict(form.cleaned_data)
            time_zone = calendar.pop("time_zone")
            set_calendar(request.organisation, by=request.person, **calendar)
            if time_zone:
                set_time_zone(request.organisation, by=request.person, time_zone=time_zone)
            messages.success(request, "Time zone and working days saved. Existing due dates do not change.")
            return redirect("people:holidays")
    return _render_page(request, form)


def _render_page(request: Request, form: CalendarForm) -> HttpResponse:
    calendar = get_calendar(request.organisation)
    today = timezone.localdate(timezone=get_organisation_time_zone(request.organisation))
    context = {
        "form": form,
        "calendar": calendar,
        "time_zone": request.organisation.time_zone,
        "days_off": list(calendar.iter_days_off(today, today + ONE_YEAR)),
        "may_administer": may(request.person, ADMINISTER),
    }
    return render(request, "people/holidays.html", context, status=422 if form.errors else 200)


def _parse_days(text: str) -> list[tuple[date, str]]:
    """Return (date, name) for every day on every line. Raises ValidationError for a line without a date."""
    named_days = []
    for line in split_lines(text):
        try:
            days, name = parse_date_range(line)
        except ParseError as error:
            raise forms.ValidationError(str(error)) from None
        named_days += [(day, name) for day in days]
    return named_days
