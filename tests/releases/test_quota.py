"""Background polling leaves a rollback enough of a hosting provider's rate limit."""

from datetime import timedelta

import pytest

from apps.core.clock import database_now
from apps.deployments.models import POLL_INTERVAL, Environment
from apps.readiness import rate_limits
from apps.readiness.rate_limits import Budget, HostingAccount
from apps.releases.targets import probe
from apps.releases.tracking import get_live_status, host_polling, poll_schedule
from apps.releases.tracking.quota import PROBE_INTERVAL, load_quota
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory

pytestmark = [pytest.mark.django_db, pytest.mark.core]


@pytest.fixture
def create_environments(simulators, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")

    def create(organisation, provider, count):
        for _ in range(count):
            hosting = ConnectionFactory(organisation=organisation, provider=provider, simulators=simulators)
            EnvironmentFactory(service__organisation=organisation, connections={"hosting": hosting})

    return create


def count_hourly_reads(due_field, interval):
    """Claim every environment, and return how many reads an hour the resulting schedule makes."""
    claimed_at = database_now()
    environments = poll_schedule.claim_due(due_field, interval)
    return sum(timedelta(hours=1) / (getattr(row, due_field) - claimed_at) for row in environments)


@pytest.mark.parametrize(
    ("provider", "reported_limit", "count", "hourly_requests"),
    [
        ("railway", 100, 1, 30),
        ("railway", 100, 3, 30),
        ("railway", 1000, 1, 88),  # the normal rate
        ("heroku", None, 1, 535),  # likewise
        ("heroku", None, 7, 3100),
    ],
)
def test_environments_of_an_account_share_its_limit(
    create_environments, provider, reported_limit, count, hourly_requests
):
    organisation = OrganisationFactory()
    create_environments(organisation, provider, count)
    if reported_limit:
        Environment.objects.update(host_report={"request_limit": reported_limit})

    polls = count_hourly_reads(host_polling.DUE_FIELD, POLL_INTERVAL)
    probes = count_hourly_reads(probe.DUE_FIELD, PROBE_INTERVAL)

    requests_per_poll = load_quota(organisation.pk, provider).limit.requests_per_poll
    assert (polls + 2 * probes) * requests_per_poll == pytest.approx(hourly_requests, rel=0.2)


def test_other_organisations_and_providers_are_not_counted(create_environments):
    organisation = OrganisationFactory()
    create_environments(organisation, "railway", 1)
    create_environments(organisation, "vercel", 1)
    create_environments(OrganisationFactory(), "railway", 1)
    assert load_quota(organisation.pk, "railway").environment_count == 1
    assert load_quota(organisation.pk, "vercel") is None


@pytest.mark.django_db(transaction=True)
def test_free_plan_is_polled_less_often_without_going_stale(create_environments):
    create_environments(OrganisationFactory(), "railway", 1)
    for _ in range(2):  # the first poll learns the limit
        Environment.objects.update(next_poll_at=None)
        assert host_polling.poll_due() == 1

    environment = host_polling.poll_host_now(Environment.objects.get())

    assert environment.host_state.min_poll_seconds == 175
    assert rate_limits.get_budget(HostingAccount(environment.organisation_id, "railway")) == Budget(2, 3600)
    assert get_live_status(environment, environment.live_seen_at + timedelta(seconds=180)).is_current
    assert get_live_status(environment, environment.live_seen_at + timedelta(seconds=200)).is_stale
