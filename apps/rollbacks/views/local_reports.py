"""The runner endpoint for local rollbacks."""

from __future__ import annotations

from django.http import HttpRequest, JsonResponse

from apps.providers.runners import LocalRollbackReport
from apps.providers.views import authenticate_runner, parse_message, runner_endpoint
from apps.rollbacks.local_reports import record_report


@runner_endpoint
def receive_local_rollback(request: HttpRequest) -> JsonResponse:
    """Record a local rollback. The runner sends it again until a response names its ID."""
    runner = authenticate_runner(request)
    report = parse_message(request, LocalRollbackReport)
    record_report(runner, report)
    return JsonResponse({"recorded": str(report.id)})
