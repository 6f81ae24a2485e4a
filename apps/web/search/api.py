"""Search API."""

from __future__ import annotations

from typing import Annotated, Self

from django.conf import settings
from ninja import Field, Query, Router

from apps.web import rest_api
from apps.web.requests import Request
from apps.web.search.query import MAX_QUERY_LENGTH, parse_query
from apps.web.search.registry import DEFAULT_LIMIT, MAX_LIMIT, ResultGroup, ResultKind, SearchResult, search

router = Router(tags=["search"])


class SearchParameters(rest_api.Body):
    """What to search for."""

    q: str = Field("", description=f"Words, a reference, a version or a commit. Up to {MAX_QUERY_LENGTH} characters.")
    kind: Annotated[str, rest_api.OneOf(ResultKind)] | None = Field(None, description="Return only this kind.")
    limit: int = Field(DEFAULT_LIMIT, ge=1, le=MAX_LIMIT, description="Number of results of each kind.")


class SearchItem(rest_api.ResponseSchema):
    """A link to an object or a page."""

    id: str | None
    reference: str | None = Field(description="A short identifier, such as INC-7.")
    title: str
    detail: str
    excerpt: str | None = Field(description="The source and part of the text that matched, unless the title did.")
    severity: str | None
    state: str | None
    timestamp: rest_api.PreciseTimestamp | None
    html_url: str

    @classmethod
    def from_result(cls, result: SearchResult) -> Self:
        return cls.from_row(
            result,
            id=result.id or None,
            reference=result.reference or None,
            excerpt=result.excerpt or None,
            severity=result.severity or None,
            state=result.state or None,
            html_url=settings.BASE_URL + result.url,
        )


class SearchGroup(rest_api.ResponseSchema):
    """The first results of one kind."""

    kind: ResultKind
    items: list[SearchItem]
    has_more: bool

    @classmethod
    def from_group(cls, group: ResultGroup) -> Self:
        items = [SearchItem.from_result(result) for result in group.results]
        return cls(kind=group.kind, items=items, has_more=group.has_more)


class SearchResponse(rest_api.ResponseSchema):
    """Search results by kind."""

    groups: list[SearchGroup]


@router.get("/search", response=SearchResponse, summary="Search")
def get_search_results(request: Request, parameters: Query[SearchParameters]) -> SearchResponse:
    """Returns `groups` of results by kind, exact matches first. Only what the caller may read is searched.

    Without `q`, returns the main actions, the active incidents and the pages.
    """
    groups = search(request.actor, parse_query(parameters.q), kind=parameters.kind or "", limit=parameters.limit)
    return SearchResponse(groups=[SearchGroup.from_group(group) for group in groups])
