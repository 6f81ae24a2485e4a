"""Read-only views: the run page and its live fragments, and the rollback log."""

from __future__ import annotations

import json
from uuid import UUID

from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, get_visibility, may_in_any_scope
from apps.incidents.timeline import page_stream, poll_incident
from apps.rollbacks.api.log import build_log_csv_response, get_log_queryset, iter_log_rows
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.steps import load_logs
from apps.rollbacks.progress.timeline import list_run_entries
from apps.rollbacks.views import run_page
from apps.rollbacks.views.panel import build_page_context
from apps.rollbacks.views.viewer_context import (
    get_minimal_rollback_or_404,
    get_rollback_or_404,
)
from apps.web.requests import Request
from apps.web.rest_api import record_download

MAX_FULL_LOG_LINES = 500  # per step


@require_GET
def rollback_detail(request: Request, pk: UUID) -> HttpResponse:
    """The rollback page, which shows the plan for approval, then the run's progress, then its result."""
    run = get_rollback_or_404(request, pk)
    return render(request, "rollbacks/detail.html", build_page_context(request, run))


@require_GET
def rollback_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    run = get_minimal_rollback_or_404(request, pk)
    return page_stream(request, "rollback", run, visibility=get_visibility(request.person))


@require_GET
def progress_fragments(request: Request, pk: UUID) -> HttpResponse:
    """Return the stream's fragments for clients that poll."""
    run = get_minimal_rollback_or_404(request, pk)
    return poll_incident(request, "rollback", run, visibility=get_visibility(request.person))


@require_GET
def worker_status_fragment(request: Request, pk: UUID) -> HttpResponse:
    """Re-render the worker status and the progress if workers have come or gone. Otherwise respond with 204."""
    get_minimal_rollback_or_404(request, pk)  # a cheap access check
    had_workers = request.GET.get("were")  # "1" or "0", as of the page's last render
    has_workers = "1" if count_live_workers() else "0"
    if had_workers == has_workers:
        return HttpResponse(status=204)
    run = run_page.load_run(get_rollback_or_404(request, pk))
    context = run_page.build_shared_context(run, get_visibility(request.person))
    return render(request, "rollbacks/_workers_partials.html", context)


@require_GET
def health_fragment(request: Request, pk: UUID) -> HttpResponse:
    """External probe results and elapsed time.

    Responds with 204 if the run's state has changed, since the stream then updates the whole page.
    """
    run = get_rollback_or_404(request, pk)
    if request.GET.get("state") != run.state:
        return HttpResponse(status=204)
    context = run_page.build_shared_context(run_page.load_run(run), get_visibility(request.person))
    return render(request, "rollbacks/_probe_partials.html", context)


@require_GET
def run_log(request: Request, pk: UUID) -> HttpResponse:
    """A run's key events and the logs of its steps. With `step`, only that step's log, as a fragment."""
    run = get_rollback_or_404(request, pk)
    plan = load_plan(run)
    positions_by_text = {str(spec["position"]): spec["position"] for spec in plan["steps"]}
    if position := positions_by_text.get(request.GET.get("step", "")):
        return render(request, "parts/_log.html", {"lines": load_logs(run, [position])[position], "name": position})
    logs = load_logs(run, list(positions_by_text.values()), limit=MAX_FULL_LOG_LINES)
    context = {
        "rollback": run,
        "entries": list_run_entries(run, plan),
        "steps": [{**spec, "log": logs[spec["position"]]} for spec in plan["steps"]],
        "max_lines": MAX_FULL_LOG_LINES,
    }
    return render(request, "rollbacks/run_log.html", context)


@require_GET
def plan_json(request: Request, pk: UUID) -> HttpResponse:
    """Return the exact canonical bytes that approvers vote on."""
    run = get_minimal_rollback_or_404(request, pk)
    response = HttpResponse(bytes(run.plan.canonical), content_type="application/json")
    response["Content-Disposition"] = f'inline; filename="plan-{run.plan_hash[:12]}.json"'
    return response


@require_GET
def rollback_log(request: Request) -> HttpResponse:
    """Export the rollbacks whose internal details the user may see. Without a format, go to their list."""
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    visible_runs = Rollback.objects.visible_to(request.person)
    internal_runs = filter_by_visibility(visible_runs, get_internal_visibility(request.person))
    incident_title_visibility = get_visibility(request.person)  # the titles of other incidents are redacted
    runs = get_log_queryset(internal_runs, incident_title_visibility)
    if request.GET.get("format") == "csv":
        return build_log_csv_response(runs, exported_by=request.person)
    if request.GET.get("format") == "json":
        record_download("rollback-log.json", by=request.person)
        payload = json.dumps(list(iter_log_rows(runs)), ensure_ascii=False, indent=1)
        return HttpResponse(payload, content_type="application/json")
    return redirect("rollbacks:list")
