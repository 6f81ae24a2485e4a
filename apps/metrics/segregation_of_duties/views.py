"""The page of changes and the people behind them, its files, and the bundle of a period."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django import forms
from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import csv_answer, leaf, tell_taken
from apps.accounts.visibility import EVERYTHING
from apps.metrics.segregation_of_duties import bundle, report
from apps.metrics.selection import Chosen, choose
from apps.timeline import entries
from apps.timeline.exceptions import Unacceptable


class PeriodForm(forms.Form):
    """From when until when; the last twelve months where nothing is said."""

    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    until = forms.DateField(label="Until", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))


@require_GET
def changes(request: Request) -> HttpResponse:
    """Each change of a period with who did which part of it, newest first; `?format=csv` gives them as a file."""
    entries.may_read_everything(request).or_refuse()
    chosen = _chosen(request, request.GET)
    rows = report.changes_in(chosen)
    if request.GET.get("format") == "csv":
        found = report.lines(report.told(request.organisation, rows))
        return csv_answer("changes.csv", report.COLUMNS, found, taken_by=request.person)
    page = leaf(request, rows, order="-approved_at", usual=50)
    days = {"since": chosen.since.isoformat(), "until": chosen.until.isoformat()}
    period = f"?since={days['since']}&until={days['until']}"
    context = {
        "changes": page.showing([*report.told(request.organisation, page.rows)]),
        "form": PeriodForm(days),
        "days": days,
        "file_url": f"{period}&format=csv",
    }
    return render(request, "figures/changes.html", context)


@require_POST
def create_bundle(request: Request) -> HttpResponse:
    """Pack everything about the changes of a period into one file."""
    entries.may_read_everything(request).or_refuse()
    chosen = _chosen(request, request.POST)
    packed = bundle.answer(chosen)
    tell_taken(bundle.name_of(chosen), by=request.person)
    return packed


def _chosen(request: Request, given: Mapping[str, Any]) -> Chosen:
    form = PeriodForm(given)
    if not form.is_valid():
        raise Unacceptable("Give both days like 2026-10-01. Nothing was written.", field="since")
    return choose(request.organisation, EVERYTHING, form.cleaned_data)
