"""REST API for running a provider check or a monitoring test on demand."""

from __future__ import annotations

from datetime import datetime
from typing import Any, Self

from ninja import Router
from pydantic import Field

from apps.checks import manual_checks
from apps.checks.monitoring_preview import PathOutcome, preview_monitoring
from apps.deployments.api import MonitoringSettingsChange, get_environment_or_404
from apps.deployments.models import MonitoringChange
from apps.health.probes import Responder
from apps.providers import registry
from apps.providers.models import Connection
from apps.web import rest_api
from apps.web.requests import Request
from rollback_portal.sdk.results import CheckResult

router = Router(tags=["connections"])


class NewCheckRun(rest_api.Body):
    """A provider check and its parameters, as listed by GET /providers."""

    check: str
    parameters: dict[str, Any] = Field(default_factory=dict)


class CheckRunReading(rest_api.ResponseSchema):
    """One line of a check's output. `state` is done, failed or unknown."""

    state: str
    text: str


class CheckRunResponse(rest_api.ResponseSchema):
    """The result of a provider check. `passed` is null if the provider could not be read."""

    passed: bool | None
    message: str
    readings: list[CheckRunReading]
    value: float | None = Field(
        description="The measured value, in `unit`. Null if the check does not measure a value."
    )
    unit: str
    window_seconds: float | None = Field(description="The actual time window that the value covers.")
    samples: int | None = Field(description="How many observations the value is based on, before extrapolation.")
    as_of: datetime | None = Field(description="The end of the data that the value covers.")
    requests: float | None = Field(description="Incoming requests in the window: 0 if idle, null if not measured.")
    failures: float | None = Field(description="Requests that failed with a server error.")
    resolution_seconds: float | None = Field(description="The time between the source's data points.")
    delay_seconds: float | None = Field(description="The longest time that new data normally takes to appear.")
    incomplete_reason: str = Field(description="Why data is known to be missing. Such a result cannot pass.")

    @classmethod
    def from_result(cls, result: CheckResult, unit: str) -> Self:
        return cls.from_row(
            result, readings=[CheckRunReading(state=state, text=text) for state, text in result.readings], unit=unit
        )


class NewMonitoringTest(rest_api.Body):
    """Unsaved settings to test. Omitted ones are the environment's."""

    public_url: str | None = None
    monitoring: MonitoringSettingsChange | None = None


class MonitoringTestPath(rest_api.ResponseSchema):
    """The result of one request for a path, including its redirects."""

    path: str
    outcome: PathOutcome = Field(description="How the result would count for a release.")
    status: int | None = Field(description="The last HTTP status. Null if there was no response.")
    redirected_to: str = Field(description="The last redirect's target, without its query. Empty if there was none.")
    duration_ms: int | None
    responder: Responder | None = Field(description="Who answered. Null if there was no response.")
    problem: str = Field(description="Why there was no response, or what is wrong with the redirects or the page.")
    advice: str = Field(description="What to do about the result. Empty if nothing.")
    required_text: str
    suggested_text: str = Field(description="Text that the path could require. Empty if none is needed or suitable.")
    suggested_header: str = Field(description="A key for `headers`, if the path asks for credentials. Otherwise empty.")


class MonitoringTestResponse(rest_api.ResponseSchema):
    """What each monitored path returned."""

    paths: list[MonitoringTestPath]
    warnings: list[str]
    certificate_summary: str = Field(description="When the certificate expires. Empty if unknown, or among `warnings`.")
    asset_summary: str = Field(description="How many scripts and stylesheets loaded or were skipped. May be empty.")
    daily_requests: int | None = Field(description="Requests a day with these settings. Null unless `continuous`.")


@router.post(
    "/services/{slug}/environments/{name}/monitoring-tests",
    response=MonitoringTestResponse,
    summary="Test an environment's monitoring settings",
    tags=["deployments"],
)
def create_monitoring_test(request: Request, slug: str, name: str, body: NewMonitoringTest) -> MonitoringTestResponse:
    """Requests each path, twice to suggest text, and saves nothing. Requires the `admin` scope, and is rate limited.

    Stored secret headers are not sent to a `public_url` with another origin.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    preview = preview_monitoring(
        get_environment_or_404(request, slug, name),
        by=rest_api.get_actor(request),
        change=body.monitoring.to_change() if body.monitoring else MonitoringChange(),
        public_url=body.public_url,
    )
    return MonitoringTestResponse.model_validate(preview)


@router.post("/connections/{id}/check-runs", response=CheckRunResponse, summary="Run a provider check")
def create_check_run(request: Request, id: str, body: NewCheckRun) -> CheckRunResponse:
    """Runs the same read-only check as a playbook step. The caller and the check are audit-logged."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    connection = rest_api.get_or_404(Connection.objects.filter(removed_at=None), request, pk=id)
    result = manual_checks.run_check(
        connection, by=rest_api.get_actor(request), check=body.check, parameters=body.parameters
    )
    check = registry.get_provider(connection.provider).get_check(body.check)
    return CheckRunResponse.from_result(result, check.unit)
