"""A sustained outage pages and escalates without an incident."""

from datetime import timedelta

import pytest
from django.core import mail
from django.db import transaction
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Environment
from apps.detection.events import FAILURE_REPORTED
from apps.detection.response import FailureReport
from apps.health.conditions import describe_condition
from apps.health.models import Condition, Failure
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging import events, lifecycle, state_text
from apps.paging.failure_paging import page_for_outage
from apps.paging.incident_changes import acknowledge_own_pages
from apps.paging.models import Page
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from apps.webhooks.payloads import should_publish
from tests.communications.support.paging import (
    get_link_path,
    list_paged_addresses,
    list_pagerduty_states,
    run_workers,
    skip_minutes,
)
from tests.detection.support.outages import DOWN, report_failing_store, report_outage, store_rounds
from tests.detection.support.response import respond
from tests.incidents.factories import IncidentFactory
from tests.story_model.markup import parse_html
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core


def start_outage(team):
    report_outage(team.environment)
    run_workers()
    return Page.objects.filter(incident=None).first()


def test_report_is_the_page_and_escalates_until_it_is_acknowledged(team):
    start_outage(team)
    assert len(mail.outbox) == len({email.to[0] for email in mail.outbox})
    assert list_paged_addresses() == [team.primary.email]
    assert not Incident.objects.exists()

    skip_minutes(5)
    run_workers()
    assert Client().post(get_link_path(mail.outbox[-1].body), follow=True).status_code == 200
    with transaction.atomic():
        page_for_outage(
            Failure.objects.get(), FailureReport.parse(Event.objects.get(kind=FAILURE_REPORTED.name).details)
        )
    skip_minutes(5)
    run_workers()
    assert list_paged_addresses() == [team.primary.email, team.secondary.email]
    assert Page.objects.get().acknowledged_by == team.secondary
    assert not should_publish(Event.objects.get(kind=events.PAGE_ACKNOWLEDGED.name))


def test_escalation_and_repeat_give_the_present_state(team):
    start_outage(team)
    skip_minutes(5)
    run_workers()
    assert mail.outbox[-1].to == [team.secondary.email]
    assert describe_condition(Condition.objects.get()) in mail.outbox[-1].body

    report_failing_store(team.environment, "orders", timezone.now())
    for minutes in (5, 5, 15):
        skip_minutes(minutes)
        run_workers()
    assert "This is repeat 1" in mail.outbox[-1].body
    assert "“orders” is failing. It is down" in mail.outbox[-1].body


def test_queued_page_describes_the_environment_as_it_is_when_sent(team):
    report_outage(team.environment)
    consume_events()
    condition = Condition.objects.get()
    ongoing_text = describe_condition(condition)
    assert ongoing_text in Notification.objects.get(person=team.primary).text

    Condition.objects.update(until=timezone.now())
    run_workers()

    condition.refresh_from_db()
    [email] = [email for email in mail.outbox if email.to == [team.primary.email]]
    assert describe_condition(condition) in email.body
    assert ongoing_text not in email.body


def test_page_that_an_earlier_version_queued_is_sent_as_it_is(team):
    report_outage(team.environment)
    consume_events()
    Notification.objects.update(text="The site is down.", state_text="")
    run_workers()
    assert list_paged_addresses() == [team.primary.email]
    assert all(email.body.startswith("The site is down.") for email in mail.outbox)


def test_upgrade_during_an_outage_pages_no_one_twice(team):
    page = start_outage(team)
    sent_count = len(mail.outbox)
    Condition.objects.all().delete()  # earlier versions stored none

    for _ in range(2):
        respond(team.environment)
        run_workers()
        store_rounds(team.environment, "x")

    assert Condition.objects.filter(until=None).exists()
    assert (Page.objects.triggered().get(), Failure.objects.get().is_open) == (page, True)
    assert len(mail.outbox) == sent_count


def test_page_escalates_even_if_its_environment_cannot_be_described(team, monkeypatch):
    start_outage(team)
    logged = []
    monkeypatch.setattr(state_text, "diagnose", lambda environment: 1 / 0)
    monkeypatch.setattr(state_text.logger, "exception", lambda *arguments: logged.append(arguments))

    skip_minutes(5)
    run_workers()

    assert list_paged_addresses() == [team.primary.email, team.secondary.email]
    assert logged


def test_any_responder_can_acknowledge_on_the_overview(team, stella):
    page = start_outage(team)
    assert not lifecycle.may_acknowledge(stella, page)
    assert make_api_client(team.manager).post(f"/api/v1/pages/{page.pk}/acknowledgement").status_code == 404
    client, path = sign_in(team.manager, force=True), reverse("paging:acknowledge_page", args=[page.pk])
    html = client.get("/").text
    assert path in html
    assert parse_html(html).find(id=f"title-{page.pk}").text.startswith("Page from ")
    assert client.post(path).url == page.subject_url
    assert Page.objects.get().acknowledged_by == team.manager


def test_responders_decision_acknowledges_only_in_the_failing_environment(team):
    start_outage(team)
    for environment, state in [(team.add_environment("other"), "triggered"), (team.environment, "acknowledged")]:
        vote = Event(incident=IncidentFactory(environment=environment), actor=team.manager, occurred_at=timezone.now())
        with transaction.atomic():
            acknowledge_own_pages(vote)
        assert Page.objects.get().state == state


def test_end_of_the_failure_resolves_the_page_at_the_pager(team, pagerduty, provider_simulators):
    team.connect("paging", pagerduty)
    start_outage(team)
    assert list_pagerduty_states(provider_simulators) == ["triggered"]
    Failure.objects.update(ended_at=timezone.now(), ending="recovered")
    run_workers()
    assert list_pagerduty_states(provider_simulators) == ["resolved"]


def test_page_is_held_while_the_checks_pass_and_escalates_after_a_relapse(team):
    start_outage(team)
    for pattern, level in [("...", "primary"), ("..x", "secondary")]:
        team.environment.probe_rounds.all().delete()
        store_rounds(team.environment, pattern)
        skip_minutes(5)
        run_workers()
        assert Page.objects.triggered().get().level == level


def test_alerts_page_replaces_the_outages(team):
    assert start_outage(team)
    alert_page = team.page()
    assert Page.objects.unresolved().get() == alert_page


def test_outage_with_another_cause_pages_although_the_earlier_one_has_just_paged(team):
    start_outage(team)
    earlier_page = team.page()
    run_workers()
    paged_at = timezone.now() - timedelta(minutes=3)
    Page.objects.filter(pk=earlier_page.pk).update(triggered_at=paged_at)
    Failure.objects.update(started_at=paged_at, outage_started_at=paged_at, causes=["configuration"])
    team.environment.probe_rounds.all().delete()
    store_rounds(team.environment, DOWN + "x")  # an outage that began in the same second would have the same key
    report_failing_store(team.environment, "orders", timezone.now())
    mail.outbox.clear()

    respond(team.environment)
    run_workers()

    assert Page.objects.triggered().get(incident=None).failure == Failure.objects.get(ended_at=None)
    assert any(
        "“orders” is failing. It is down" in email.body for email in mail.outbox if email.to == [team.primary.email]
    )


@pytest.mark.parametrize("change", [{"notifies_outages": False}, {"kind": "staging"}])
def test_outage_that_is_not_notified_pages_no_one(team, change):
    Environment.objects.update(**change)
    assert start_outage(team) is None
    assert Failure.objects.exists()
