"""What a page costs does not depend on how much there is: with twice as much the same queries, and a list's same bytes.

Native selects are left out of the bytes: they list what can be chosen, and are no lists to look through.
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
from apps.communications.models import Route, StatusPage, Subscription
from apps.deployments.models import Environment, EnvironmentConnection
from apps.detection.models import AlertRule, Watch
from apps.incidents import lifecycle as incidents
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.benchmarks.page_reader import reached
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

FEW, MANY = 21, 42  # both are more than one page
PAGES = (
    "/", "/services/", "/services/?find=service", "/playbooks/", "/matrix/", "/drills/", "/people/",
    "/people/?find=person", "/people/access/", "/routes/", "/signals/", "/status-page/", "/subscribers/",
    "/figures/?by=service",
)  # fmt: skip
LISTS = ("services", "playbooks", "matrix", "drills/coming", "people", "routes", "watches", "subscribers")
PLAYBOOK = """version: 1
slug: playbook-{number}
name: Playbook {number}
drill_every_days: 30
decisions: [{{issue: Trouble {number}, wrong: [outage], severity: P1}}]
triggers: [{{signal: error_rate_percent, above: 5}}]
steps: [{{name: Look, check: {{path: /}}}}]
"""


def grow(host: Connection, until: int) -> None:
    """Let the organisation of that host have so many of everything that is listed."""
    organisation = host.organisation
    admin, now = Person.objects.get(organisation=organisation, name="Ada"), timezone.now()
    for number in range(Playbook.objects.filter(organisation=organisation).count() + 10, until + 10):
        PersonFactory(organisation=organisation, name=f"Person {number}", roles=["stakeholder"])
        place = EnvironmentFactory(service=ServiceFactory(organisation=organisation, slug=f"service-{number}"))
        EnvironmentConnection.objects.create(
            organisation=organisation, environment=place, role="hosting", connection=host
        )
        DeploymentFactory(environment=place, version=f"v1.{number}.0", hours_ago=9, good=True)
        DeploymentFactory(environment=place, version=f"v2.{number}.0", hours_ago=3)
        text = PLAYBOOK.format(number=number)
        book = playbooks.keep_shipped(organisation, text, parse(text), by=SYSTEM)
        of: dict[str, Any] = {"organisation": organisation}
        at = place.deployments.first().deployed_at
        Watch.objects.create(**of, playbook=book, environment=place, severity="P1", person=admin, look_at=at)
        AlertRule.objects.create(**of, environment=place, severity="P1", labels={"team": str(number)})
        Route.objects.create(
            **of, name=f"Route {number}", audience="public", connection=host, recipients=["a@b.example"]
        )
        Subscription.objects.create(**of, address=f"reader{number}@example.com", asked_at=now, confirmed_at=now)
        incident = incidents.declare(
            organisation, by=admin, title=f"Trouble {number}", severity="P2", service=place.service, environment=place
        )
        incidents.resolve(incident, by=admin, note="It is over.", anyway=True)


def costs(reader: Client, addresses: Iterable[str]) -> dict[str, tuple[int, int]]:
    """Return the queries and the bytes of each address."""
    found = {}
    for address in addresses:
        with CaptureQueriesContext(connection) as asked:
            answer = reader.get(address)
        assert answer.status_code == 200, address
        text = re.sub(rb"<select.*?</select>|\s+", b" ", answer.content, flags=re.DOTALL)
        found[address] = len(asked), len(text)
    return found


def test_a_page_costs_the_same_however_much_there_is(db: None, nobody: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    organisation = OrganisationFactory()
    host = ConnectionFactory(organisation=organisation, base_url=nobody)
    admin = PersonFactory(organisation=organisation, name="Ada", roles=["admin", "incident-commander", "founder"])
    StatusPage.objects.create(organisation=organisation, open=True)
    browser = Client()
    browser.force_login(admin.user)
    program = Client(headers=TokenFactory(person=admin).header)
    grow(host, FEW)
    trouble = Environment.objects.filter(organisation=organisation).order_by("created_at")[0]
    incident = incidents.declare(
        organisation, by=admin, title="Now", severity="P1", service=trouble.service, environment=trouble,
        started_at=timezone.now() - timedelta(hours=1),
    )  # fmt: skip
    lists = [*PAGES, f"/rollbacks/advice/{incident.pk}/"]
    answers = [f"/api/v1/{name}?limit=20" for name in LISTS]
    pages = {*lists, *reached(browser, "/").values()}

    def all_costs() -> dict[str, tuple[int, int]]:
        costs(browser, lists), costs(program, answers)  # what is read once and kept
        return costs(browser, pages) | costs(program, answers)

    small = all_costs()
    grow(host, MANY)
    large = all_costs()
    assert {name: queries for name, (queries, _) in large.items()} == {
        name: queries for name, (queries, _) in small.items()
    }
    sizes = {name: (small[name][1], large[name][1]) for name in [*lists, *answers]}
    assert {name: (old, new) for name, (old, new) in sizes.items() if new > 1.05 * old + 200} == {}
