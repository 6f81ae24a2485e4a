"""REST API through which a pipeline reports its own smoke test. It accepts neither the command nor its output."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Annotated, Self
from uuid import UUID

from ninja import Query, Router, Status
from pydantic import Field

from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.parsing.text import clean_name, clean_text
from apps.deployments import permissions
from apps.deployments.models import Deployment
from apps.deployments.services import resolve_deployment_id
from apps.health.models import SmokeTest
from apps.health.smoke_tests import describe_test, filter_smoke_tests
from apps.releases.dependencies import check_databases
from apps.releases.tracking.host_polling import poll_host_now
from apps.releases.verification.smoke_reports import finish_smoke_test, start_smoke_test
from apps.web import rest_api
from apps.web.requests import Request

MAX_TIMEOUT_SECONDS = 2 * 3600
ExitCode = Annotated[int, Field(strict=True, ge=0, lt=2**32)]

router = Router(tags=["deployments"])


class NewSmokeTest(rest_api.Body):
    """A smoke test that is about to run against the live deployment."""

    name: str = Field("", description="Tells several tests apart. Use the same name for every release.")
    link: str = Field("", pattern=r"^(https?://[^\s/@]+(/\S*)?)?$", description="The URL of the job or its report.")
    timeout_seconds: int = Field(600, strict=True, ge=1, le=MAX_TIMEOUT_SECONDS, description="For all attempts.")


class NewSmokeTestResult(rest_api.Body):
    """How a smoke test ended."""

    smoke_test: UUID = Field(description="The `id` that its start returned.")
    exit_codes: list[ExitCode | None] = Field(
        min_length=1, max_length=10, description="One for each attempt; null if it did not finish."
    )
    duration_seconds: float = Field(ge=0, allow_inf_nan=False)


class SmokeTestResponse(rest_api.ResponseSchema):
    """One run of a smoke test."""

    id: UUID
    name: str
    link: str
    state: str = Field(description="`running`, `passed`, `failed`, `no_result` or `discarded`.")
    summary: str = Field(description="The result as a sentence. The wording may change.")
    started_at: datetime
    deadline: datetime = Field(description="When verification stops waiting for the result.")
    finished_at: datetime | None
    exit_codes: list[int | None]
    duration_seconds: float | None

    @classmethod
    def from_model(cls, test: SmokeTest, deployment: Deployment, now: datetime) -> Self:
        return cls.from_row(test, state=test.get_state(now), summary=describe_test(test, deployment.version, now))


@router.get(
    "/deployments/{id}/smoke-tests",
    response=rest_api.Page[SmokeTestResponse],
    summary="List a deployment's smoke tests",
)
def list_smoke_tests(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[SmokeTestResponse]:
    """Newest first."""
    deployment = rest_api.get_or_404(Deployment, request, pk=resolve_deployment_id(id))
    permissions.may_see_releases(request.actor, deployment).raise_if_denied()
    now = database_now()
    return rest_api.paginate(
        request,
        filter_smoke_tests(deployment.pk),
        order="-started_at",
        render=lambda test: SmokeTestResponse.from_model(test, deployment, now),
    )


@router.post("/deployments/{id}/smoke-tests", response={201: SmokeTestResponse}, summary="Report a smoke test's start")
@rest_api.idempotent
def create_smoke_test(request: Request, id: str, body: NewSmokeTest) -> Status[SmokeTestResponse]:
    """Verification cannot pass until the test ends. Returns 409 `not_serving` until the release has started."""
    rest_api.require_scope(request, rest_api.WRITE)
    deployment = rest_api.get_or_404(Deployment, request, pk=resolve_deployment_id(id))
    test = start_smoke_test(
        deployment,
        by=rest_api.get_actor(request),
        timeout=timedelta(seconds=body.timeout_seconds),
        name=clean_name(body.name, "name", limit=50) if body.name else "",
        link=clean_text(body.link, "link", limit=500, required=False),
    )
    return Status(201, SmokeTestResponse.from_model(test, deployment, test.started_at))


@router.post("/deployments/{id}/smoke-test-results", response=SmokeTestResponse, summary="Report a smoke test's result")
@rest_api.idempotent_after_reading
def create_smoke_test_result(request: Request, id: str, body: NewSmokeTestResult) -> Callable[[], SmokeTestResponse]:
    """A failure changes the verdict at once. The result is discarded if the live release has changed."""
    rest_api.require_scope(request, rest_api.WRITE)
    deployment = rest_api.get_or_404(Deployment, request, pk=resolve_deployment_id(id))
    actor = rest_api.get_actor(request)
    permissions.may_register(actor, deployment).raise_if_denied()
    test = filter_smoke_tests(deployment.pk).filter(pk=body.smoke_test).first()
    if test is None:
        raise ApplicationError("This deployment has no such smoke test. Report its start first.", code="not_started")
    if test.finished_at is None and not deployment.environment.archived_at:
        # The test may have reached a release, or met a database outage, that the portal has not seen yet.
        poll_host_now(deployment.environment)
        if any(body.exit_codes):
            check_databases(deployment.environment)
        test.live_period.refresh_from_db()  # the poll can merge its deployment into another

    def finish() -> SmokeTestResponse:
        result = finish_smoke_test(test, by=actor, exit_codes=body.exit_codes, duration_seconds=body.duration_seconds)
        return SmokeTestResponse.from_model(result, deployment, database_now())

    return finish
