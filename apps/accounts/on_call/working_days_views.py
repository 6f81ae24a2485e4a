"""The page of working days: what counts for every promise that is due in business days."""

from __future__ import annotations

from datetime import date, timedelta
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.form_posts import refuse_into
from apps.accounts.on_call.working_days import Calendar, calendar_of
from apps.accounts.on_call.working_days import set_calendar as keep_calendar
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.day_spans import days_in
from apps.accounts.parsing.name_lists import lines_of
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.requests import Request

A_YEAR = timedelta(days=365)


class CalendarForm(forms.Form):
    """Whose public holidays count, and what is different here."""

    region = forms.CharField(
        label="Public holidays of",
        max_length=50,
        required=False,
        help_text="A country with its two letters, or a part of it: AU, AU-VIC, GB-ENG, US-IL. Empty: none.",
    )
    closed = forms.CharField(
        label="Also free",
        required=False,
        widget=forms.Textarea({"rows": 4}),
        help_text="One on each line, the day first: 2026-12-24 Office closed, or 2026-12-24 - 2027-01-02 Break",
    )
    worked = forms.CharField(
        label="Worked all the same",
        required=False,
        widget=forms.Textarea({"rows": 2}),
        help_text="Days that are free elsewhere, one on each line: 2026-11-03",
    )

    def __init__(self, calendar: Calendar, data: Any = None) -> None:
        closed = "\n".join(f"{day} {name}" for day, name in sorted(calendar.closed.items()))
        worked = "\n".join(map(str, sorted(calendar.worked)))
        super().__init__(data, initial={"region": calendar.region, "closed": closed, "worked": worked})

    def clean_closed(self) -> list[tuple[date, str]]:
        """Return each day with its name."""
        return _days(self.cleaned_data["closed"])

    def clean_worked(self) -> list[date]:
        """Return the days."""
        return [day for day, _ in _days(self.cleaned_data["worked"])]


@require_GET
def holidays(request: Request) -> HttpResponse:
    """Show the days off of the next year."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    return _page(request, CalendarForm(calendar_of(request.organisation)))


@require_POST
def set_calendar(request: Request) -> HttpResponse:
    """Say which days people work."""
    may(request.person, ADMINISTER).or_refuse()
    form = CalendarForm(calendar_of(request.organisation), request.POST)
    if form.is_valid():
        with refuse_into(form):
            keep_calendar(request.organisation, by=request.person, **form.cleaned_data)
            messages.success(request, "What is due in business days counts these from now on.")
            return redirect("accounts:holidays")
    return _page(request, form)


def _page(request: Request, form: CalendarForm) -> HttpResponse:
    calendar, today = calendar_of(request.organisation), timezone.localdate()
    context = {
        "form": form,
        "calendar": calendar,
        "days_off": list(calendar.days_off(today, today + A_YEAR)),
        "may_administer": may(request.person, ADMINISTER),
    }
    return render(request, "accounts/holidays.html", context, status=422 if form.errors else 200)


def _days(text: str) -> list[tuple[date, str]]:
    """Return each day of each line with its words. Raises ValidationError naming the line that has no day."""
    found = []
    for line in lines_of(text):
        try:
            days, name = days_in(line)
        except Unreadable as problem:
            raise forms.ValidationError(str(problem)) from None
        found += [(day, name) for day in days]
    return found
