"""Doubling the data changes neither a page's query count nor a list's size.

Native selects are excluded from the size because they list every choice.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import timedelta
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from apps.accounts.models import Person
from apps.deployments.models import Environment, EnvironmentConnection
from apps.detection.models import AlertRule, Watch
from apps.incidents import lifecycle as incidents
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.providers.models import Connection
from apps.status_pages.models import Route, StatusPage, Subscription
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.benchmarks.page_reader import crawl_pages
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

FEW, MANY = 21, 42  # both are more than one page
PAGES = (
    "/", "/services/", "/services/?find=service", "/playbooks/", "/matrix/", "/drills/", "/people/",
    "/people/?find=person", "/people/access/", "/notification-rules/", "/automatic-rollbacks/",
    "/alert-rules/", "/status-page/", "/subscribers/", "/search/?q=service", "/search/?q=trouble",
    "/incident-metrics/performance/?by=service", "/release-verification/",
    "/message-templates/",
)  # fmt: skip
LISTS = (
    "services",
    "playbooks",
    "matrix",
    "drills/upcoming",
    "people",
    "notification-rules",
    "monitors",
    "subscribers",
)
PLAYBOOK = """version: 1
slug: playbook-{number}
name: Playbook {number}
drill_every_days: 30
decisions: [{{issue: Trouble {number}, wrong: [outage], severity: P1}}]
triggers: [{{signal: error_rate_percent, above: 5}}]
steps: [{{name: Look, check: {{path: /}}}}]
"""


def populate(host: Connection, count: int) -> None:
    """Grow the connection's organisation to `count` of each listed object."""
    organisation = host.organisation
    admin, now = Person.objects.get(organisation=organisation, name="Ada"), timezone.now()
    # Start at 10 so that all generated names have the same length.
    for number in range(Playbook.objects.filter(organisation=organisation).count() + 10, count + 10):
        PersonFactory(organisation=organisation, name=f"Person {number}", roles=["stakeholder"])
        environment = EnvironmentFactory(service=ServiceFactory(organisation=organisation, slug=f"service-{number}"))
        EnvironmentConnection.objects.create(
            organisation=organisation, environment=environment, role="hosting", connection=host
        )
        DeploymentFactory(environment=environment, version=f"v1.{number}.0", hours_ago=9, good=True)
        DeploymentFactory(environment=environment, version=f"v2.{number}.0", hours_ago=3)
        text = PLAYBOOK.format(number=number)
        playbook = playbooks.publish_built_in(organisation, text, parse(text), by=SYSTEM)
        common_fields: dict[str, Any] = {"organisation": organisation}
        deployed_at = environment.deployments.first().deployed_at
        Watch.objects.create(
            **common_fields,
            playbook=playbook,
            environment=environment,
            severity="P1",
            person=admin,
            next_check_at=deployed_at,
        )
        AlertRule.objects.create(**common_fields, environment=environment, severity="P1", labels={"team": str(number)})
        Route.objects.create(
            **common_fields, name=f"Route {number}", audience="public", connection=host, recipients=["a@b.example"]
        )
        Subscription.objects.create(
            **common_fields, email=f"reader{number}@example.com", requested_at=now, confirmed_at=now
        )
        incident = incidents.declare(
            organisation,
            by=admin,
            title=f"Trouble {number}",
            severity="P2",
            service=environment.service,
            environment=environment,
        )
        incidents.resolve(incident, by=admin, note="It is over.", anyway=True)


def measure_pages(client: Client, urls: Iterable[str]) -> dict[str, tuple[int, int]]:
    """Return the query count and size of each URL."""
    costs_by_url = {}
    for url in urls:
        with CaptureQueriesContext(connection) as captured:
            response = client.get(url)
        assert response.status_code == 200, url
        text = re.sub(rb"<select.*?</select>|\s+", b" ", response.content, flags=re.DOTALL)
        costs_by_url[url] = len(captured), len(text)
    return costs_by_url


def test_page_cost_does_not_grow_with_data(db: None, unreachable_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    organisation = OrganisationFactory()
    host = ConnectionFactory(organisation=organisation, base_url=unreachable_url)
    admin = PersonFactory(organisation=organisation, name="Ada", roles=["admin", "incident-commander", "founder"])
    StatusPage.objects.create(organisation=organisation, open=True)
    browser = Client()
    browser.force_login(admin.user)
    api_client = Client(headers=TokenFactory(person=admin).header)
    populate(host, FEW)
    environment = Environment.objects.filter(organisation=organisation).order_by("created_at")[0]
    incident = incidents.declare(
        organisation,
        by=admin,
        title="Now",
        severity="P1",
        service=environment.service,
        environment=environment,
        started_at=timezone.now() - timedelta(hours=1),
    )
    lists = [*PAGES, f"/rollbacks/advice/{incident.pk}/"]
    api_urls = [f"/api/v1/{name}?limit=20" for name in LISTS]
    pages = {*lists, *crawl_pages(browser, "/").values()}

    def all_costs() -> dict[str, tuple[int, int]]:
        measure_pages(browser, lists), measure_pages(api_client, api_urls)  # warm the caches
        return measure_pages(browser, pages) | measure_pages(api_client, api_urls)

    small = all_costs()
    populate(host, MANY)
    large = all_costs()
    # Query counts must be identical. Response sizes may grow by 5% plus 200 bytes.
    assert {name: queries for name, (queries, _) in large.items()} == {
        name: queries for name, (queries, _) in small.items()
    }
    sizes = {name: (small[name][1], large[name][1]) for name in [*lists, *api_urls]}
    assert {name: (old, new) for name, (old, new) in sizes.items() if new > 1.05 * old + 200} == {}
