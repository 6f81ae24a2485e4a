"""Read-only REST API for the releases of a service."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Self
from uuid import UUID

from django.db.models import Prefetch, QuerySet, prefetch_related_objects
from ninja import Query, Router
from pydantic import Field

from apps.accounts.permissions import filter_by_visibility
from apps.core.exceptions import NotFoundError
from apps.deployments import permissions
from apps.deployments.api import get_service_url
from apps.deployments.models import Deployment, Release, Service
from apps.releases.api.smoke_tests import router as smoke_test_router
from apps.releases.api.verification import router as verification_router
from apps.releases.identity import resolving
from apps.releases.verdicts import ROLLED_BACK, Verdict, VerdictKind, get_release_verdicts
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])
router.add_router("", verification_router)
router.add_router("", smoke_test_router)


class ReleaseDeployment(rest_api.ResponseSchema):
    """A deployment of a release."""

    id: UUID
    environment: str
    reference: str
    version: str
    deployed_at: datetime
    live: bool

    @classmethod
    def from_model(cls, deployment: Deployment) -> Self:
        return cls.from_row(
            deployment, environment=deployment.environment.name, live=deployment.environment.live_id == deployment.pk
        )


class ReleaseVerdict(rest_api.ResponseSchema):
    """A reason not to use a release, and the environment where it arose."""

    kind: VerdictKind
    environment: str | None = Field(description="Null if you may not see that environment.")
    service_wide: bool = Field(description="Whether it applies in every environment, or only in `environment`.")
    rolled_back_at: datetime | None
    text: str

    @classmethod
    def from_verdict(cls, verdict: Verdict, release: Release) -> Self:
        return cls(
            kind=verdict.kind,
            environment=None if verdict.is_redacted else verdict.environment.name,
            service_wide=verdict.is_service_wide,
            rolled_back_at=verdict.deployment.rolled_back_at if verdict.kind == ROLLED_BACK else None,
            text=f"{release.version} was {verdict.describe()}.",
        )


class ReleaseResponse(rest_api.ResponseSchema):
    """A service's code, identified by content. `version` is a label; `commit` and `image_digest` may be empty."""

    id: UUID
    service: str
    version: str
    commit: str
    image_digest: str
    first_deployed_at: datetime
    verdicts: list[ReleaseVerdict]
    deployments: list[ReleaseDeployment]
    html_url: str

    @classmethod
    def from_model(cls, release: Release, service: Service, verdicts: Sequence[Verdict]) -> Self:
        """Serialize a release with the verdicts against it, such as "rolled back" or "known bad"."""
        # A redacted verdict arose in an environment hidden from the viewer, so show it only if it applies everywhere.
        visible_verdicts = [verdict for verdict in verdicts if verdict.is_service_wide or not verdict.is_redacted]
        return cls.from_row(
            release,
            service=service.slug,
            verdicts=[ReleaseVerdict.from_verdict(verdict, release) for verdict in visible_verdicts],
            deployments=[ReleaseDeployment.from_model(deployment) for deployment in release.deployments.all()],
            html_url=get_service_url(service),
        )


@router.get("/services/{slug}/releases", response=rest_api.Page[ReleaseResponse], summary="List a service's releases")
def list_releases(request: Request, slug: str, listing: Query[rest_api.Listing]) -> rest_api.Page[ReleaseResponse]:
    """Newest first. Requires internal visibility or permission to register deployments."""
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    deployments = _get_visible_deployments(request, service)
    releases = service.releases.filter(pk__in=deployments.values("release"))
    page, cursor = rest_api.get_keyset_page(request, releases, order="-first_deployed_at")
    return rest_api.Page(items=_build_responses(request, page, service, deployments), next=cursor)


@router.get("/services/{slug}/releases/{release}", response=ReleaseResponse, summary="Get a release")
def get_release(request: Request, slug: str, release: str) -> ReleaseResponse:
    """`release` is an ID, a short or full commit hash, an image digest, a version or a deployment's reference.

    Returns 422 with `candidates` if it matches several releases.
    """
    service = rest_api.get_or_404(Service, request, slug__or_former=slug)
    deployments = _get_visible_deployments(request, service)
    releases = resolving.list_releases(resolving.find_deployments(deployments, release))
    if not releases:
        raise NotFoundError("Release not found.")
    if len(releases) > 1:
        raise resolving.build_ambiguity_error(release, releases, advice="Use the full commit hash or the ID.")
    return _build_responses(request, releases, service, deployments)[0]


def _get_visible_deployments(request: Request, service: Service) -> QuerySet[Deployment]:
    """Return the service's deployments that the caller may see. Raises ForbiddenError without access to any."""
    visibility = permissions.get_release_visibility(request.actor)
    # Access to one of the service's environments is enough. Otherwise, require access to the whole service.
    can_see_an_environment = service.pk in visibility.parent_services
    if not can_see_an_environment:
        permissions.may_see_releases(request.actor, service).raise_if_denied()
    return filter_by_visibility(service.deployments.all(), visibility)


def _build_responses(
    request: Request, releases: Sequence[Release], service: Service, deployments: QuerySet[Deployment]
) -> list[ReleaseResponse]:
    """Serialize the releases, each with those of its deployments that are in `deployments`.

    A verdict is a reason not to use a release, such as a rollback. Its environment is hidden from a caller who may not
    see that environment.
    """
    newest_first = deployments.select_related("environment").order_by("-deployed_at", "-pk")
    prefetch_related_objects(list(releases), Prefetch("deployments", newest_first))
    verdicts = get_release_verdicts(release.pk for release in releases)
    visibility = permissions.get_release_visibility(request.actor)
    responses = []
    for release in releases:
        redacted_verdicts = [verdict.redact(visibility) for verdict in verdicts.get(release.pk, [])]
        responses.append(ReleaseResponse.from_model(release, service, redacted_verdicts))
    return responses
