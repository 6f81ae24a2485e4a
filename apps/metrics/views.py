"""Views for the metrics pages."""

from __future__ import annotations

from itertools import chain

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.core.list_pages import ListPage, search_list, update_query_string
from apps.metrics import export, insights, metric_targets
from apps.metrics.aggregation import GROUPINGS, MONTH, SEVERITY, select_cases
from apps.metrics.definitions import METRICS_BY_NAME
from apps.metrics.delivery import build_delivery_metrics
from apps.metrics.forms import MetricFilterForm, TargetsForm
from apps.metrics.report import Report, build_report
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import csv_response, paginate_history

MAX_DELIVERY_ROWS = 25


@require_GET
def metric_list(request: Request) -> HttpResponse:
    """Show the key figures and charts. `?format=csv` exports all metrics, grouped by month or by `?by=`."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    form = MetricFilterForm(request.GET, person=request.person)
    selection = form.get_selection()
    delivery = build_delivery_metrics(selection)
    if request.GET.get("format") == "csv":
        metrics_report = build_report(selection, _get_grouping(request))
        rows = chain(export.iter_csv_rows(metrics_report), export.iter_delivery_csv_rows(delivery))
        return csv_response("figures.csv", export.CSV_COLUMNS, rows, downloaded_by=request.person)

    services_with_data = [row for row in delivery if row.tracked_days]
    figures = insights.list_key_figures(selection, delivery)
    context = {
        "form": form,
        "selection": selection,
        "figures": figures,
        "has_changes": any(figure.change for figure in figures),
        "recovery_chart": insights.build_recovery_chart(selection, delivery),
        "severity_chart": insights.build_severity_chart(selection),
        "release_chart": insights.build_release_chart(selection, delivery),
        "rollback_chart": insights.build_rollback_chart(selection),
        "delivery_rows": services_with_data[:MAX_DELIVERY_ROWS],
        "delivery_count": len(delivery),
    }
    return render(request, "metrics/list.html", context)


@require_GET
def target_performance(request: Request) -> HttpResponse:
    """Compare each metric with its target, overall and grouped by month or by `?by=`."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    form = MetricFilterForm(request.GET, person=request.person)
    grouping = _get_grouping(request)
    metrics_report = build_report(form.get_selection(), grouping)
    context = {
        "report": metrics_report,
        "rows": ListPage(metrics_report.rows)
        if grouping == MONTH
        else _search_groups(request, metrics_report, grouping),
        "form": form,
        "grouping": grouping,
        "groupings": GROUPINGS,
        # Empty values drop the search term (`find`) and the page number from a link.
        "filter_query": update_query_string(request, find="", page=""),
        "may_set_targets": metric_targets.may_set_targets(request.person),
    }
    return render(request, "metrics/performance.html", context)


@require_GET
def metric_detail(request: Request, name: str) -> HttpResponse:
    """List the cases (incidents or rollbacks) from which one metric is computed, latest first."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    metric = METRICS_BY_NAME.get(name)
    if metric is None:
        raise NotFoundError("Metric not found.")
    form = MetricFilterForm(request.GET, person=request.person)
    selection = form.get_selection()
    target = metric_targets.get_effective_targets(request.organisation, selection.playbook)[name]
    only_missed = bool(request.GET.get("missing"))  # `?missing=1` lists only the cases that miss the target
    threshold = target.value if only_missed else None
    page = paginate_history(
        request,
        select_cases(selection, metric, threshold),
        order=export.get_case_ordering(metric),
        default_limit=50,
    )
    context = {
        "metric": metric,
        "target_label": metric.format_value(target.value),
        "form": form,
        "cases": page.with_rows([export.build_case(row, metric, target) for row in page]),
        "only_missed": only_missed,
        # An empty value removes a parameter. `after` is the pagination cursor.
        "all_cases_url": update_query_string(request, missing="", after=""),
        "missed_cases_url": update_query_string(request, missing=1, after=""),
        "filter_query": update_query_string(request, missing="", after=""),
    }
    return render(request, "metrics/detail.html", context)


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_targets(request: Request) -> HttpResponse:
    metric_targets.may_set_targets(request.person).raise_if_denied()
    form = TargetsForm(request.POST or None, current_targets=metric_targets.get_effective_targets(request.organisation))
    if form.is_valid():
        try:
            metric_targets.set_targets(request.organisation, by=request.person, targets=form.cleaned_data)
        except InvalidInputError as error:
            field_name = str(error.extra.get("field", ""))
            form.add_error(field_name or None, error.message)
        else:
            messages.success(request, "Targets saved.")
            return redirect("metrics:performance")
    return render(request, "metrics/targets.html", {"form": form}, status=422 if form.errors else 200)


def _get_grouping(request: Request) -> str:
    requested_grouping = request.GET.get("by", "")
    return requested_grouping if requested_grouping in GROUPINGS else MONTH


def _search_groups(request: Request, metrics_report: Report, grouping: str) -> ListPage:
    """Search and paginate the rows by service, severity or playbook. Months are few enough not to need it."""
    plural = "severities" if grouping == SEVERITY else f"{grouping}s"
    return search_list(request, metrics_report.rows, get_text=lambda row: row.label, singular=grouping, plural=plural)
