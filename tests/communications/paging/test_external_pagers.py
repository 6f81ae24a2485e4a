"""Pages in PagerDuty follow the incident, without any notification rule."""

import pytest

from apps.communications.models import Notification, Page
from apps.communications.paging import lifecycle
from apps.communications.paging.external_pagers import enqueue_trigger
from apps.communications.paging.pager_polling import poll_pagers
from apps.incidents import lifecycle as incidents
from apps.incidents.merging import merge
from apps.incidents.scope_changes import move
from apps.providers import registry
from apps.providers.connections.credentials import load_config
from rollback_portal.sdk.contract import ActionCall, AttemptContext
from tests.communications.support.paging import (
    list_paged_addresses,
    list_pagerduty_incidents,
    list_pagerduty_states,
    run_workers,
    skip_minutes,
)
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory


def copy_connection(pagerduty, **credentials):
    return ConnectionFactory(
        organisation=pagerduty.organisation,
        provider="pagerduty",
        name="Other pager",
        base_url=pagerduty.base_url,
        settings=pagerduty.settings,
        credentials=credentials,
    )


@pytest.mark.parametrize("credential", ["routing_key", "api_token"])
def test_every_page_is_acknowledged_and_resolved(team, pagerduty, provider_simulators, credential):
    pager = copy_connection(pagerduty, **{credential: load_config(pagerduty).credentials[credential]})
    team.connect("paging", pager)
    page = team.page("Search is slow")
    team.page("Payments are down")
    enqueue_trigger(pager, "Stopped", reason="stopped", subject="P1 The rollback stopped", incident=page.incident)
    skip_minutes(30)
    run_workers()
    assert list_paged_addresses() == [], "the pager has its own escalation policy"
    second = list_pagerduty_incidents(provider_simulators)[1]
    assert second["title"].endswith("Payments are down")
    assert page.incident.get_absolute_url() in str(second)

    lifecycle.acknowledge(page, by=team.primary)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["acknowledged", "acknowledged", "triggered"]
    incidents.resolve(page.incident, by=team.primary, anyway=True)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved"] * 3


def test_acknowledgement_in_pagerduty_is_observed(team, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    team.page()
    poll_pagers()
    assert Page.objects.get().state == "triggered"
    call = ActionCall("acknowledge", {"incident": list_pagerduty_incidents(provider_simulators)[0]["id"]})
    attempt = AttemptContext(idempotency_key="1", attempt_id="1", marker="1", reason="A responder")
    registry.get_provider("pagerduty").apply(load_config(pagerduty), call, attempt)
    poll_pagers()
    assert Page.objects.get().state == "acknowledged"


def test_page_that_opens_no_incident_falls_back_to_schedule(team, pagerduty, provider_simulators):
    provider_simulators.update_settings("pagerduty", event_delay_seconds=3600)
    team.connect("paging", pagerduty)
    team.page()
    for expected in ([], [team.primary.email]):
        skip_minutes(3)
        poll_pagers()
        run_workers()
        assert list_paged_addresses() == expected


def test_rejected_page_falls_back_to_schedule(team, pagerduty):
    team.connect("paging", copy_connection(pagerduty, api_token="revoked-token"))
    team.page()
    skip_minutes(1)
    run_workers()
    assert list_paged_addresses() == [team.primary.email]


def test_merged_page_stays_open_until_survivor_is_resolved(team, pagerduty, provider_simulators):
    page = team.page(environment=team.add_environment("billing", paging=pagerduty))
    survivor = IncidentFactory(environment=team.environment)
    merge(page.incident, survivor, by=team.primary)
    run_workers()
    assert Page.objects.triggered().get().incident == survivor
    assert list_pagerduty_states(provider_simulators) == ["triggered"]
    incidents.resolve(survivor, by=team.primary, anyway=True)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved"]


def test_move_pages_only_a_different_team(team, pagerduty, provider_simulators):
    page = team.page(environment=team.add_environment("billing", paging=pagerduty))
    move(page.incident, team.add_environment("invoices", paging=pagerduty), by=team.primary)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["triggered"]
    move(page.incident, team.environment, by=team.primary)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved"]
    move(page.incident, team.add_environment("search"), by=team.primary)
    run_workers()
    assert list_paged_addresses() == [team.primary.email]
    assert Page.objects.triggered().get().alert == page.alert


@pytest.mark.parametrize(("severity", "page_count"), [("P1", 1), ("P3", 0)])
def test_moving_manually_declared_incident_pages_if_urgent(team, pagerduty, severity, page_count):
    incident = IncidentFactory(environment=team.environment, severity=severity)
    move(incident, team.add_environment("billing", paging=pagerduty), by=team.primary)
    run_workers()
    assert Notification.objects.filter(connection=pagerduty, state="delivered").count() == page_count
