"""Pages in PagerDuty follow the incident, without any notification rule."""

from importlib import import_module

import pytest
from django.db import connection

from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope_changes import move
from apps.incidents.lifecycle.corrections import correct
from apps.incidents.lifecycle.merging import merge
from apps.notifications.delivery import MAX_ATTEMPTS
from apps.notifications.events import NOTICE_FAILED
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.paging import lifecycle
from apps.paging.external_pagers import enqueue_trigger, queue_state_changes
from apps.paging.models import Page
from apps.paging.pager_polling import poll_pagers
from apps.providers import registry
from apps.providers.connections import lifecycle as connections
from apps.providers.connections.credentials import load_config
from apps.timeline.models import Event
from rollback_portal.sdk.contract import ActionCall, AttemptContext, Outcome, OutcomeKind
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
    enqueue_trigger(
        pager,
        "Stopped",
        deduplication_key="stopped",
        scopes=(),
        subject="P1 The rollback stopped",
        incident=page.incident,
    )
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


def test_old_team_gets_no_notes_after_move(team, pagerduty):
    new_pager = copy_connection(pagerduty, **load_config(pagerduty).credentials)
    team.connect("paging", pagerduty)
    incident = team.page().incident
    move(incident, team.add_environment("billing", paging=new_pager), by=team.primary)
    run_workers()
    correct(incident, by=team.primary, title="Ledger is corrupt")
    run_workers()
    notes = Notification.objects.filter(text__contains="Ledger is corrupt", state="delivered")
    assert [note.connection for note in notes] == [new_pager]


def test_page_and_pagerduty_agree_after_immediate_reopening(team, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    incident = team.page().incident
    incidents.resolve(incident, by=team.primary, anyway=True)
    queue_state_changes()
    incidents.reopen(incident, by=team.primary, reason="Resolved by mistake")
    run_workers()
    assert list_pagerduty_states(provider_simulators) == [Page.objects.get().state]


def test_alert_that_reopens_incident_pages_again(team, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    page = team.page()
    incidents.resolve(page.incident, by=team.primary, anyway=True)
    run_workers()
    team.send_alert(page.title, since=page.alert.began_at)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved", "triggered"]


@pytest.mark.parametrize("is_removed", [False, True])
def test_replaced_pager_is_resolved_or_failure_is_recorded(team, pagerduty, provider_simulators, is_removed):
    team.connect("paging", pagerduty)
    incident = team.page().incident
    team.environment.connections.update(connection=copy_connection(pagerduty, **load_config(pagerduty).credentials))
    if is_removed:
        connections.remove(pagerduty, by=team.admin)
    poll_pagers()
    incidents.resolve(incident, by=team.primary, anyway=True)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["triggered" if is_removed else "resolved"]
    assert Event.objects.filter(incident=incident, kind=NOTICE_FAILED.name).exists() == is_removed


def test_resolution_outlasts_long_pagerduty_outage(team, pagerduty, provider_simulators, monkeypatch):
    team.connect("paging", pagerduty)
    incidents.resolve(team.page().incident, by=team.primary, anyway=True)
    with monkeypatch.context() as patch:
        provider_class = type(registry.get_provider("pagerduty"))
        patch.setattr(provider_class, "apply", lambda *arguments: Outcome(OutcomeKind.NOT_SENT, "Connection refused"))
        for _ in range(MAX_ATTEMPTS):
            run_workers()
            skip_minutes(15)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved"]


def test_migration_tracks_only_triggers_of_open_incidents(team, pagerduty, chat, provider_simulators):
    survivor, duplicate, resolved = IncidentFactory.create_batch(3, environment=team.environment)
    for key, incident in {"open": survivor, "merged": duplicate, "resolved": resolved, "test": None}.items():
        enqueue(pagerduty, "Down", deduplication_key=key, scopes=(), subject=f"P1 {key}", incident=incident)
    enqueue(
        pagerduty,
        "Renamed",
        deduplication_key="corrected:1",
        kind=NotificationKind.PAGER_UPDATE,
        scopes=(),
        incident=survivor,
    )
    enqueue(chat, "Down", deduplication_key="chat", scopes=(), incident=survivor)
    merge(duplicate, survivor, by=team.primary)
    incidents.resolve(resolved, by=team.primary)
    run_workers()

    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.communications.migrations.0014_pages").TRACK_OPEN_TRIGGERS)
    assert set(Notification.objects.exclude(pager_state="").values_list("deduplication_key", flat=True)) == {
        "open",
        "merged",
    }
    incidents.resolve(survivor, by=team.primary)
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved", "resolved", "triggered", "triggered"]
