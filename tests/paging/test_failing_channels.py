"""Readiness, the overview and `doctor` follow each channel's latest delivery."""

import pytest
from django.db.models import F
from django.urls import reverse

from apps.accounts.models import Person
from apps.communications.sample_message import send_channel_test, send_test_notification
from apps.notifications import phone_reports
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.channel_results import record_attempt
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Device, Notification
from apps.notifications.people import deactivate_device
from apps.portal.monitoring.doctor.organisations import check_channels
from apps.providers.connections import run_connection_check
from apps.providers.models import Connection
from apps.readiness.checks import paging
from apps.readiness.context import build_offline_context
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from tests.accounts.factories import PersonFactory
from tests.communications.fake_services import mail_server
from tests.communications.support.channels import fail_delivery
from tests.communications.support.paging import Team, run_workers, skip_minutes
from tests.communications.support.worker import deliver_messages
from tests.db_snapshots import shared_rows
from tests.notifications.support.email_url import set_email_url
from tests.providers.factories import ConnectionFactory
from tests.readiness.breakages import remove_roles

RELAY_DENIED = "554 5.7.1 This client may not relay"


@pytest.fixture
@shared_rows()
def team(environment, chat):
    environment.connections.all().delete()
    return Team.create(environment)


@pytest.fixture
def server(settings):
    with mail_server() as server:
        set_email_url(settings, f"smtp://127.0.0.1:{server.server_address[1]}?starttls=no")
        yield server


@pytest.fixture
def twilio(team, provider_simulators):
    connection = ConnectionFactory(
        organisation=team.admin.organisation, simulators=provider_simulators, provider="twilio"
    )
    team.connect("phone", connection)
    team.primary.phone = "+491701234567"
    team.primary.save()
    return connection


def check_paging(team):
    return list(paging.run(build_offline_context(team.environment)))


def list_states(team):
    return sorted({result.state for result in check_paging(team)})


def list_failures(team):
    return ChannelHealth(team.admin.organisation_id).list_failures()


def build_message(person, kind="mail", **fields):
    return Notification(organisation=person.organisation, person=person, delivery_channel=kind, **fields)


@pytest.mark.django_db(transaction=True)
def test_refused_page_is_reported_until_a_test_is_accepted(team, server, browser_for):
    server.answers[b"@"] = RELAY_DENIED
    team.page()
    result = check_paging(team)[0]
    (finding,) = check_channels()
    browser = browser_for(team.admin)
    assert (result.state, finding.level) == ("at_risk", "warning")
    for text in (result.message, finding.text, browser.get("/").text, browser.get(result.fix.url).text):
        assert RELAY_DENIED in text

    (failure,) = list_failures(team)
    Notification.objects.update(state="given_up", next_attempt_at=None)
    browser.post(result.fix.url, {"failure": failure.pk})
    run_workers()
    assert list_states(team) == ["at_risk"]

    server.answers.clear()
    browser.post(result.fix.url, {"failure": failure.pk})
    run_workers()
    assert (list_states(team), list(check_channels())) == (["ready"], [])
    events = Event.objects.filter(kind__startswith="channel.").order_by("seq")
    assert [event.kind for event in events] == ["channel.failed", "channel.recovered"]


@pytest.mark.parametrize("reply", ["550 5.1.1 Unknown user", "452 4.2.2 Mailbox full"])
@pytest.mark.parametrize("has_connection", [False, True])
def test_dead_mailbox_affects_only_its_user(team, server, provider_simulators, reply, has_connection):
    if has_connection:
        connection = ConnectionFactory(
            organisation=team.admin.organisation,
            provider="mail",
            base_url=f"127.0.0.1:{server.server_address[1]}",
            settings={"sender": "portal@motion.example", "encryption": "none"},
            credentials={},
        )
        team.connect("mail", connection)
    server.answers[team.primary.email.encode()] = reply
    for person in (team.primary, team.admin):
        send_test_notification(person)
        deliver_messages()
        skip_minutes(5)
    assert [failure.recipient for failure in list_failures(team)] == [team.primary]
    assert [result.state for result in check_paging(team)] == ["at_risk"]
    Person.objects.filter(pk=team.primary.pk).update(email="corrected@example.com")
    assert (list_states(team), list_failures(team)) == (["ready"], [])


def test_email_to_another_domain_does_not_clear_a_refused_user(team):
    team.primary.email = "pat@elsewhere.example"
    team.primary.save()
    fail_delivery(build_message(team.primary), 403)
    send_test_notification(team.admin)
    deliver_messages()
    (failure,) = list_failures(team)
    assert failure.recipient == team.primary
    send_channel_test(failure, by=team.admin)
    deliver_messages()
    assert list_failures(team) == []


def test_administrator_is_reached_while_one_channel_works(team):
    team.schedule(primary=None, secondary=None, manager=None)
    device = Device.objects.create(organisation=team.admin.organisation, person=team.admin, name="Phone")
    fail_delivery(build_message(team.admin))
    assert list_states(team) == ["ready"]
    fail_delivery(build_message(team.admin, "phone", device=device))
    assert (list_states(team), len(list_failures(team))) == (["at_risk"], 2)
    deactivate_device(device, by=team.admin)
    assert [failure.kind for failure in list_failures(team)] == ["mail"]


@pytest.mark.parametrize("status", [400, 401])
def test_each_kind_of_connection_is_cleared_by_its_test(team, chat, pagerduty, twilio, mia, linked_account, status):
    team.connect("chat", chat)
    team.connect("paging", pagerduty)
    for notification in (
        Notification(organisation=chat.organisation, connection=chat),
        Notification(organisation=chat.organisation, connection=pagerduty),
        build_message(mia, "chat", connection=chat, channel=linked_account.account),
        build_message(team.primary, "text", connection=twilio, recipients=[team.primary.phone]),
        build_message(team.primary, "call", connection=twilio, recipients=[team.primary.phone]),
    ):
        fail_delivery(notification, status)
        (failure,) = list_failures(team)
        send_channel_test(failure, by=team.admin)
        deliver_messages()
        assert [failure.summary for failure in list_failures(team)] == []


def test_only_pages_with_the_current_configuration_count_for_a_pager(team, pagerduty):
    team.connect("paging", pagerduty)
    page = Notification(organisation=pagerduty.organisation, connection=pagerduty)
    note = Notification(organisation=pagerduty.organisation, connection=pagerduty, kind=NotificationKind.PAGER_UPDATE)
    fail_delivery(page)
    record_attempt(note, Outcome(OutcomeKind.SUCCEEDED, "Added."), is_final=True)
    assert list_states(team) == ["at_risk"]
    Connection.objects.filter(pk=pagerduty.pk).update(version=F("version") + 1)
    assert (list_states(team), list_failures(team)) == (["ready"], [])


def test_removed_chat_and_replaced_mail_server_are_not_listed(team, chat, settings):
    team.connect("chat", chat)
    fail_delivery(Notification(organisation=chat.organisation, connection=chat))
    fail_delivery(build_message(team.admin))
    assert len(list_failures(team)) == 2
    team.environment.connections.filter(role="chat").delete()
    settings.EMAIL_HOST = "mail.example"
    assert list_failures(team) == []


def test_first_email_with_corrected_settings_reports_the_recovery(team, settings):
    team.primary.email = "pat@elsewhere.example"
    team.primary.save()
    fail_delivery(build_message(team.primary), 403)
    settings.DEFAULT_FROM_EMAIL = "corrected@motion.example"
    send_test_notification(team.admin)
    deliver_messages()
    events = Event.objects.filter(kind__startswith="channel.").order_by("seq")
    assert [event.kind for event in events] == ["channel.failed", "channel.recovered"]


def test_mail_connection_replaces_the_failing_portal_email(team, provider_simulators):
    fail_delivery(build_message(team.admin))
    team.connect(
        "mail",
        ConnectionFactory(organisation=team.admin.organisation, simulators=provider_simulators, provider="resend"),
    )
    assert (list_states(team), list_failures(team)) == (["ready"], [])


@pytest.mark.parametrize(
    ("call_status", "kinds"),
    [("failed", {"text", "call"}), ("busy", {"text"}), ("no-answer", {"text"}), ("canceled", {"text"})],
)
def test_undelivered_sms_and_unplaced_call_count_but_an_unanswered_call_does_not(team, twilio, call_status, kinds):
    send_test_notification(team.primary)
    deliver_messages()
    for notification in Notification.objects.filter(connection=twilio):
        kind, status = ("Call", call_status) if notification.delivery_channel == "call" else ("Message", "undelivered")
        payload = {f"{kind}Sid": notification.external_reference, f"{kind}Status": status}
        phone_reports.handle_webhook(None, connection=twilio, payload=payload)
    failures = {(failure.kind, failure.recipient) for failure in list_failures(team)}
    assert failures == {(kind, team.primary) for kind in kinds}


@pytest.mark.parametrize(("status", "attempts", "count"), [(503, 1, 0), (503, 2, 1), (429, 2, 0)])
def test_temporary_error_counts_only_if_repeated(team, status, attempts, count):
    outcome = Outcome(OutcomeKind.RETRY_LATER, "Try later.", status)
    record_attempt(build_message(team.admin, attempts=attempts), outcome, is_final=False)
    assert [failure.affects_server for failure in list_failures(team)] == [True] * count


def test_reply_is_redacted_and_stays_in_its_organisation(team, settings, browser_for):
    settings.EMAIL_HOST_PASSWORD = "correct horse"
    email = build_message(team.primary)
    fail_delivery(email, message=f"535 <{team.primary.email}> correct horse /ack/{email.pk.hex}.signature")
    (failure,) = list_failures(team)
    assert failure.error == "535 [redacted] [redacted] [redacted]."
    outsider = browser_for(PersonFactory(roles=["admin"]))
    response = outsider.post(reverse("communications:channel_failures"), {"failure": failure.pk}, follow=True)
    assert response.context["rows"] == []
    assert not Notification.objects.exists()


@pytest.mark.parametrize(("has_failed_delivery", "state"), [(False, "ready"), (True, "at_risk")])
def test_passed_check_clears_only_a_failed_check(team, server, provider_simulators, has_failed_delivery, state):
    connection = ConnectionFactory(
        organisation=team.admin.organisation,
        provider="mail",
        base_url=f"127.0.0.1:{server.server_address[1]}",
        settings={"sender": "portal@motion.example", "encryption": "none"},
        credentials={},
    )
    server.answers[b"@"] = RELAY_DENIED
    run_connection_check(connection, by=team.admin)
    consume_events()
    assert list_failures(team) == []
    team.connect("mail", connection)
    assert RELAY_DENIED in check_paging(team)[0].message

    if has_failed_delivery:
        fail_delivery(build_message(team.primary, connection=connection))
    server.answers.clear()
    run_connection_check(connection, by=team.admin)
    consume_events()
    assert list_states(team) == [state]


def test_on_call_user_without_access_is_reported(team):
    assert list_states(team) == ["ready"]
    remove_roles(team.primary)
    (result,) = check_paging(team)
    assert (result.state, result.cause) == ("at_risk", f"paging:{team.primary.pk}")
