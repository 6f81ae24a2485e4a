"""Keeps background checks within the providers' rate limits, so that a rollback has enough requests left."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Greatest, Now
from django.utils import timezone

from apps.accounts.authentication import count_attempt, get_attempt_count
from apps.deployments.models import EnvironmentConnection
from apps.providers.connections import parse_findings
from apps.providers.models import Connection
from apps.readiness.context import CheckContext
from apps.readiness.models import EnvironmentReadiness
from apps.releases.tracking import load_quota
from rollback_portal.sdk.contract import ErrorCategory
from rollback_portal.sdk.outcomes import MAX_WAIT_SECONDS

POLLS_PER_CHECK = 8  # a check sends about as many requests to the host as this many polls
URGENT_RESERVE_SHARE = 0.5
BACKOFF = timedelta(seconds=MAX_WAIT_SECONDS)  # the longest Retry-After that the portal honours


@dataclass(frozen=True)
class HostingAccount:
    """An organisation's environments at one hosting provider. `provider` is "" for those without one."""

    organisation_id: UUID
    provider: str


@dataclass(frozen=True)
class Budget:
    """How many checks an account may start in each fixed window, across all workers."""

    check_count: int
    window_seconds: int


DEFAULT_BUDGET = Budget(check_count=60, window_seconds=60)


def get_budget(account: HostingAccount) -> Budget:
    """Return how many readiness checks fit into their share of the provider's rate limit."""
    quota = load_quota(account.organisation_id, account.provider)
    if quota is None:
        return DEFAULT_BUDGET
    # Providers declare only the cost of polling the live release, so estimate a check's cost from that.
    requests_per_check = POLLS_PER_CHECK * quota.limit.requests_per_poll
    check_count = int(quota.readiness_requests / requests_per_check)
    return Budget(max(check_count, 1), quota.limit.seconds)


def try_spend(account: HostingAccount, *, is_urgent: bool) -> bool:
    """Return whether a readiness check may run now within the provider's rate limit, and count it if so."""
    budget = get_budget(account)
    # A check that is not urgent must leave part of the budget for those that are.
    reserved_count = 0 if is_urgent else int(URGENT_RESERVE_SHARE * budget.check_count)
    key = f"readiness-budget:{account.organisation_id}:{account.provider}"
    allowed_count = budget.check_count - reserved_count
    if get_attempt_count(key) >= allowed_count:
        return False
    # Windows are aligned to the Unix epoch, and the counter expires when the current one ends.
    elapsed_seconds = timezone.now().timestamp() % budget.window_seconds
    rest_of_window = timedelta(seconds=budget.window_seconds - elapsed_seconds)
    spent_count = count_attempt(key, rest_of_window)
    # The read and the increment are not atomic, so check again in case other workers have used up the whole budget.
    return spent_count <= budget.check_count


def back_off_if_limited(context: CheckContext) -> None:
    """Postpone the background checks of every environment that shares a rate limit which this check has hit."""
    for link in context.environment.connections.select_related("connection"):
        if _was_rate_limited(context, link):
            _postpone_checks(link.connection)


def _was_rate_limited(context: CheckContext, link: EnvironmentConnection) -> bool:
    """Return whether any provider request made during this readiness check hit the connection's rate limit."""
    connection = link.connection
    categories: list[ErrorCategory | None] = []
    if link.role == "hosting" and context.host_report:
        categories.append(context.host_report.error_category)
    was_just_checked = connection.checked_at and connection.checked_at >= context.now  # `now` is when this check began
    if was_just_checked:
        categories += [finding.category for finding in parse_findings(connection.findings)]
    failed_reads = context.plan.failed_reads if context.plan else ()
    for failed_read in failed_reads:
        if failed_read.step["connection"]["id"] == str(connection.pk):
            categories.append(failed_read.cause.category)
    return ErrorCategory.RATE_LIMIT in categories or str(connection.pk) in context.rate_limited_ids


@transaction.atomic
def _postpone_checks(connection: Connection) -> None:
    """Delay the checks of environments that use this connection or are hosted by its provider.

    Locks the rows in ID order, to avoid deadlocks.
    """
    may_share_rate_limit = Q(connection=connection) | Q(role="hosting", connection__provider=connection.provider)
    links = EnvironmentConnection.objects.filter(may_share_rate_limit, organisation=connection.organisation_id)
    rows = EnvironmentReadiness.objects.filter(environment__in=links.values("environment"))
    locked_ids = rows.select_for_update(of=("self",), no_key=True).order_by("pk").values("pk")
    throttled_until = Greatest("throttled_until", Now() + BACKOFF)
    EnvironmentReadiness.objects.filter(pk__in=locked_ids).update(throttled_until=throttled_until)
