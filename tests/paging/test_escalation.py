"""Who is paged, in which order, and what the incident and readiness say if no one is."""

from datetime import timedelta
from smtplib import SMTPRecipientsRefused

import pytest
from django.core import mail
from django.utils import timezone

from apps.accounts.models import Person, Rotation
from apps.detection.alarms.detections import record_detection
from apps.detection.models import PageRequest
from apps.incidents import lifecycle as incidents
from apps.paging import alert_paging
from apps.paging.models import Page
from apps.people.on_call.rotations import create_override, set_rotation
from apps.readiness.checks import paging as paging_check
from apps.readiness.context import build_context
from tests.communications.support.paging import list_page_events, list_paged_addresses, run_workers, skip_minutes
from tests.incidents.factories import IncidentFactory


def list_readiness_states(team):
    return [result.state for result in paging_check.run(build_context(team.environment))]


def test_unacknowledged_page_escalates_every_five_minutes(team):
    page = team.page()
    assert page.title in mail.outbox[0].subject
    assert list_readiness_states(team) == ["ready"]
    expected = [person.email for person in (team.primary, team.secondary, team.manager, team.admin)]
    for count in range(1, 6):
        skip_minutes(3)
        run_workers()
        assert list_paged_addresses() == expected[:count]
        skip_minutes(2)
        run_workers()
    assert list_page_events(page).count("page.unanswered") == 1


def test_override_is_paged_once_even_if_also_secondary(team):
    now = timezone.now()
    rotation = Rotation.objects.get(duty="primary")
    create_override(rotation, by=team.admin, person=team.secondary, starts_at=now, ends_at=now + timedelta(hours=1))
    team.page()
    skip_minutes(5)
    run_workers()
    assert list_paged_addresses() == [team.secondary.email, team.manager.email]


def test_empty_levels_are_skipped_at_once(team):
    team.schedule(primary=None)
    Person.objects.filter(pk=team.secondary.pk).update(active=False)
    team.page()
    assert list_paged_addresses() == [team.manager.email]


def test_administrators_are_paged_until_a_schedule_starts(team):
    team.schedule(primary=None, secondary=None, manager=None)
    first_day = timezone.localdate() + timedelta(days=7)
    people = [team.primary, team.secondary]
    set_rotation(team.admin.organisation, by=team.admin, duty="primary", people=people, first_day=first_day)
    team.page()
    assert list_paged_addresses() == [team.admin.email]


def test_users_without_access_or_channel_are_skipped_and_reported(team, stella):
    team.schedule(primary=stella)
    Person.objects.filter(pk=team.secondary.pk).update(disabled_channels=["mail"])
    assert list_readiness_states(team) == ["at_risk", "at_risk"]
    team.page()
    assert list_paged_addresses() == [team.manager.email]


def test_without_schedule_incident_warns_and_administrators_are_paged(team, browser_for):
    team.schedule(primary=None, secondary=None, manager=None)
    assert list_readiness_states(team) == ["ready"]
    page = team.page()
    assert list_page_events(page) == ["page.unassigned", "page.routed"]
    assert list_paged_addresses() == [team.admin.email]
    response = browser_for(team.primary).get(page.incident.get_absolute_url())
    (status,) = response.context["warnings"].paging_statuses
    assert status.is_exhausted
    assert not status.on_call_recipients
    assert "Waiting for acknowledgement." in response.text


def test_on_call_user_without_a_channel_could_not_be_reached(team):
    team.schedule(secondary=None, manager=None)
    Person.objects.filter(pk=team.primary.pk).update(disabled_channels=["mail"])
    assert list_page_events(team.page()) == ["page.undelivered", "page.routed"]


@pytest.mark.parametrize(
    ("error", "minutes"),
    [(SMTPRecipientsRefused({"": (550, b"5.1.1 Unknown user")}), 0), (ConnectionRefusedError(), 3)],
)
def test_failing_email_escalates_early_and_ends_in_warning(team, monkeypatch, error, minutes):
    def fail(message):
        raise error

    monkeypatch.setattr(mail.EmailMessage, "send", fail)
    page = team.page()
    for _ in range(minutes):
        assert "page.undelivered" not in list_page_events(page)
        skip_minutes(1)
        run_workers()
    assert "page.undelivered" in list_page_events(page)


def test_escalation_reports_current_state_of_alert(team):
    page = team.page()
    team.send_alert(page.title, since=page.alert.began_at, until=timezone.now())
    skip_minutes(5)
    run_workers()
    first, second = mail.outbox
    assert "is firing" in first.body
    assert "resolved at" in second.body


@pytest.mark.parametrize("name", ["Shop", "Shop " * 15])
@pytest.mark.parametrize("headline", ["v3.7. 2 failed verification", "Errors " * 25])
def test_subject_says_what_is_wrong_and_body_has_the_measurements(team, name, headline):
    team.environment.service.name = name
    team.environment.service.save()
    measurements = "The error rate was 74.0% (74 of 100 requests). The limit is 1%."
    record_detection(team.environment, title=headline, description=measurements, severity="P1")
    run_workers()
    [message] = mail.outbox
    assert message.subject.startswith("P1 Shop")
    assert headline[:27] in message.subject
    assert "74" not in message.subject
    assert len(message.subject) < 80
    assert measurements in message.body


def test_resolution_closes_page_and_drops_unsent_messages(team):
    incident = record_detection(team.environment, title="Down", description="No responses", severity="P0")
    assert alert_paging.page_on_call() == 1
    incidents.resolve(incident, by=team.primary)
    run_workers()
    assert Page.objects.get().state == "resolved"
    assert list_paged_addresses() == []


@pytest.mark.parametrize(("severity", "page_count"), [("P1", 1), ("P2", 0)])
def test_only_urgent_detection_pages_even_after_worker_outage(team, severity, page_count):
    record_detection(team.environment, title="Down", description="No responses", severity=severity)
    PageRequest.objects.update(due_at=timezone.now() - timedelta(days=3))
    run_workers()
    assert len(list_paged_addresses()) == page_count


def test_page_names_its_alert_and_not_an_open_minor_incident(team):
    minor_incident = IncidentFactory(environment=team.environment, severity="P3", title="Typo in the footer")
    pages = [team.page("Payments are down"), team.page("Orders are down")]
    for page, message in zip(pages, mail.outbox, strict=True):
        assert page.incident != minor_incident
        assert page.incident == page.alert.incident
        assert message.subject.endswith(page.alert.title)
