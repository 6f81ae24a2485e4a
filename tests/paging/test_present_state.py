"""A page follows the present state of the schedule and the incident, and survives an upgrade."""

from datetime import timedelta
from importlib import import_module

import pytest
from django.db import connection, transaction
from django.utils import timezone

from apps.accounts.models import Person, Rotation
from apps.detection.alarms.detections import request_page, upsert_detection
from apps.detection.alarms.verdicts import set_verdict
from apps.detection.models import Alert, PageRequest
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle.merging import merge
from apps.paging import alert_paging, incident_changes, lifecycle
from apps.paging.models import Page
from apps.people.on_call.rotations import create_override
from apps.rollbacks.events import AUTHORISED
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event, EventCursor, FailedEvent
from tests.communications.support.paging import (
    list_page_events,
    list_paged_addresses,
    list_pagerduty_states,
    run_workers,
    skip_minutes,
)
from tests.support.migrations import run_migration_sql

MIGRATION = "paging.0006_complete_pages"
FORMER_HANDLER = "request missing pages"


def decide(team, incident, reason, *, is_needed):
    if reason == "lowered":
        incidents.change_severity(incident, by=team.manager, severity="P1" if is_needed else "P3")
    else:
        set_verdict(incident, by=team.manager, is_real=is_needed)
    run_workers()


def test_new_primary_is_paged_and_deactivated_one_is_passed_over(team):
    team.page()
    now = timezone.now()
    rotation = Rotation.objects.get(duty="primary")
    create_override(rotation, by=team.admin, person=team.manager, starts_at=now, ends_at=now + timedelta(hours=1))
    run_workers()
    assert list_paged_addresses() == [team.primary.email, team.manager.email]
    Person.objects.filter(pk__in=[team.primary.pk, team.manager.pk]).update(active=False)
    run_workers()
    assert list_paged_addresses()[2:] == [team.secondary.email]


def test_unanswered_page_repeats_up_to_the_limit(team, browser_for):
    team.schedule(secondary=None, manager=None)
    page = team.page()
    for _ in range(6):
        skip_minutes(15)
        run_workers()
    assert sorted(list_paged_addresses()) == sorted([team.primary.email, team.admin.email] * 4)
    assert list_page_events(page).count("page.exhausted") == 1
    assert "limit of 3 repeats" in browser_for(team.primary).get(page.incident.get_absolute_url()).content.decode()


@pytest.mark.parametrize("reason", ["lowered", "dismissed"])
def test_page_stops_and_resumes_at_pager(team, pagerduty, provider_simulators, reason):
    team.connect("paging", pagerduty)
    incident = team.page().incident
    decide(team, incident, reason, is_needed=False)
    page = Page.objects.get(stop_reason=reason, escalates_at=None)
    assert page.get_stop_reason_display() in Event.objects.get(kind="page.resolved").details["because"]
    assert list_pagerduty_states(provider_simulators) == ["resolved"]
    decide(team, incident, reason, is_needed=True)
    assert list_pagerduty_states(provider_simulators) == ["resolved", "triggered"]


@pytest.mark.parametrize("reason", ["lowered", "dismissed"])
def test_decision_before_first_page_wakes_no_one_but_a_new_alert_does(team, reason):
    team.send_alert("Payments are down")
    decide(team, Alert.objects.get().incident, reason, is_needed=False)
    assert list_paged_addresses() == []
    assert team.page("Orders are down").state == "triggered"
    assert list_paged_addresses() == [team.primary.email]


def test_dismissal_spares_other_alerts(team):
    incident = team.page().incident
    other_page = team.page("Orders are down")
    decide(team, incident, "dismissed", is_needed=False)
    assert list(Page.objects.triggered()) == [other_page]


def test_command_stops_only_earlier_pages_of_the_primary_environment(team, pagerduty):
    page = team.page()
    other_page = team.page("Billing is down", team.add_environment("billing", paging=pagerduty))
    merge(other_page.incident, page.incident, by=team.manager)
    incidents.assign_command(page.incident, by=team.manager, commander=team.primary)
    run_workers()
    assert Page.objects.triggered().count() == 2, "the primary may be asleep"
    incidents.take_command(page.incident, by=team.manager)
    run_workers()
    assert Page.objects.get(pk=page.pk).acknowledged_by == team.manager
    assert list(Page.objects.triggered()) == [other_page]
    assert team.page("Orders are down").state == "triggered"


def test_page_without_repeats_left_reaches_no_later_shift(team):
    page = team.page()
    Page.objects.update(level="administrators", escalates_at=None)
    team.schedule(primary=team.manager)
    lifecycle.review(page)
    run_workers()
    assert list_paged_addresses() == [team.primary.email]
    assert not lifecycle.get_unanswered_pages().exists()


def test_long_description_shows_that_it_was_shortened(team):
    incident = team.page().incident
    with transaction.atomic():
        description = upsert_detection(incident, "0 of 20 requests failed. " * 30, "P0").description
    assert (len(description), description[-1]) == (500, "…")


def test_more_severe_signal_is_not_covered_by_an_earlier_dismissal(team):
    incident = team.page().incident
    decide(team, incident, "dismissed", is_needed=False)
    with transaction.atomic():
        detection = upsert_detection(incident, "Everything is down", "P0")
        request_page(detection, incident.environment, headline=incident.title)
    assert detection.confirmed is None
    run_workers()
    assert Page.objects.triggered().get().severity == "P0"
    decide(team, incident, "dismissed", is_needed=False)
    assert not Page.objects.triggered().exists()


@pytest.mark.parametrize(
    ("handler_state", "has_request", "page_count"),
    [("absent", False, 1), ("behind", False, 1), ("behind", True, 1), ("failed", False, 1), ("done", False, 0)],
)
def test_migration_requests_the_pages_that_the_former_handler_owed(team, handler_state, has_request, page_count):
    team.send_alert("Payments are down")
    if not has_request:
        PageRequest.objects.all().delete()
    event = Event.objects.get(kind="alarm.raised")
    fields = {"organisation": event.organisation, "handler": FORMER_HANDLER}
    if handler_state != "absent":
        EventCursor.objects.create(**fields, seq=event.seq - 1 if handler_state == "behind" else event.seq)
    if handler_state == "failed":
        FailedEvent.objects.create(**fields, event=event, next_attempt_at=timezone.now())

    run_migration_sql(MIGRATION, "REQUEST_PAGES_SQL")
    run_migration_sql(MIGRATION, "REMOVE_HANDLER_SQL")
    run_workers()

    assert list_paged_addresses() == [team.primary.email] * page_count
    assert not EventCursor.objects.filter(**fields).exists()
    assert not FailedEvent.objects.exists()


def test_migration_moves_only_the_pages_of_merged_incidents(team):
    page = team.page()
    team.send_alert("Search is down", team.add_environment("search"))
    run_workers()
    other_page = Page.objects.exclude(pk=page.pk).get()
    merge(page.incident, other_page.incident, by=team.manager)
    Page.objects.filter(pk=page.pk).update(incident=page.incident)
    routed_at = Page.objects.get(pk=other_page.pk).routed_at

    run_migration_sql(MIGRATION, "MOVE_PAGES_SQL")

    assert set(Page.objects.values_list("incident", flat=True)) == {other_page.incident_id}
    assert Page.objects.get(pk=other_page.pk).routed_at == routed_at


def test_migration_requests_owed_pages_and_repeats_none(team):
    team.page()
    team.send_alert("Search is down", team.add_environment("search"))
    PageRequest.objects.all().delete()
    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.detection.migrations.0018_page_requests").REQUEST_OWED_PAGES)
    assert alert_paging.page_on_call() == 1
    assert Page.objects.filter(alert__title="Search is down").exists()


def test_decision_acknowledges_only_the_pages_that_its_author_had_received(team):
    page = team.page()

    @transaction.atomic
    def record_start(by):
        return record_event(AUTHORISED, page.incident, by=by, incident=page.incident, title="Roll back", rule="a rule")

    record_start(SYSTEM)
    record_start(team.manager)
    run_workers()
    assert Page.objects.get().state == "triggered"
    start = record_start(team.primary)
    run_workers()
    assert Page.objects.get().acknowledged_by == team.primary

    later_page = team.page("Orders are down")
    with transaction.atomic():
        incident_changes.acknowledge_own_pages(start)
    assert list(page.incident.pages.triggered()) == [later_page]
