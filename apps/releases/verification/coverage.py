"""States what a passed verification rests on, and what it left out. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from django.utils.text import Truncator

from apps.deployments.models import PUBLIC_URL_SOURCE
from apps.health.assets import AssetCheck
from apps.health.fingerprints import HTML, JSON
from apps.health.learned_pages import SINGLE_PAGE_WARNING, LearnedPage, PageHealth, PageKind
from apps.health.models import VerificationSample
from apps.health.path_types import Fingerprint
from apps.health.probes import describe_shell
from apps.releases.verification.asset_assessment import list_asset_samples
from apps.releases.verification.findings import LIVE_TRAFFIC, Assessment, Status
from apps.releases.verification.page_assessment import list_page_checks
from rollback_portal.text import format_count, join_names

MAX_LABEL_LENGTH = 100  # of `Deployment.verification_coverage`
MAX_LENGTH_BEFORE_JOBS = 60  # leaves room in the label for the caveat about background jobs


@dataclass(frozen=True)
class Coverage:
    """What passed. A page returns HTML, and an API path JSON."""

    page_count: int = 0
    api_path_count: int = 0
    other_path_count: int = 0
    unmeasured_path_count: int = 0
    asset_count: int = 0
    unknown_asset_count: int = 0
    is_signed_in: bool = False
    has_live_traffic: bool = False
    has_smoke_test: bool = False
    has_workers: bool = False
    shell_warning: str = ""
    learned: Sequence[LearnedPage] = ()  # those that worked, except shells and copies of the home page
    unchecked_paths: Sequence[str] = ()  # of the learned pages without a clear response from the release

    @property
    def is_single_page(self) -> bool:
        """Whether the pass rests on one page. A health or version endpoint beside it is no second page."""
        if self.has_live_traffic or self.has_smoke_test:
            return False
        return self.page_count + self.api_path_count + self.other_path_count == 1 and self._all_page_count <= 1

    @property
    def _all_page_count(self) -> int:
        return self.page_count + sum(page.is_further_page for page in self.learned)

    @property
    def description(self) -> str:
        """The label, the learned pages by name, and what a pass on so little does not show."""
        sentences = [
            f"Coverage: {self._counts}.",
            f"Learned pages that worked: {join_names(page.path for page in self.learned)}." if self.learned else "",
            f"Cached or without a clear response: {join_names(self.unchecked_paths)}." if self.unchecked_paths else "",
            SINGLE_PAGE_WARNING if self.is_single_page else "",
            "" if self.has_smoke_test else self.shell_warning,
        ]
        return " ".join(filter(None, sentences))

    @property
    def label(self) -> str:
        """Such as "2 pages; no API and no sign-in; learned /pricing", with as many names as fit."""
        paths = [page.path for page in self.learned]
        labels = (f"{self._counts}; learned {join_names(paths, limit=limit)}" for limit in range(len(paths), 0, -1))
        return next((label for label in labels if len(label) <= MAX_LABEL_LENGTH), self._counts)

    @property
    def _counts(self) -> str:
        """Such as "1 page and 4 assets; no API and no sign-in"."""
        kinds = [page.kind for page in self.learned]
        counts = {
            "page": self._all_page_count,
            "API path": self.api_path_count,
            "other path" if self.page_count or self.api_path_count else "path": self.other_path_count,
            "health endpoint": kinds.count(PageKind.HEALTH),
            "asset": self.asset_count,
        }
        sources = {
            "signed-in requests": self.is_signed_in,
            LIVE_TRAFFIC: self.has_live_traffic,
            "smoke test": self.has_smoke_test,
        }
        covered = [format_count(count, noun) for noun, count in counts.items() if count]
        covered += [name for name, is_covered in sources.items() if is_covered]
        gaps = []
        if self.has_workers:  # a smoke test may queue a job, but the portal cannot tell
            gaps.append(f"background jobs not checked{' directly' if self.has_smoke_test else ''}")
        if unmeasured_count := self.unmeasured_path_count + len(self.unchecked_paths):
            gaps.append(f"{format_count(unmeasured_count, 'path')} not measured")
        if self.unknown_asset_count:
            gaps.append(f"{format_count(self.unknown_asset_count, 'asset')} not checked")
        if not self.has_live_traffic and not self.has_smoke_test:  # the portal cannot tell what those leave out
            if not self.api_path_count:
                gaps.append("no API")
            if not self.is_signed_in:
                gaps.append("no signed-in requests" if PageKind.SIGN_IN in kinds else "no sign-in")
        # A connection can pass a release although it counted only the portal's own requests.
        label = join_names(covered) or "synthetic checks"
        if self.has_workers:
            label = Truncator(label).chars(MAX_LENGTH_BEFORE_JOBS)
        return Truncator(f"{label}; {join_names(gaps)}" if gaps else label).chars(MAX_LABEL_LENGTH)


def measure_coverage(assessments: Sequence[Assessment], samples: Sequence[VerificationSample]) -> Coverage:
    """Count what passed. Paths that lead to the same page or return the same shell count once."""
    asset_samples = list_asset_samples(samples)
    assets = asset_samples[-1].check if asset_samples else AssetCheck()
    paths = [assessment for assessment in assessments if assessment.key.source == PUBLIC_URL_SOURCE]
    pages = {assessment.key.path: assessment.coverage for assessment in paths if assessment.status is Status.PASSED}
    observed = [sample for sample in samples if sample.path in pages and not sample.is_baseline]
    types = {row.path: Fingerprint.from_json(row.fingerprint).content_type for row in observed if row.fingerprint}
    types_by_page = {
        assets.shell_paths[0] if path in assets.shell_paths else page: types.get(path) for path, page in pages.items()
    }
    content_types = list(types_by_page.values())
    # A shell is the same for everyone, whatever credentials the request has.
    is_signed_in = any(row.is_signed_in and row.path not in assets.shell_paths for row in observed)
    checks = list_page_checks(samples)
    learned = [page for page in checks[-1].pages if not page.is_duplicate] if checks else []
    working = [page for page in learned if page.state is PageHealth.WORKING and not page.is_cached]
    unchecked = [
        page
        for page in learned
        if page not in working and page.state is not PageHealth.ABSENT and (page.is_known or page.is_cached)
    ]
    return Coverage(
        learned=working,
        unchecked_paths=[page.path for page in unchecked],
        page_count=content_types.count(HTML),
        api_path_count=content_types.count(JSON),
        other_path_count=sum(content_type not in (HTML, JSON) for content_type in content_types),
        unmeasured_path_count=len(paths) - len(pages),
        asset_count=assets.loaded_count,
        unknown_asset_count=len(assets.unknown_urls) + len(assets.over_limit_urls),
        is_signed_in=is_signed_in,
        has_live_traffic=any(row.status is Status.PASSED and row.coverage == LIVE_TRAFFIC for row in assessments),
        shell_warning=describe_shell(assets.shell_paths, len(paths), is_signed_in=is_signed_in),
    )
