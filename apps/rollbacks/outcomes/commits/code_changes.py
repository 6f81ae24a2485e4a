"""What is known about the code changes between two deployments, for pages, the API and notifications."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from django.utils import timezone

from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Deployment
from apps.releases.identity import ReleaseIdentity, has_same_build
from apps.rollbacks.models import Comparison, Rollback
from apps.rollbacks.outcomes.commits.queue import MAX_PROPOSAL_AGE, get_repository_links, get_sha
from apps.rollbacks.planning.effects import list_switch_steps
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import ComparisonStatus
from rollback_portal.text import pluralise

DIRECTION_VERBS = {"removed": "removes", "added": "adds"}
STATUS_MESSAGES = {
    ComparisonStatus.LOADING: "Loading the commits from the repository.",
    ComparisonStatus.SAME_COMMIT: "No code changes.",
    ComparisonStatus.NO_REPOSITORY: "No repository is connected to this environment, so the commits are not listed.",
    ComparisonStatus.NOT_FETCHED: "The commits were not fetched for this run.",
}
ERROR_PREFIXES = {
    ComparisonStatus.UNKNOWN_COMMIT: "Commit unknown.",
    ComparisonStatus.FAILED: "Could not fetch the commits.",
}


@dataclass(frozen=True)
class CodeChanges:
    """The commits that replacing `live` with `target` removes and adds. `result` is set once the status is ready."""

    live: Deployment
    target: Deployment
    status: ComparisonStatus
    result: dict[str, Any] | None = None
    error: str = ""
    will_retry: bool = False

    @property
    def ranges(self) -> list[dict[str, Any]]:
        """The non-empty commit ranges, each with its `direction` (removed or added) and the matching `verb`."""
        result = self.result
        if result is None:
            return []
        return [
            {**result[name], "direction": name, "verb": verb}
            for name, verb in DIRECTION_VERBS.items()
            if result[name]["total"]
        ]

    @property
    def url(self) -> str:
        """The URL of the comparison at the code host, or ""."""
        return next((str(commit_range["url"]) for commit_range in self.ranges), "")

    @property
    def summary(self) -> str:
        """A sentence with the number of commits and pull requests, or the reason why the comparison is unavailable.

        The summary of a successful comparison contains no text from the repository.
        """
        if self.result is None:
            return STATUS_MESSAGES.get(self.status) or f"{ERROR_PREFIXES[self.status]} {self.error}"
        clauses = [_describe_range(commit_range, self.result["pull_request_noun"]) for commit_range in self.ranges]
        if not clauses:
            return STATUS_MESSAGES[ComparisonStatus.SAME_COMMIT]
        live, target = self.live.get_name_beside(self.target), self.target.get_name_beside(self.live)
        return f"Replacing {live} with {target} {' and '.join(clauses)}."

    @property
    def summary_with_url(self) -> str:
        """The summary and the comparison's URL on one line, for plain text."""
        return f"{self.summary} {self.url}".rstrip()

    @property
    def deployments(self) -> list[Deployment]:
        return [self.live, self.target]


def find_code_changes(live: Deployment, target: Deployment, *, is_queued: bool = True) -> CodeChanges:
    """Return the stored comparison of two deployments, or why there is none. At most two queries.

    `is_queued` tells whether a missing comparison will be fetched.
    """
    live_sha = get_sha(live)
    target_sha = get_sha(target)
    if not live_sha or not target_sha:
        if live != target and has_same_build(live, target):  # a configuration change may carry no commit
            return CodeChanges(live, target, ComparisonStatus.SAME_COMMIT)
        versions = " or ".join(dict.fromkeys(row.version for row in (live, target) if not get_sha(row)))
        return CodeChanges(
            live, target, ComparisonStatus.UNKNOWN_COMMIT, error=f"No commit SHA is recorded for {versions}."
        )
    if ReleaseIdentity(commit=live_sha).has_recorded_commit(target_sha):
        return CodeChanges(live, target, ComparisonStatus.SAME_COMMIT)

    comparison = Comparison.objects.filter(
        service_id=target.service_id, live_commit=live_sha, target_commit=target_sha
    ).first()
    if comparison and comparison.status == ComparisonStatus.READY:
        return CodeChanges(live, target, ComparisonStatus.READY, comparison.result)
    if not get_repository_links().filter(environment_id=target.environment_id).exists():
        return CodeChanges(live, target, ComparisonStatus.NO_REPOSITORY)
    if comparison is None:
        return CodeChanges(live, target, ComparisonStatus.LOADING if is_queued else ComparisonStatus.NOT_FETCHED)
    will_retry = bool(comparison.error and comparison.next_attempt_at)
    return CodeChanges(live, target, ComparisonStatus(comparison.status), error=comparison.error, will_retry=will_retry)


def get_code_changes(rollback: Rollback) -> CodeChanges | None:
    """Return a run's code changes, or None if it replaces no release. Reads `previous`, `target` and `plan`."""
    if rollback.previous is None or not replaces_release(rollback):
        return None
    # The worker fetches comparisons only for recent proposals.
    is_queued = timezone.now() - rollback.proposed_at < MAX_PROPOSAL_AGE
    return find_code_changes(rollback.previous, rollback.target, is_queued=is_queued)


def find_fetched_changes(approval_request: ApprovalRequest) -> CodeChanges | None:
    """Return the code changes of the run that an approval request starts, if they have been fetched."""
    if approval_request.subject_kind != "plan":
        return None
    rollbacks = Rollback.objects.filter(plan_id=approval_request.subject_id, approval_request=approval_request)
    rollback = rollbacks.select_related("previous", "target", "plan").first()
    code_changes = get_code_changes(rollback) if rollback else None
    return code_changes if code_changes and code_changes.result else None


def replaces_release(rollback: Rollback) -> bool:
    """Return True if the run switches from a known release to its target."""
    return rollback.previous_id not in (None, rollback.target_id) and bool(list_switch_steps(load_plan(rollback)))


def _describe_range(commit_range: dict[str, Any], pull_request_noun: str) -> str:
    """Return a clause such as "removes 12 commits (at least 3 pull requests)"."""
    clause = f"{commit_range['verb']} {_format_count(commit_range['total'], 'commit')}"
    if not commit_range["pull_requests"]:
        return clause
    is_truncated = commit_range["total"] > len(commit_range["commits"])
    pull_request_count = _format_count(len(commit_range["pull_requests"]), pull_request_noun)
    if is_truncated or commit_range["pull_request_error"]:
        return f"{clause} (at least {pull_request_count})"
    return f"{clause} ({pull_request_count})"


def _format_count(count: int, noun: str) -> str:
    return f"{count:,} {pluralise(count, noun)}"
