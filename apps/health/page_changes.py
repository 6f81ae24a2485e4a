"""Finds the paths that serve another page than the last good release did. Read-only."""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from itertools import takewhile
from operator import attrgetter
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Case, Exists, F, OuterRef, Q, QuerySet, When
from django.db.models.lookups import IsNull

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import MAX_PATH_LENGTH, Deployment, Environment, MonitoringHeaders
from apps.health.definition import list_paths
from apps.health.models import KnownPage, ProbeRound, UnrecognisedPage, VerificationSample
from apps.health.page_comparison import Variants, list_differences
from apps.health.path_types import Fingerprint
from apps.health.samples import group_by_series, to_response_samples

# How often in a row another page must be served. Less often, it may be a rare variant.
MIN_RESPONSES = 5
MIN_SPARSE_RESPONSES, MIN_SPARSE_DURATION = 3, timedelta(minutes=2)


@dataclass(frozen=True)
class PageChange:
    """`description` says what differs, in sentences that do not name the path."""

    path: str
    description: str


class PageKey(NamedTuple):
    environment_id: UUID
    path: str


def find_changes(
    environment: Environment, samples: Iterable[VerificationSample], deployment: Deployment | None = None
) -> dict[str, PageChange]:
    """Return the paths whose samples end on another page. `deployment` served them, by default the live one."""
    identified = sorted((sample for sample in samples if sample.fingerprint), key=attrgetter("measured_at"))
    known = load_known_variants(environment, deployment) if identified else {}
    changes = [find_change(known.get(key.path, ()), series) for key, series in group_by_series(identified).items()]
    return {change.path: change for change in changes if change}


def find_round_changes(environment: Environment, rounds: Iterable[ProbeRound]) -> dict[str, PageChange]:
    """Like `find_changes`, including responses that are not counted, such as a redirect to another site."""
    return find_changes(environment, to_response_samples(rounds))


def find_change(known: Variants, samples: Sequence[VerificationSample]) -> PageChange | None:
    """Return the change that one path's samples, which are in time order, end with. No I/O."""
    identified = [sample for sample in samples if sample.fingerprint or sample.page]
    differences = list_differences(known, list_fingerprints(identified))
    count = len(list(takewhile(bool, reversed(differences))))
    if not count:
        return None
    if count == len(identified) or is_sustained(count, identified[-1].measured_at - identified[-count].measured_at):
        return PageChange(identified[-1].path, differences[-1])
    return None


def is_sustained(response_count: int, duration: timedelta) -> bool:
    return response_count >= (MIN_SPARSE_RESPONSES if duration >= MIN_SPARSE_DURATION else MIN_RESPONSES)


def list_fingerprints(samples: Iterable[VerificationSample]) -> list[Fingerprint]:
    """Return the pages that the samples saw. Earlier versions stored only the final URL."""
    return [
        Fingerprint.from_json(sample.fingerprint)
        if sample.fingerprint
        else Fingerprint(sample.page, sample.was_redirected)
        for sample in samples
        if sample.fingerprint or sample.page
    ]


def drop_other_pages(known: Mapping[str, Variants], samples: Sequence[VerificationSample]) -> list[VerificationSample]:
    """Return the samples without those that measured another page than the known one. No I/O."""
    return [
        sample
        for sample in samples
        if not any(list_differences(known.get(sample.path, ()), list_fingerprints([sample])))
    ]


def load_known_variants(environment: Environment, deployment: Deployment | None = None) -> dict[str, Variants]:
    """Return the page that each path is expected to serve. One query."""
    return {key.path: list_variants(rows) for key, rows in load_known_pages([environment], deployment).items()}


def list_variants(rows: Iterable[KnownPage]) -> list[Fingerprint]:
    return [variant for row in rows for variant in row.variants]


def load_known_pages(
    environments: Collection[Environment], deployment: Deployment | None = None
) -> dict[PageKey, list[KnownPage]]:
    """Return each path's last accepted page, its page in the last good release, and then in `deployment`.

    `deployment` defaults to the live one, so a rollback may bring back the design that its target had. An acceptance
    outlasts a rollback of its release, because the fix has the same design. One query.
    """
    own_ids = (deployment.pk, deployment.release_id) if deployment else (None, None)
    rows_by_key = defaultdict(list)
    for row in _fetch_known_pages([environment.pk for environment in environments], *own_ids):
        rows_by_key[PageKey(row.environment_id, row.path)].append(row)
    return {key: _select_known_pages(rows) for key, rows in rows_by_key.items()}


def _select_known_pages(rows: Sequence[Any]) -> list[KnownPage]:
    """Select from one path's rows, which `_fetch_known_pages` has annotated."""
    oldest_first = sorted(rows, key=attrgetter("updated_at"))
    last_good = [row for row in oldest_first if row.is_own or row.is_good][-1:]
    own = [row for row in oldest_first if row.is_own][-1:]
    expected = own if own == last_good else last_good + own
    return [row for row in oldest_first if row.is_accepted and row not in expected] + expected


@compiled_query
def _fetch_known_pages(
    environment_ids: list[UUID], deployment_id: UUID | None, release_id: UUID | None
) -> QuerySet[KnownPage]:
    is_live = Q(deployment=F("environment__live")) | Q(deployment__release=F("environment__live__release"))
    is_own = Q(IsNull(deployment_id, True), is_live) | Q(deployment=deployment_id) | Q(deployment__release=release_id)
    is_good = Q(deployment__rolled_back_by="") & ~Q(deployment__good=False)
    return (
        KnownPage.objects.filter(_match_current_settings(environment_ids))
        .annotate(is_own=Case(When(is_own, then=True), default=False))
        .annotate(is_good=Case(When(is_good, then=True), default=False))
        .filter(Q(is_own=True) | Q(is_good=True) | Q(is_accepted=True))
        .order_by("environment_id", "path", "is_own", "is_accepted", "-updated_at")
        .distinct("environment_id", "path", "is_own", "is_accepted")
    )


def load_unrecognised_pages(environments: Collection[Environment]) -> dict[PageKey, UnrecognisedPage]:
    """Return the rows of the paths that are still monitored. One query."""
    return {
        PageKey(row.environment_id, row.path): row
        for row in _fetch_unrecognised_pages([environment.pk for environment in environments])
        if any(row.path == path[:MAX_PATH_LENGTH] for path in list_paths(row.environment))
    }


@compiled_query
def _fetch_unrecognised_pages(environment_ids: list[UUID]) -> QuerySet[UnrecognisedPage]:
    rows = UnrecognisedPage.objects.filter(_match_current_settings(environment_ids), environment__archived_at=None)
    return rows.select_related("environment").order_by("path")


def get_current_changes(environments: Collection[Environment]) -> dict[UUID, list[UnrecognisedPage]]:
    """Return the changed pages of each environment that has any, as last seen. One query."""
    changes = defaultdict(list)
    for row in load_unrecognised_pages(environments).values():
        if row.description:
            changes[row.environment_id].append(row)
    return dict(changes)


def compute_digest(changes: Iterable[UnrecognisedPage]) -> str:
    """Identify the changed pages, so that a user accepts only those that they were shown."""
    return hashlib.sha256(" ".join(f"{row.pk}:{row.revision}" for row in changes).encode()).hexdigest()


def _match_current_settings(environment_ids: list[UUID]) -> Q:
    """Match the pages that were requested with the current public URL and secret headers."""
    headers = MonitoringHeaders.objects.filter(environment=OuterRef("environment"))
    has_same_headers = Q(Exists(headers.filter(pk=OuterRef("headers_id")))) | Q(~Exists(headers), headers_id=None)
    return Q(match_ids("environment_id", environment_ids), has_same_headers, public_url=F("environment__public_url"))
