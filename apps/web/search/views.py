"""The search page and the command palette's results."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.core.exceptions import InvalidInputError
from apps.web.requests import Request
from apps.web.search.query import parse_query
from apps.web.search.registry import DEFAULT_LIMIT, MAX_LIMIT, ResultKind, search


@require_GET
def search_page(request: Request) -> HttpResponse:
    """Show the first results of each kind, or more results of one kind."""
    return _render_results(request, "web/search/search.html")


@require_GET
def palette_results(request: Request) -> HttpResponse:
    """Render the same results as the options of the command palette."""
    return _render_results(request, "web/search/_palette_results.html")


def _render_results(request: Request, template: str) -> HttpResponse:
    text = request.GET.get("q", "")
    kind = request.GET.get("kind", "")
    if kind not in ResultKind.values:
        kind = ""  # search all kinds
    try:
        query = parse_query(text)
    except InvalidInputError as error:
        return render(request, template, {"query": text, "error": str(error)}, status=422)
    groups = search(request.person, query, kind=kind, limit=MAX_LIMIT if kind else DEFAULT_LIMIT)
    return render(request, template, {"query": query.text, "kind": kind, "groups": groups})
