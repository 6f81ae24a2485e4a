"""Learns an environment's first pages, and lets an administrator remove or adopt pages.

Later pages come from each release's observation. The first ones cannot wait for that: the live release may be older
than the portal, and the next one may be noticed only once it serves.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.leases import Lease, process_due
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments import events, permissions
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import (
    change_environment,
    find_probe_route,
    get_environment_names,
    lock_environment,
    require_locked_active,
)
from apps.health.definition import list_paths
from apps.health.learned_pages import PageHealth, PageKind, list_learned_pages, load_site, parse_pages, save_pages
from apps.health.models import LearnedSite
from apps.health.probes import PageChecker
from apps.timeline.audit_log import record_event

BATCH_SIZE = 20
LEARNING_LEASE = timedelta(minutes=2)
MIN_RETRY_DELAY = timedelta(minutes=1)


def _filter_learning_environments() -> QuerySet[Environment]:
    return Environment.objects.filter(archived_at=None, probe_settings__paths__0__isnull=True).exclude(public_url="")


def get_new_sites() -> QuerySet[Environment]:
    sites = LearnedSite.objects.filter(environment=OuterRef("pk"), public_url=OuterRef("public_url"))
    return _filter_learning_environments().filter(~Exists(sites))


def get_due_sites(now: datetime | None = None) -> QuerySet[LearnedSite]:
    return LearnedSite.objects.filter(next_at__lte=now or Now(), environment__in=_filter_learning_environments())


@periodic_task("learn pages", interval_seconds=5, due=[get_new_sites, get_due_sites])
def learn_first_pages() -> None:
    """Look for the pages of each public URL once, and again if the site failed or its host has named an endpoint."""
    process_each(get_new_sites(), _schedule, limit=BATCH_SIZE)
    process_due(get_due_sites(database_now()).order_by("next_at"), "next_at", LEARNING_LEASE, _learn, limit=BATCH_SIZE)


@transaction.atomic
def _schedule(environment: Environment) -> None:
    environment = lock_environment(environment)
    site = load_site(environment, lock=True)
    if site.public_url != environment.public_url:
        site.public_url, site.next_at, site.retry_count = environment.public_url, database_now(), 0
        site.save()


def _learn(lease: Lease[LearnedSite]) -> None:
    environment = lease.row.environment
    checker = PageChecker(environment, find_probe_route(environment))
    pages = checker.discover([], lease.row.removed_paths)
    with transaction.atomic():
        site = lease.lock()
        if site is None or site.public_url != environment.public_url:
            return
        known = {page.path: page for page in parse_pages(site.pages)}
        working = [page for page in pages if page.state is PageHealth.WORKING and page.path not in known]
        if known:  # only an observation shows whether the live release is a better source
            working = [page for page in working if page.kind is PageKind.HEALTH]
        should_retry = not checker.is_complete and not known
        site.next_at = database_now() + MIN_RETRY_DELAY * 2**site.retry_count if should_retry else None
        site.retry_count += should_retry
        save_pages(site, [*known.values(), *working])


@transaction.atomic
def remove_learned_page(environment: Environment, path: str, *, by: Person) -> None:
    """Stop requesting a page, and never learn it again. A verdict that it caused stands.

    Raises ForbiddenError, ArchivedError, or ApplicationError unless it is a learned page.
    """
    permissions.may_manage_services(by).raise_if_denied()
    environment = lock_environment(environment)
    require_locked_active(environment)
    site = load_site(environment, lock=True)
    if path in site.removed_paths:
        return
    pages = list_learned_pages(environment)
    if all(page.path != path for page in pages):
        raise ApplicationError(
            "That is not a learned page. Nothing was changed. Reload the list.", code="page_not_learned"
        )
    site.removed_paths.append(path)
    save_pages(site, pages)
    record_event(events.LEARNED_PAGE_REMOVED, environment, by=by, path=path, **get_environment_names(environment))


def adopt_learned_pages(environment: Environment, *, by: Person) -> Environment:
    """Make the learned pages the environment's monitored paths, which is a change of its monitoring settings.

    Raises ForbiddenError, ArchivedError, or ApplicationError if there are none.
    """
    permissions.may_manage_services(by).raise_if_denied()
    # As a monitored path, a page that has been removed or protected would count as an outage.
    pages = [page for page in list_learned_pages(environment) if page.state is not PageHealth.ABSENT]
    if not pages:
        raise ApplicationError(
            f"{environment} has no learned pages to adopt. Nothing was changed. Enter its paths in its settings.",
            code="no_learned_pages",
        )
    paths = [*list_paths(environment), *(page.path for page in pages)]
    return change_environment(environment, by=by, monitoring=MonitoringChange(paths=paths))
