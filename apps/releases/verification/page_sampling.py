"""Decides when an observation requests its learned pages, and takes those requests out of its usual number."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Count, Sum

from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.health.learned_pages import LearnedPage, PageCheck, PageHealth, load_site, parse_pages
from apps.health.models import ReleaseObservation
from apps.health.probes import PageChecker, ProbeResult
from apps.health.window import Window
from apps.providers.runners import ProbeRoute
from apps.releases.verification.page_assessment import list_page_checks, list_suspect_paths

UNSAMPLED_CHECKS = 3  # paid for in advance: the window's last check, a rollback's, and the first search


@dataclass(frozen=True)
class PageSampler:
    """What is known before a sample. `owed_count` is how many requests the monitored path has yet to give up."""

    known: Sequence[LearnedPage]
    removed_paths: Sequence[str]
    checks: Sequence[PageCheck]
    owed_count: int

    @classmethod
    def load(cls, observation: ReleaseObservation, window: Window) -> PageSampler:
        site = load_site(observation.live_period.environment)
        samples = observation.samples.filter(source=PUBLIC_URL_SOURCE, is_baseline=False)
        checks = list_page_checks(samples.filter(pages__isnull=False).order_by("measured_at"))
        owed_count = sum(check.request_count for check in checks)
        if owed_count:
            totals = samples.aggregate(count=Count("pk"), requests=Sum("requests"))
            owed_count += UNSAMPLED_CHECKS * len(checks[-1].pages)
            owed_count -= totals["count"] * window.get_requests_per_path(1) - totals["requests"]
        return cls(parse_pages(site.pages), site.removed_paths, checks, max(owed_count, 0))

    def sample(
        self,
        environment: Environment,
        route: ProbeRoute | None,
        home: ProbeResult | None,
        window: Window,
        now: datetime,
    ) -> PageCheck | None:
        """Request every page at the start and the end of the window, and otherwise only those in doubt."""
        if not self.checks:
            checker = PageChecker(environment, route)
            return checker.build_check(checker.discover(self.known, self.removed_paths, home), now)
        latest = self.checks[-1]
        due_paths = list_suspect_paths(self.checks)
        if latest.at < window.end <= now:
            due_paths |= {page.path for page in latest.pages if page.is_known or page.state is PageHealth.WORKING}
        if not due_paths:
            return None
        checker = PageChecker(environment, route)
        pages = [page for page in latest.pages if page.path not in self.removed_paths]
        return checker.build_check([checker.request(page) if page.path in due_paths else page for page in pages], now)
