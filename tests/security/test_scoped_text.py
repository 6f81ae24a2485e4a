"""A user of one service reads nothing about a hidden service that shares an account and an incident with it."""

from __future__ import annotations

from importlib import import_module
from typing import Any

import pytest
from django.db import connection as database

from apps.accounts.models import Person
from apps.accounts.permission_codes import ALL_PERMISSIONS, SEE
from apps.accounts.permissions import filter_visible_to, get_scope
from apps.communications.approvals.approval_notifications import notify_approvers
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Environment
from apps.incidents.impact import scope
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.notifications.people.messages import REDACTED_TEXT
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.support.routes import fetch_all_pages
from tests.accounts.support.visibility import create_shop_only_person
from tests.deployments.factories import ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, scenario
from tests.rollbacks.support.two_person_rule import create_twin_environment, propose_in
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]
CANARIES = ("takeover", "due diligence")


@pytest.fixture
def shop(scenario: Scenario) -> Environment:
    """A staging environment that uses the hosting account of the hidden service, which is renamed to a canary."""
    hidden_service = scenario.environment.service
    hidden_service.slug, hidden_service.name = "takeover", "Takeover"
    hidden_service.save()
    hosting = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    service = ServiceFactory(organisation=scenario.organisation, slug="shop", name="Shop")
    return create_twin_environment(scenario, hosting, service=service)


@pytest.fixture
def nell(scenario: Scenario, shop: Environment) -> Person:
    """A user who sees only the shop, but has every other permission."""
    return create_shop_only_person(scenario, shop, set(ALL_PERMISSIONS - {SEE}))


def is_blocked(run: Rollback) -> bool:
    return Event.objects.filter(subject_id=str(run.pk), kind="rollback.held_by_reach").exists()


def test_no_route_names_a_hidden_service(scenario: Scenario, shop: Environment, nell: Person) -> None:
    hidden = scenario.environment
    for stops in ("deployments", "rollbacks"):
        start_freeze(
            scenario.organisation,
            by=scenario.rae,
            stops=stops,
            scope="service",
            service=hidden.service,
            reason="Due diligence",
        )
    run = scenario.run(scenario.approve(propose_in(scenario, shop, ONLY_HOSTING)), until=is_blocked)
    scope.add_environments(run.incident, [hidden], by=SYSTEM)
    proposal = proposals.prepare(
        run.incident, by=scenario.rae, revision=run.revision, target=scenario.good, inputs={}, environment=hidden
    )
    notify_approvers(proposals.propose(*proposal).approval_request)

    browser, client = sign_in(nell), make_api_client(nell)
    path_ids = {"incident": run.incident_id, "rollback": run.pk, "question": run.approval_request_id, "slug": "shop"}
    bodies = dict(
        fetch_all_pages(browser, client, {kind: str(pk) for kind, pk in path_ids.items()}, scenario, shop.name)
    )
    gate = client.get("/api/v1/gate?service=shop&environment=twin&version=v9")
    bodies["gate"] = gate.content.decode()
    bodies["approver"] = browser.get(f"/people/{scenario.ava.pk}/").content.decode()
    bodies["search"] = browser.get("/search/?q=roll").content.decode()
    leaks = [
        (path, line.strip()[:300])
        for path, body in bodies.items()
        for line in body.lower().splitlines()
        if any(canary in line for canary in CANARIES)
    ]
    assert leaks == []

    # The hidden freeze still blocks, and says so.
    assert any("another environment, which is frozen" in reason for reason in gate.json()["reasons"])
    assert "another environment, which is frozen" in browser.get(run.get_absolute_url()).content.decode()
    # Control: a user with full access does read it.
    assert "Due diligence" in sign_in(scenario.ava).get(run.get_absolute_url()).content.decode()
    assert b"akeover" in make_api_client(scenario.ava).get(f"/api/v1/incidents/{run.incident_id}/messages").content


def test_message_is_redacted_for_a_recipient_without_access(scenario: Scenario, nell: Person) -> None:
    channels = RecipientChannels([nell, scenario.ava], subject=None, organisation_id=nell.organisation_id)
    channels.has_email_backend = True
    scopes = [get_scope(scenario.environment)]
    notify_people(
        channels, "takeover", deduplication_key="test", scopes=scopes, subject="takeover", link_url="/takeover/"
    )
    redacted = Notification.objects.get(person=nell)
    assert redacted.text.startswith(REDACTED_TEXT)
    assert "takeover" not in redacted.text + redacted.subject + redacted.link_url
    assert Notification.objects.get(person=scenario.ava).subject == "takeover"
    assert sign_in(nell).get(f"/messages/{redacted.pk}/").status_code == 302


def test_upgrade_derives_scopes_and_hides_unknown_ones(scenario: Scenario, shop: Environment, nell: Person) -> None:
    run = propose_in(scenario, shop, ONLY_HOSTING)
    related: dict[str, dict[str, Any]] = {
        "own": {"approval_request": run.approval_request},
        "hidden": {"approval_request": scenario.propose().approval_request},
        "unknown": {},
    }
    chat = scenario.environment.connections.get(role="chat").connection
    for text, fields in related.items():
        enqueue(chat, text, deduplication_key=text, scopes=(), incident=run.incident, **fields)
    Notification.objects.update(scope_ids=None)
    with database.cursor() as cursor:
        cursor.execute(import_module("apps.communications.migrations.0019_notification_scope").DERIVE_SCOPES)

    notifications = Notification.objects.filter(deduplication_key__in=related).values_list("text", flat=True)
    assert list(filter_visible_to(notifications, nell)) == ["own"]
    assert filter_visible_to(notifications, scenario.ava).count() == 3
