"""REST API for the pages that verification has learned."""

from __future__ import annotations

from typing import Self

from ninja import Router
from pydantic import Field

from apps.deployments import permissions
from apps.deployments.api import get_environment_or_404
from apps.deployments.models import Environment
from apps.health.definition import list_paths
from apps.health.learned_pages import PageHealth, PageKind, list_learned_pages, load_site
from apps.releases.verification.page_learning import adopt_learned_pages, remove_learned_page
from apps.web import rest_api
from apps.web.requests import Request

PATH = "/services/{slug}/environments/{name}/learned-pages"

router = Router(tags=["deployments"])


class LearnedPageEntry(rest_api.ResponseSchema):
    """A page that worked on a release, and the result of its last request."""

    path: str
    kind: PageKind = Field(description="`health` is the endpoint that the host declares.")
    state: PageHealth = Field(description="`absent` means removed, redirected or protected.")
    status: int | None = Field(description="The HTTP status. Null if there was no response.")


class LearnedPagesResponse(rest_api.ResponseSchema):
    """What verification requests in an environment."""

    monitored_paths: list[str] = Field(description="The paths of the synthetic checks.")
    pages: list[LearnedPageEntry] = Field(description="Empty if the environment lists its own paths.")
    removed_paths: list[str] = Field(description="These are never learned again.")

    @classmethod
    def from_environment(cls, environment: Environment) -> Self:
        return cls(
            monitored_paths=list_paths(environment) if environment.public_url else [],
            pages=[LearnedPageEntry.model_validate(page) for page in list_learned_pages(environment)],
            removed_paths=load_site(environment).removed_paths,
        )


class LearnedPageRemoval(rest_api.Body):
    """The learned page to remove."""

    path: str


@router.get(PATH, response=LearnedPagesResponse, summary="List an environment's learned pages")
def get_learned_pages(request: Request, slug: str, name: str) -> LearnedPagesResponse:
    """Verification learns pages where no paths are listed, and requests them around releases and rollbacks."""
    environment = get_environment_or_404(request, slug, name)
    permissions.may_see_releases(request.actor, environment).raise_if_denied()
    return LearnedPagesResponse.from_environment(environment)


@router.post(f"{PATH}/removals", response=LearnedPagesResponse, summary="Remove a learned page")
@rest_api.idempotent
def create_page_removal(request: Request, slug: str, name: str, body: LearnedPageRemoval) -> LearnedPagesResponse:
    """It is never learned again. Requires the `admin` scope. Returns 409 `page_not_learned` for another path."""
    rest_api.require_scope(request, rest_api.ADMIN)
    environment = get_environment_or_404(request, slug, name)
    remove_learned_page(environment, body.path, by=rest_api.require_person(request))
    return LearnedPagesResponse.from_environment(environment)


@router.post(f"{PATH}/adoption", response=LearnedPagesResponse, summary="Adopt the learned pages as monitored paths")
@rest_api.idempotent
def create_page_adoption(request: Request, slug: str, name: str) -> LearnedPagesResponse:
    """Changes the monitoring settings, which can suspend a pre-approval. Requires the `admin` scope.

    Returns 409 `no_learned_pages` if there are none.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    environment = adopt_learned_pages(get_environment_or_404(request, slug, name), by=rest_api.require_person(request))
    return LearnedPagesResponse.from_environment(environment)
