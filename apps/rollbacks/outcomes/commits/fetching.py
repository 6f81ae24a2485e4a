"""Fetches queued comparisons from the code host, in a periodic task's own thread.

Claim (a short transaction) → fetch (no transaction) → store.
"""

from __future__ import annotations

from datetime import timedelta

from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.leases import Backoff, Lease, process_due
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import run_phases
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.registry import get_provider
from apps.rollbacks.models import Comparison
from apps.rollbacks.outcomes.commits.queue import (
    get_environments_without_comparison,
    get_proposals_without_comparison,
    get_repository_links,
    queue_comparisons,
)
from apps.rollbacks.states import ComparisonStatus
from rollback_portal.sdk.capabilities.commits import (
    MAX_COMMITS,
    Commit,
    CommitRange,
    PullRequest,
    SupportsCommitComparison,
    UnknownCommitError,
)
from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.outcomes import sanitise_text, sanitise_url

BATCH_SIZE = 5
LEASE_DURATION = timedelta(minutes=2)
BACKOFF = Backoff(15, 60, 120, 300, 900, 2400)  # together longer than an hourly rate limit


def get_due_comparisons() -> QuerySet[Comparison]:
    return Comparison.objects.filter(next_attempt_at__lte=Now())


@periodic_task(
    "fetch commit comparisons",
    interval_seconds=2,
    due=[get_due_comparisons, get_proposals_without_comparison, get_environments_without_comparison],
)
def fetch_due() -> int:
    """Queue the missing comparisons, fetch those that are due, and return how many were attempted."""
    run_phases(queue_comparisons)
    due = get_due_comparisons().order_by("attempt_count", "next_attempt_at")  # first attempts go before retries
    return len(process_due(due, "next_attempt_at", LEASE_DURATION, _fetch_and_store, limit=BATCH_SIZE))


def _fetch_and_store(lease: Lease[Comparison]) -> None:
    try:
        result = _fetch(lease.row)
    except UnknownCommitError as error:
        _store_failure(lease, ComparisonStatus.UNKNOWN_COMMIT, str(error))
    except (ProviderError, DecryptionError, EncryptionKeysError) as error:
        _store_failure(lease, ComparisonStatus.FAILED, str(error))
    except Exception:  # a bug in an adapter must not leave the comparison loading forever
        _store_failure(lease, ComparisonStatus.FAILED, "An internal error occurred. See the worker's log.")
        raise
    else:
        attempts = lease.row.attempt_count + 1
        lease.held.update(
            attempt_count=attempts, status=ComparisonStatus.READY, result=result, error="", next_attempt_at=None
        )


def _store_failure(lease: Lease[Comparison], status: ComparisonStatus, message: str) -> None:
    attempts = lease.row.attempt_count + 1
    next_attempt_at = None if BACKOFF.is_exhausted(attempts) else Now() + BACKOFF.get_delay(attempts)
    lease.held.update(attempt_count=attempts, status=status, error=message, next_attempt_at=next_attempt_at)


def _fetch(comparison: Comparison) -> dict[str, object]:
    """Ask the repository's provider which commits a rollback removes and adds, and return them as JSON data."""
    link = get_repository_links().filter(environment_id=comparison.environment_id).select_related("connection").first()
    if link is None:
        raise ProviderError("The repository was disconnected.")
    provider = get_provider(link.connection.provider)
    assert isinstance(provider, SupportsCommitComparison)
    config = load_config(link.connection)
    result = provider.compare_commits(config, comparison.live_commit, comparison.target_commit)
    return {
        "provider": provider.name,
        "pull_request_noun": sanitise_text(result.pull_request_noun),
        "removed": _serialize_range(result.removed),
        "added": _serialize_range(result.added),
    }


def _serialize_range(commit_range: CommitRange) -> dict[str, object]:
    return {
        "total": commit_range.total,
        "url": sanitise_url(commit_range.url),
        "commits": [_serialize_entry(commit) for commit in commit_range.commits[:MAX_COMMITS]],
        "pull_requests": [_serialize_entry(pull_request) for pull_request in commit_range.pull_requests[:MAX_COMMITS]],
        "pull_request_error": sanitise_text(commit_range.pull_request_error),
    }


def _serialize_entry(entry: Commit | PullRequest) -> dict[str, str]:
    """Serialize a commit or pull request. Anyone who can contribute to the repository controls its text."""
    names = ("sha" if isinstance(entry, Commit) else "reference", "title", "author")
    return {**{name: sanitise_text(getattr(entry, name)) for name in names}, "url": sanitise_url(entry.url)}
