"""Divides a hosting provider's rate limit, so that background work always leaves a rollback enough requests.

A connection does not identify the account of its credentials. All of an organisation's connections to one hosting
provider therefore count as one account, with the lowest limit that any of them has reported.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import timedelta
from uuid import UUID

from django.db.models import Count, IntegerField, Min
from django.db.models.fields.json import KT
from django.db.models.functions import Cast

from apps.deployments.models import POLL_INTERVAL, Environment
from apps.providers.registry import UnknownProviderError, get_provider
from rollback_portal.sdk.contract import RateLimit

PROBE_INTERVAL = timedelta(seconds=260)  # of targets; leaves time for readiness to show a deletion within five minutes
POLLS_PER_PROBE = 2  # it also lists the deployments
POLLS_PER_ROLLBACK = 250  # enough to plan one and follow a slow rollout
MAX_ROLLBACK_SHARE = 0.5
READINESS_SHARE = 0.2


@dataclass(frozen=True)
class AccountQuota:
    """A rate limit, and the environments that share it. `poll_interval` is how often each is normally polled."""

    limit: RateLimit
    environment_count: int
    poll_interval: timedelta

    @property
    def readiness_requests(self) -> float:
        """How many requests readiness checks may send in each of the limit's windows."""
        return READINESS_SHARE * self.limit.requests

    @property
    def slowdown(self) -> float:
        """The factor by which polls and target probes must be spaced out to fit into the rest. At least 1."""
        limit = self.limit
        reserved = min(POLLS_PER_ROLLBACK * limit.requests_per_poll, MAX_ROLLBACK_SHARE * limit.requests)
        window = timedelta(seconds=limit.seconds)
        polls_per_environment = window / self.poll_interval + POLLS_PER_PROBE * window / PROBE_INTERVAL
        polling_requests = self.environment_count * polls_per_environment * limit.requests_per_poll
        return max(polling_requests / (limit.requests - reserved - self.readiness_requests), 1)


def load_quota(organisation_id: UUID, provider_slug: str) -> AccountQuota | None:
    """Return the organisation's quota at a hosting provider, or None, without a query, if that declares no limit."""
    try:
        provider = get_provider(provider_slug)
    except UnknownProviderError:
        return None
    if provider.rate_limit is None:
        return None
    environments = Environment.objects.active().filter(
        organisation=organisation_id, connections__role="hosting", connections__connection__provider=provider_slug
    )
    totals = environments.aggregate(
        count=Count("pk"), reported_limit=Min(Cast(KT("host_report__request_limit"), IntegerField()))
    )
    limit = replace(provider.rate_limit, requests=totals["reported_limit"] or provider.rate_limit.requests)
    return AccountQuota(limit, totals["count"], max(POLL_INTERVAL, timedelta(seconds=provider.min_poll_seconds)))
