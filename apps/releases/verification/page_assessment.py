"""Judges a release by its learned pages. They can fail a release, but never pass it. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import timedelta
from itertools import pairwise, takewhile

from apps.health.learned_pages import PAGES_SOURCE, LearnedPage, PageCheck, PageHealth, describe_errors
from apps.health.models import VerificationSample
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.samples import SeriesKey
from apps.releases.verification.findings import Assessment, Finding, Status
from apps.releases.verification.interruptions import MAX_INTERRUPTION

MIN_FAILED_CHECKS = 3
MIN_ERROR_DURATION = timedelta(seconds=30)
MIN_RELAPSES = 3
RECOVERY_CHECKS = 3
ERROR_STATES = (PageHealth.ERROR, PageHealth.FLAKY)


def list_page_checks(samples: Iterable[VerificationSample]) -> list[PageCheck]:
    return [PageCheck.model_validate(sample.pages) for sample in samples if sample.pages]


def list_suspect_paths(checks: Sequence[PageCheck]) -> set[str]:
    """Return the learned pages to request again, because it is not settled whether their errors persist."""
    paths = {page.path for page in checks[-1].pages if page.is_unresolved}
    recent = (page for check in checks[-RECOVERY_CHECKS:] for page in check.pages if page.is_known)
    flaky = {page.path for page in recent if page.state in ERROR_STATES}
    return paths | {path for path in flaky if _count_relapses(checks, path) < MIN_RELAPSES}


def assess_pages(checks: Sequence[PageCheck], *, is_final: bool) -> list[Assessment]:
    """Return an assessment for each page that counts against the release. `checks` are in time order."""
    findings = {page.path: _assess_page(page, checks, is_final=is_final) for page in checks[-1].pages if page.is_known}
    return [Assessment(SeriesKey(PAGES_SOURCE, path), finding) for path, finding in findings.items() if finding]


def _assess_page(page: LearnedPage, checks: Sequence[PageCheck], *, is_final: bool) -> Finding | None:
    error = describe_errors([page])
    if page.is_regression:
        failed = list(takewhile(lambda check: _get_state(check, page.path) is PageHealth.ERROR, reversed(checks)))
        duration = failed[0].at - failed[-1].at
        # Behind a cached home page, only these pages show a brief restart.
        is_restart = page.status in UNAVAILABLE_STATUSES and duration <= MAX_INTERRUPTION
        if len(failed) >= MIN_FAILED_CHECKS and duration >= MIN_ERROR_DURATION and not is_restart:
            return Finding(Status.FAILED, f"{error} in {len(failed)} checks in a row. It worked before.")
        # Before the window ends, a page that has only just broken is usually the switch to the next release.
        looks_faulty = len(failed) > 1 and (is_final or len(failed) == len(checks))
        explanation = f"{error}, but not for long enough to be sure."
        return Finding(Status.IN_DOUBT, explanation, looks_faulty=looks_faulty, may_resolve=True)
    if page.is_unresolved:
        return Finding(Status.IN_DOUBT, f"{error} earlier, and has given no clear response since.", may_resolve=True)
    if page.state is not PageHealth.ABSENT and _count_relapses(checks, page.path) >= MIN_RELAPSES:
        return Finding(Status.IN_DOUBT, f"{error} in some checks.", looks_faulty=True)
    return None


def _count_relapses(checks: Sequence[PageCheck], path: str) -> int:
    """Count how often the page began to fail. One unbroken outage counts once."""
    states = [PageHealth.WORKING, *(_get_state(check, path) for check in checks)]
    return sum(before is not PageHealth.ERROR and state in ERROR_STATES for before, state in pairwise(states))


def _get_state(check: PageCheck, path: str) -> PageHealth:
    return next((page.state for page in check.pages if page.path == path), PageHealth.UNKNOWN)
