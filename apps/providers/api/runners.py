"""REST API for runners. An enrolment token is returned once."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.db.models import Prefetch, QuerySet
from django.http import HttpResponse
from django.urls import reverse
from django.utils import timezone
from ninja import Query, Router
from pydantic import Field

from apps.accounts.permissions import Principal
from apps.providers import permissions
from apps.providers.models import Connection, Runner
from apps.providers.runners import lifecycle, summaries
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["runners"])
ENVIRONMENTS_HELP = "Environments that may use the runner, as `service/environment`, `service/*` or `environment`."


class NewRunner(rest_api.Body):
    """A runner that has yet to enrol."""

    name: str
    environments: list[str] = Field(description=ENVIRONMENTS_HELP)


class RunnerChange(rest_api.Body):
    """Omitted fields are unchanged. `environments` replaces the whole list."""

    name: str | None = None
    environments: list[str] | None = Field(None, description=ENVIRONMENTS_HELP)


class RunnerTarget(rest_api.ResponseSchema):
    """A table in the runner's configuration. `kind` is compose, script, command or http."""

    kind: str
    name: str
    title: str
    allowlist: list[str] = Field(description="The commands or hosts that the table permits.")


class RunnerConnection(rest_api.ResponseSchema):
    """A connection that uses the runner."""

    id: UUID
    name: str


class RunnerResponse(rest_api.ResponseSchema):
    """A runner. Its environments and `targets` are null for a user who cannot see every service."""

    id: UUID
    name: str
    state: str = Field(description="pending, online, offline or revoked.")
    environments: list[str] | None
    environment_ids: list[UUID] | None = Field(description="The matching environments that may use the runner.")
    hostname: str
    version: str
    targets: list[RunnerTarget] | None
    connections: list[RunnerConnection]
    created_at: datetime
    enrolled_at: datetime | None
    enrolment_expires_at: datetime | None = Field(description="Expiry of the unused enrolment token, if any.")
    last_seen_at: datetime | None
    revoked_at: datetime | None
    html_url: str

    @classmethod
    def from_model(cls, runner: Runner, viewer: Principal) -> Self:
        """Serialize a runner for the viewer. Its active connections must be prefetched."""
        sees_all = permissions.sees_all_services(viewer)
        targets = [RunnerTarget.model_validate(target) for target in summaries.list_targets(runner)]
        return cls.from_row(
            runner,
            environments=runner.environments if sees_all else None,
            environment_ids=runner.environment_ids if sees_all else None,
            targets=targets if sees_all else None,
            connections=[RunnerConnection.model_validate(connection) for connection in runner.connections.all()],
            html_url=settings.BASE_URL + reverse("providers:runner", args=[runner.pk]),
        )


class RunnerEnrolmentResponse(RunnerResponse):
    """A runner with its single-use enrolment token."""

    enrolment_token: str | None = Field(description="Null when an idempotent request is replayed.")


class ChangedRunnerResponse(RunnerResponse):
    """A runner after a change."""

    waits_for: list[rest_api.PendingChangeSummary] = Field(description="Changes that await a second user's approval.")


class RunnerJobResult(rest_api.ResponseSchema):
    """How a job ended."""

    status: str | None
    exit_code: int | None
    message: str | None


class RunnerJobResponse(rest_api.ResponseSchema):
    """A job that was sent to a runner."""

    id: UUID
    runner: UUID
    connection: UUID | None
    kind: str
    target: str
    operation: str
    state: str
    summary: str
    result: RunnerJobResult | None = Field(description="Null while a result can still arrive.")
    late: bool = Field(description="Whether the result arrived after the worker had stopped waiting for it.")
    created_at: datetime
    started_at: datetime | None
    last_contact_at: datetime | None
    finished_at: datetime | None

    @classmethod
    def from_summary(cls, summary: summaries.JobSummary) -> Self:
        job = summary.job
        result = None
        if stored := summary.result:
            result = RunnerJobResult(
                status=stored.get("status"), exit_code=stored.get("exit_code"), message=stored.get("message")
            )
        return cls.from_row(
            job,
            runner=job.runner_id,
            connection=job.connection_id,
            summary=f"{summary.label}. {summary.detail}".strip(),
            result=result,
            late=job.is_late,
        )


@router.get("/runners", response=rest_api.Page[RunnerResponse], summary="List runners")
def list_runners(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[RunnerResponse]:
    """Ordered oldest first. Includes revoked runners."""
    permissions.may_see(request.actor).raise_if_denied()
    return rest_api.paginate(
        request, _get_runners(request), render=lambda runner: RunnerResponse.from_model(runner, request.actor)
    )


@router.post("/runners", response={201: RunnerEnrolmentResponse}, summary="Add a runner")
@rest_api.idempotent
def create_runner(request: Request, body: NewRunner) -> HttpResponse:
    """Requires the `admin` scope. The enrolment token is returned only once."""
    rest_api.require_scope(request, rest_api.ADMIN)
    runner, token = lifecycle.create_runner(request.organisation, by=rest_api.get_actor(request), **body.model_dump())
    return _build_enrolment_response(request, runner, token)


@router.get("/runners/{id}", response=RunnerResponse, summary="Get a runner")
def get_runner(request: Request, id: str) -> RunnerResponse:
    """Includes the targets that the runner last reported and the connections that use it."""
    permissions.may_see(request.actor).raise_if_denied()
    return _load_runner(request, id)


@router.patch("/runners/{id}", response=ChangedRunnerResponse, summary="Update a runner")
@with_edit_lock
def change_runner(request: Request, id: str, body: RunnerChange) -> ChangedRunnerResponse:
    """Adding environments to an enrolled runner may need a second user's approval; see `waits_for`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    runner = _find_runner(request, id)
    runner = lifecycle.update_runner(runner, by=rest_api.get_actor(request), **body.model_dump())
    fields = dict(_load_runner(request, id))
    return ChangedRunnerResponse(**fields, waits_for=rest_api.PendingChangeSummary.list_for(runner))


@router.get("/runners/{id}/jobs", response=rest_api.Page[RunnerJobResponse], summary="List a runner's jobs")
def list_runner_jobs(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[RunnerJobResponse]:
    """Newest first, without reads or output. Empty for a user who cannot see every service."""
    permissions.may_see(request.actor).raise_if_denied()
    runner = _find_runner(request, id)
    jobs = summaries.get_visible_jobs().filter(runner=runner).select_related("runner")
    jobs = jobs.defer("output") if permissions.sees_all_services(request.actor) else jobs.none()
    now = timezone.now()
    return rest_api.paginate(
        request, jobs, order="-id", render=lambda job: RunnerJobResponse.from_summary(summaries.JobSummary(job, now))
    )


@router.post(
    "/runners/{id}/enrolment-tokens", response={201: RunnerEnrolmentResponse}, summary="Issue an enrolment token"
)
@rest_api.idempotent
def create_enrolment_token(request: Request, id: str) -> HttpResponse:
    """Replaces any unused token. An enrolled machine keeps working until the new token is used."""
    rest_api.require_scope(request, rest_api.ADMIN)
    runner, token = lifecycle.renew_enrolment_token(_find_runner(request, id), by=rest_api.get_actor(request))
    return _build_enrolment_response(request, runner, token)


@router.post("/runners/{id}/revocation", response=RunnerResponse, summary="Revoke a runner")
def revoke_runner(request: Request, id: str) -> RunnerResponse:
    """Permanent. The listed `connections` stop working until they are given another runner."""
    rest_api.require_scope(request, rest_api.ADMIN)
    lifecycle.revoke_runner(_find_runner(request, id), by=rest_api.get_actor(request))
    return _load_runner(request, id)


def _get_runners(request: Request) -> QuerySet[Runner]:
    connections = Prefetch("connections", Connection.objects.active_in(request.organisation))
    return Runner.objects.filter(organisation=request.organisation).prefetch_related(connections)


def _find_runner(request: Request, runner_id: str) -> Runner:
    return rest_api.get_or_404(_get_runners(request), request, pk=runner_id)


def _load_runner(request: Request, runner_id: str) -> RunnerResponse:
    return RunnerResponse.from_model(_find_runner(request, runner_id), request.actor)


def _build_enrolment_response(request: Request, runner: Runner, token: str) -> HttpResponse:
    fields = dict(_load_runner(request, str(runner.pk)))
    response = RunnerEnrolmentResponse(**fields, enrolment_token=token)
    return rest_api.created_with_secret(response, one_time_field="enrolment_token")
