"""REST API for running a provider check on demand."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any, Self

from ninja import Router
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.checks import manual_checks
from apps.providers import registry
from apps.providers.models import Connection
from rollback_portal.sdk.results import CheckResult

router = Router(tags=["connections"])


class NewCheckRun(rest_api.Body):
    """A provider check and its parameters, as listed by GET /providers."""

    check: str
    parameters: dict[str, Any] = Field(default_factory=dict)


class CheckRunReading(rest_api.ResponseSchema):
    """One line of a check's output. `state` is done, failed or unknown."""

    state: Annotated[str, rest_api.Formerly("mark")]
    text: str


class CheckRunResponse(rest_api.ResponseSchema):
    """The result of a provider check. `passed` is null if the provider could not be read."""

    passed: Annotated[bool | None, rest_api.Formerly("holds")]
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
        return cls(
            passed=result.passed,
            message=result.message,
            readings=[CheckRunReading(state=state, text=text) for state, text in result.readings],
            value=result.value,
            unit=unit,
            window_seconds=result.window_seconds,
            samples=result.samples,
            as_of=result.as_of,
            requests=result.requests,
            failures=result.failures,
            resolution_seconds=result.resolution_seconds,
            delay_seconds=result.delay_seconds,
            incomplete_reason=result.incomplete_reason,
        )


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
