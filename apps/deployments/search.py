"""The search sources for services and releases."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Case, CharField, Func, QuerySet, Value, When
from django.db.models.functions import Collate, Left
from django.urls import reverse

from apps.accounts.permissions import Principal, filter_by_visibility
from apps.core.array_lookups import EqualsAny
from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment, Service, list_spellings
from apps.deployments.permissions import get_release_visibility, may_see_releases
from apps.web.search import ResultKind, SearchQuery, SearchResult, search_source

MAX_RECENT_RELEASES = 500  # searched by any word; older releases are found by version or commit
MAX_PREFIX_MATCHES = 1000
MAX_VERSION_WORDS = 3
COMMIT_RE = re.compile(r"[0-9a-f]{4,64}")
LAST_CHARACTER = "\U0010ffff"
TEXT_COLUMNS = ("version", "summary", "author", "reference")
FORMER_SLUGS = Func("former_slugs", Value(" "), function="array_to_string", output_field=CharField())
RESULT_FIELDS = ("version", "commit", "summary", "deployed_at", "service__slug", "service__name", "environment__name")


@search_source(ResultKind.SERVICE)
def search_services(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find services by name, slug or former slug. Archived ones are marked."""
    return [
        SearchResult(
            id=str(service.pk),
            title=service.name,
            url=reverse("releases:service", args=[service.slug]),
            detail=_describe_service(service),
        )
        for service in query.search_by_name(Service.objects.visible_to(viewer), "slug", FORMER_SLUGS)[:limit]
    ]


def _describe_service(service: Service) -> str:
    slug = "" if service.slug == service.name.lower() else service.slug
    return " · ".join(filter(None, (slug, "Archived" if service.archived_at else "")))


@search_source(ResultKind.RELEASE)
def search_releases(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find releases by version, commit, summary, author or reference: exact versions first, then the newest."""
    if not may_see_releases(viewer):
        return []
    visible = filter_by_visibility(Deployment.objects.visible_to(viewer), get_release_visibility(viewer))
    commits = [term for term in query.terms if COMMIT_RE.fullmatch(term)]
    versions = _list_version_spellings(query.text)

    columns = _list_search_columns(versions, commits)

    # To bound the cost, search only the recent releases and those whose version or commit matches by prefix.
    recent_ids, *prefix_match_ids = _iter_candidate_ids(visible, versions, commits)
    candidate_ids = recent_ids.union(*prefix_match_ids, all=True)
    # `pk = ANY(ARRAY(subquery))` makes Postgres select the candidates first. With IN, it may search every release.
    is_candidate = EqualsAny("pk", ArraySubquery(candidate_ids))
    exact_versions_first = Case(When(version__in=versions, then=0), default=1)
    releases = (
        Deployment.objects.filter(is_candidate, query.matches_columns(*columns))
        .select_related("service", "environment")
        .only(*RESULT_FIELDS)
        .order_by(exact_versions_first, "-deployed_at")
    )
    return [_build_release_result(release) for release in releases[:limit]]


def _list_search_columns(versions: list[str], commits: list[str]) -> list[str | Left]:
    """Return the columns to search, given the query's words that look like versions or commit hashes."""
    columns: list[str | Left] = [*TEXT_COLUMNS]
    columns += [Left("commit", len(commit)) for commit in commits]  # a commit matches only by its prefix
    # Allow queries such as "api 1.2.0". A service name alone must not match, as it would list all of its releases.
    if versions or commits:
        columns += ["service__slug", "service__name", "environment__name"]
    return columns


def _list_version_spellings(text: str) -> list[str]:
    """Return the variants (such as "1.2" and "v1.2") of the first few words that have a digit and may be versions."""
    words_with_digits = [word for word in text.split() if any(char.isdecimal() for char in word)]
    spellings: set[str] = set()
    for word in words_with_digits[:MAX_VERSION_WORDS]:
        spellings.update(list_spellings(word))
        spellings.add(word.lower())
    return sorted(spellings)


def _iter_candidate_ids(
    releases: QuerySet[Deployment], versions: list[str], commits: list[str]
) -> Iterator[QuerySet[Deployment, Mapping[str, object]]]:
    """Yield bounded ID queries: the recent releases, then prefix matches for each version and for the first commit."""
    yield releases.order_by("-deployed_at").values("pk")[:MAX_RECENT_RELEASES]
    prefixes_by_column = {"version": versions, "commit": commits[:1]}
    for column, prefixes in prefixes_by_column.items():
        for prefix in prefixes:
            # This range in byte order ("C") is equivalent to `startswith`. Under row-level security, LIKE and full-text
            # search cannot use an index, because they are not leakproof.
            matches = releases.alias(key=Collate(column, "C")).filter(key__gte=prefix, key__lt=prefix + LAST_CHARACTER)
            yield matches.order_by("key").values("pk")[:MAX_PREFIX_MATCHES]


def _build_release_result(release: Deployment) -> SearchResult:
    location = f"{release.service.name} / {release.environment.name}"
    return SearchResult(
        id=str(release.pk),
        title=release.version,
        url=release.history_url,
        detail=" · ".join(filter(None, (location, release.commit[:SHORT_COMMIT_LENGTH], release.summary))),
        timestamp=release.deployed_at,
    )
