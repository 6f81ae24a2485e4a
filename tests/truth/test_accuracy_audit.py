"""Short accuracy audit: one poll after each change at the provider, every claim is correct."""

from __future__ import annotations

import random
from typing import Any

import pytest
from django.test import Client

from apps.deployments.models import Environment
from apps.releases.tracking import host_polling
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import sign_in
from tests.truth.audit import Audit
from tests.truth.claims import collect_claims
from tests.truth.world import SimulatedProject

CHANGE_COUNT = 12
SEED = 581230969  # includes a rolling release back to an earlier deployment


@pytest.mark.django_db
def test_pages_and_api_match_provider_state_after_random_changes(
    simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    team = OrganisationFactory(slug="motion-mavericks")
    person = PersonFactory(organisation=team, roles=["incident-commander"])
    connection = ConnectionFactory(organisation=team, simulators=simulators)
    EnvironmentFactory(service=ServiceFactory(organisation=team, slug="portal"), connections={"hosting": connection})
    api_client, browser = Client(headers=TokenFactory(person=person, scopes=("read",)).header), sign_in(person)
    # `changed_at` is far in the past, so a wrong claim counts as false instead of stale.
    world, audit = SimulatedProject(simulators, "prj_portal", random.Random(SEED)), Audit(changed_at=-1000.0)
    history = []

    def get_json(path: str) -> Any:
        return api_client.get(path).json()

    def get_page(path: str) -> str:
        return browser.get(path).content.decode()

    for _ in range(CHANGE_COUNT):
        history.append(world.make_random_change())
        Environment.objects.update(next_poll_at=None)
        host_polling.poll_due()
        for claim in collect_claims(get_json, get_page, world.get_state, "portal"):
            audit.record(claim, 0.0)
        assert not audit.false_claims, (history, audit.false_claims)
    assert audit.claim_count > CHANGE_COUNT * 9
    assert audit.unknown_count == 0
