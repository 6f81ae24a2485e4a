"""Search API."""

from __future__ import annotations

from typing import Annotated, Any

from django.conf import settings
from ninja import Field, Query, Router

from apps.accounts import rest_api
from apps.accounts.pickers.picker import MAX_QUERY_LENGTH
from apps.accounts.requests import Request
from apps.accounts.search.query import parse_query
from apps.accounts.search.registry import DEFAULT_LIMIT, MAX_LIMIT, ResultKind, SearchResult, search
from apps.timeline.entries import format_timestamp

router = Router(tags=["search"])


class SearchParameters(rest_api.Body):
    """What to search for."""

    q: str = Field("", description=f"Words, a reference, a version or a commit. Up to {MAX_QUERY_LENGTH} characters.")
    kind: Annotated[str, rest_api.OneOf(ResultKind)] | None = Field(None, description="Return only this kind.")
    limit: int = Field(DEFAULT_LIMIT, ge=1, le=MAX_LIMIT, description="Number of results of each kind.")


@router.get("/search", response=dict, summary="Search")
def get_search_results(request: Request, parameters: Query[SearchParameters]) -> dict[str, Any]:
    """Returns `groups` of results by kind, exact matches first. Only what the caller may read is searched.

    Without `q`, returns the main actions, the active incidents and the pages.
    """
    groups = search(request.actor, parse_query(parameters.q), kind=parameters.kind or "", limit=parameters.limit)
    return {
        "groups": [
            {"kind": group.kind, "items": list(map(_serialize_result, group.results)), "has_more": group.has_more}
            for group in groups
        ]
    }


def _serialize_result(result: SearchResult) -> dict[str, Any]:
    return {
        "id": result.id or None,
        "reference": result.reference or None,
        "title": result.title,
        "detail": result.detail,
        "severity": result.severity or None,
        "state": result.state or None,
        "timestamp": format_timestamp(result.timestamp),
        "html_url": settings.BASE_URL + result.url,
    }
