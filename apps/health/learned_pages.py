"""The pages that verification finds by itself where no paths are listed, and the results of requesting them.

Synthetic checks never request them, so each result stands until a release or a rollback is checked.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime
from enum import StrEnum
from uuid import UUID

from django.db import transaction
from django.db.models import F, OuterRef, Subquery
from pydantic import BaseModel

from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.health.definition import is_version_api, list_paths
from apps.health.models import LearnedSite
from rollback_portal.text import join_names

PAGES_SOURCE = "pages"
MAX_PAGES = 6
SINGLE_PAGE_WARNING = "Only one page could be checked, so synthetic checks miss a fault on any other page."


class PageKind(StrEnum):
    SIGN_IN = "sign_in"
    HEALTH = "health"  # the endpoint that the host declares
    LINK = "link"


class PageHealth(StrEnum):
    WORKING = "working"
    FLAKY = "flaky"  # a server error, but not when the request was repeated
    ERROR = "error"  # a server error, twice in a row if the page is known
    ABSENT = "absent"  # removed, redirected or protected
    UNKNOWN = "unknown"  # such as a timeout or a rate limit


class LearnedPage(BaseModel, frozen=True):
    """A page and its latest result. Stored as JSON under the field names."""

    path: str
    base_url: str = ""  # replaces the public URL, whose home page may redirect to "www." or HTTPS
    kind: PageKind = PageKind.LINK
    state: PageHealth = PageHealth.UNKNOWN
    status: int | None = None
    is_cached: bool = False  # so the response did not come from the release
    is_home: bool = False  # the monitored home page redirects to it
    is_duplicate: bool = False  # it is an application shell, or a copy of the home page
    is_known: bool = False  # it worked before; this and the next are set when it is stored
    had_error: bool = False  # at the last request before this one that had a result

    @property
    def is_regression(self) -> bool:
        return self.is_known and self.state is PageHealth.ERROR

    @property
    def is_unresolved(self) -> bool:
        """Whether it failed, and has not had another result since."""
        return self.is_regression or (self.is_known and self.had_error and self.state is PageHealth.UNKNOWN)

    @property
    def is_further_page(self) -> bool:
        return self.kind is not PageKind.HEALTH and not (self.is_home or self.is_duplicate or self.is_cached)


class PageCheck(BaseModel, frozen=True):
    """The latest result of each page, the most useful first. Stored as JSON under the field names."""

    at: datetime
    public_url: str
    pages: tuple[LearnedPage, ...] = ()
    request_count: int = 0


def learns_pages(environment: Environment) -> bool:
    return bool(environment.public_url) and not environment.monitoring.paths


def parse_pages(stored: Iterable[object]) -> list[LearnedPage]:
    return [LearnedPage.model_validate(row) for row in stored]


def load_site(environment: Environment, *, lock: bool = False) -> LearnedSite:
    """Return the environment's row, which may be unsaved. It has no pages if they belong to another public URL."""
    rows = LearnedSite.objects.filter(environment=environment)
    site = (rows.select_for_update(no_key=True) if lock else rows).first()
    site = site or LearnedSite(organisation_id=environment.organisation_id, environment=environment)
    if site.public_url != environment.public_url:
        site.pages = []
    return site


def list_learned_pages(environment: Environment) -> list[LearnedPage]:
    return parse_pages(load_site(environment).pages) if learns_pages(environment) else []


def save_pages(site: LearnedSite, pages: Iterable[LearnedPage]) -> None:
    """Replace the pages of a locked row, leaving out those that a user has removed."""
    remaining = [page for page in pages if page.path not in site.removed_paths]
    site.pages = [page.model_copy(update={"is_known": True}).model_dump(mode="json") for page in remaining]
    site.save()


def get_page_check(period: LivePeriod | None) -> PageCheck | None:
    return PageCheck.model_validate(period.pages) if period and period.pages else None


@transaction.atomic
def record_page_check(period: LivePeriod, check: PageCheck) -> PageCheck:
    """Compare a check with the learned pages, store it unless the period has ended, and return it."""
    environment = period.environment
    current = LivePeriod.objects.filter(pk=period.pk, ended_at=None)
    is_live = current.select_for_update(no_key=True).exists()
    site = load_site(environment, lock=True)
    learned = {page.path: page for page in parse_pages(site.pages)}
    # A rollback can bring back a page that never worked on its target, and that a later release repaired.
    first = get_page_check(period.deployment.live_periods.filter(pages__isnull=False).order_by("started_at").first())
    failed = [page for page in (first.pages if first else ()) if page.state is PageHealth.ERROR]
    never_worked = {page.path for page in failed if not page.is_known}
    pages = []
    for page in check.pages:
        if page.path in learned and page.path not in never_worked:
            page = page.model_copy(update={"is_known": True, "had_error": learned[page.path].is_unresolved})
            learned[page.path] = page
        pages.append(page)
    check = check.model_copy(update={"pages": tuple(pages)})
    if is_live and check.public_url == environment.public_url:
        current.update(pages=check.model_dump(mode="json"))
        if learned:
            save_pages(site, learned.values())
    return check


def learn_pages(environment: Environment, check: PageCheck) -> None:
    """Take the working pages of a release that shows no fault. Call it in a transaction."""
    if check.public_url != environment.public_url:
        return
    site = load_site(environment, lock=True)
    # A page that is busy, or that the next release has already broken, is not forgotten.
    pages = [
        page
        for page in check.pages
        if page.state is PageHealth.WORKING or (page.is_known and page.state is not PageHealth.ABSENT)
    ]
    site.public_url = environment.public_url
    save_pages(site, sorted(pages, key=lambda page: not page.is_unresolved)[:MAX_PAGES])


def accept_failing_pages(deployment: Deployment) -> None:
    """Forget the pages that fail on a known good deployment, until they work again. Call it in a transaction."""
    period = deployment.live_periods.filter(ended_at=None).select_for_update(no_key=True).first()
    if check := get_page_check(period):
        site = load_site(deployment.environment, lock=True)
        if failing := {page.path for page in check.pages if page.is_unresolved}:
            save_pages(site, (page for page in parse_pages(site.pages) if page.path not in failing))


def describe_errors(pages: Iterable[LearnedPage]) -> str:
    """Return a phrase such as "/login returned 500"."""
    return join_names(
        f"{page.path} returned {page.status if page.state is PageHealth.ERROR else 'a server error'}" for page in pages
    )


def list_single_page_ids(environments: Collection[Environment]) -> set[UUID]:
    """Return the environments in which verification can request only one distinct page. One query."""
    by_id = {environment.pk: environment for environment in environments if environment.public_url}
    site = LearnedSite.objects.filter(environment=OuterRef("pk"), public_url=OuterRef("public_url"))
    periods = LivePeriod.objects.filter(environment=OuterRef("pk"), ended_at=None)
    rows = Environment.objects.filter(pk__in=list(by_id)).values_list(
        "pk", Subquery(site.values("pages")), Subquery(periods.values_list(F("assets__shell_paths")))
    )
    single_ids = set()
    for pk, stored, shell_paths in rows:
        environment = by_id[pk]
        paths = {"" if path in (shell_paths or ()) else path for path in list_paths(environment)}
        learned = parse_pages(stored or ()) if learns_pages(environment) else []
        page_count = sum(page.is_further_page for page in learned) + (not is_version_api(environment))
        if len(paths) == 1 and page_count <= 1:
            single_ids.add(pk)
    return single_ids
