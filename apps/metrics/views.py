"""Pages of the figures: find, call, show."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.rest_api import ListPage, csv_answer, leaf, same_address, search_among
from apps.metrics import export, goals
from apps.metrics.counts import GROUPS, MONTH, SEVERITY, cases
from apps.metrics.forms import ChosenForm, TargetsForm
from apps.metrics.measures import BY_NAME
from apps.metrics.report import Report, report
from apps.timeline.exceptions import Missing, Unacceptable


@require_GET
def figures(request: Request) -> HttpResponse:
    """Every figure, month by month, with a file of the same rows."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    form = ChosenForm(request.GET, person=request.person)
    by = next((way for way in GROUPS if way == request.GET.get("by")), MONTH)
    found = report(form.chosen(), by)
    if request.GET.get("format") == "csv":
        return csv_answer("figures.csv", export.COLUMNS, export.lines(found), taken_by=request.person)
    context = {
        "report": found,
        "rows": found.rows if by == MONTH else _groups(request, found, by),
        "form": form,
        "by": by,
        "ways": [(way, same_address(request, by=way, find="", page="")) for way in GROUPS],
        "file_url": same_address(request, format="csv"),
        "narrowed": same_address(request, find="", page=""),
        "may_aim": goals.may_aim(request.person),
    }
    return render(request, "figures/figures.html", context)


@require_GET
def measure(request: Request, name: str) -> HttpResponse:
    """The incidents and rollbacks behind one figure, newest first."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    found = BY_NAME.get(name)
    if found is None:
        raise Missing("There is no such figure.")
    form = ChosenForm(request.GET, person=request.person)
    chosen = form.chosen()
    aim = goals.aims_of(request.organisation, chosen.playbook)[name]
    missing = aim.value if request.GET.get("missing") else None
    rows = leaf(request, cases(chosen, found, missing), order=export.order_of(found), usual=50)
    context = {
        "measure": found,
        "aim": found.said(aim.value),
        "form": form,
        "cases": rows.showing([export.case(row, found, aim) for row in rows]),
        "only_missing": missing is not None,
        "every_url": same_address(request, missing="", after=""),
        "missing_url": same_address(request, missing=1, after=""),
        "back": same_address(request, missing="", after=""),
    }
    return render(request, "figures/measure.html", context)


@require_http_methods(["GET", "POST"])
def targets(request: Request) -> HttpResponse:
    """What the organisation aims at."""
    goals.may_aim(request.person).or_refuse()
    form = TargetsForm(request.POST or None, aims=goals.aims_of(request.organisation))
    if form.is_valid():
        try:
            goals.set_targets(request.organisation, by=request.person, targets=form.cleaned_data)
        except Unacceptable as refusal:
            form.add_error(str(refusal.extra.get("field", "")) or None, refusal.message)
        else:
            messages.success(request, "The figures stand beside these targets now.")
            return redirect("figures:figures")
    return render(request, "figures/targets.html", {"form": form}, status=422 if form.errors else 200)


def _groups(request: Request, found: Report, by: str) -> ListPage:
    """Return the services, severities or playbooks that somebody looks for; months are never too many to read."""
    many = "severities" if by == SEVERITY else f"{by}s"
    return search_among(request, found.rows, says=lambda row: row.label, one=by, many=many)
