"""Views for the segregation of duties report, its CSV export and the audit bundle."""

from __future__ import annotations

from collections.abc import Mapping

from django import forms
from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.exceptions import InvalidInputError
from apps.metrics.segregation_of_duties import bundle, report
from apps.metrics.segregation_of_duties.schemas import CSV_COLUMNS, iter_csv_rows
from apps.metrics.selection import Selection, build_selection
from apps.people.audit_log import may_read_audit_log
from apps.web.requests import Request
from apps.web.rest_api import csv_response, paginate_history, record_download


class PeriodForm(forms.Form):
    """The start and end dates. The default is the last twelve months."""

    since = forms.DateField(label="From", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))
    until = forms.DateField(label="To", required=False, widget=forms.DateInput({"type": "date"}, "%Y-%m-%d"))


@require_GET
def change_list(request: Request) -> HttpResponse:
    """List a period's changes and the people involved, latest first; `?format=csv` exports them."""
    may_read_audit_log(request).raise_if_denied()
    selection = _parse_selection(request, request.GET)
    rollbacks = report.select_rollbacks(selection)
    if request.GET.get("format") == "csv":
        csv_rows = iter_csv_rows(report.build_changes(request.organisation, rollbacks))
        return csv_response("changes.csv", CSV_COLUMNS, csv_rows, downloaded_by=request.person)
    page = paginate_history(request, rollbacks, order="-approved_at", default_limit=50)
    dates = {"since": selection.since.isoformat(), "until": selection.until.isoformat()}
    query_string = f"?since={dates['since']}&until={dates['until']}"
    context = {
        "changes": page.with_rows([*report.build_changes(request.organisation, page.rows)]),
        "form": PeriodForm(dates),
        "period": dates,
        "csv_url": f"{query_string}&format=csv",
    }
    return render(request, "metrics/segregation_of_duties.html", context)


@require_POST
def create_bundle(request: Request) -> HttpResponse:
    may_read_audit_log(request).raise_if_denied()
    selection = _parse_selection(request, request.POST)
    response = bundle.build_response(selection)
    record_download(bundle.get_filename(selection), by=request.person)
    return response


def _parse_selection(request: Request, params: Mapping[str, object]) -> Selection:
    form = PeriodForm(params)
    if not form.is_valid():
        raise InvalidInputError("Enter both dates in YYYY-MM-DD format. No export was created.", field="since")
    return build_selection(request.organisation, FULL_VISIBILITY, form.cleaned_data)
