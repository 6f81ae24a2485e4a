"""REST API for a service's release matrix."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from ninja import Router
from pydantic import Field

from apps.accounts.permissions import get_visibility
from apps.deployments import permissions
from apps.deployments.api import get_service_url
from apps.deployments.models import Service
from apps.releases.api.schemas import LiveRelease, RolledBackElsewhere
from apps.releases.matrix import CellState, MatrixCell, MatrixColumn, MatrixRow, build_matrix
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])


class MatrixRelease(rest_api.ResponseSchema):
    """A release in the matrix."""

    id: UUID
    version: str
    commit: str
    image_digest: str
    first_deployed_at: datetime
    verdicts: list[str] = Field(description="`rolled_back` and `known_bad`, if they apply in a listed environment.")

    @classmethod
    def from_column(cls, column: MatrixColumn) -> Self:
        release = column.release
        return cls.from_row(release, verdicts=list(column.verdicts))


class MatrixEntry(rest_api.ResponseSchema):
    """The state of one release in one environment."""

    release: UUID
    state: CellState
    deployment: UUID | None
    pinned: bool = Field(description="Whether the hosting provider keeps this release live and blocks new ones.")
    percent: float | None = Field(description="Percentage of traffic, if the release serves only part of it.")

    @classmethod
    def from_cell(cls, cell: MatrixCell) -> Self:
        return cls(
            release=cell.release.pk,
            state=cell.state,
            deployment=cell.deployment.pk if cell.deployment else None,
            pinned=cell.is_pinned,
            percent=cell.percent,
        )


class MatrixEnvironment(rest_api.ResponseSchema):
    """An environment in the matrix. `releases` is in the order of the matrix's releases."""

    id: UUID
    name: str
    kind: str
    is_current: bool = Field(
        description="Whether the states were confirmed within the last 30 seconds, "
        "or a rate-limited provider's poll interval plus 20 seconds."
    )
    live: LiveRelease | None
    rolled_back_elsewhere: RolledBackElsewhere | None
    releases: list[MatrixEntry]

    @classmethod
    def from_matrix_row(cls, row: MatrixRow) -> Self:
        environment = row.environment
        origin = row.rollback_origin
        return cls.from_row(
            environment,
            is_current=row.live_status.is_current,
            live=LiveRelease.from_model(environment.live, environment) if environment.live else None,
            rolled_back_elsewhere=RolledBackElsewhere.from_origin(origin, environment) if origin else None,
            releases=[MatrixEntry.from_cell(cell) for cell in row.cells],
        )


class ReleaseMatrixResponse(rest_api.ResponseSchema):
    """The state of a service's releases in each of its environments."""

    releases: list[MatrixRelease]
    environments: list[MatrixEnvironment]
    has_more: bool = Field(description="Whether the service has releases that are not listed.")
    html_url: str


@router.get("/services/{slug}/matrix", response=ReleaseMatrixResponse, summary="Get the release matrix of a service")
def get_release_matrix(request: Request, slug: str) -> ReleaseMatrixResponse:
    """Lists the 6 latest releases and older ones that are in use, at most 12 in total, newest first."""
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    permissions.may_see_service_releases(request.actor, service).raise_if_denied()
    matrix = build_matrix(service, get_visibility(request.actor), permissions.get_release_visibility(request.actor))
    return ReleaseMatrixResponse(
        releases=[MatrixRelease.from_column(column) for column in matrix.columns],
        environments=[MatrixEnvironment.from_matrix_row(row) for row in matrix.rows],
        has_more=matrix.has_more,
        html_url=f"{get_service_url(service)}#release-matrix",
    )
