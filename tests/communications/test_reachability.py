"""Approvers are notified on all their channels, and the portal reports when it cannot reach them."""

from __future__ import annotations

import json
from datetime import UTC, datetime, time
from typing import Any
from urllib.parse import urlsplit

import pytest

from apps.accounts.models import Person
from apps.accounts.permission_codes import APPROVE
from apps.approvals.models import ApprovalRequest, EscalationLevel
from apps.approvals.requests import expiry
from apps.approvals.requests.lifecycle import request_approval, void_request
from apps.approvals.requests.reminders import remind_approvers
from apps.communications.approvals.reachability import find_unreachable_approvers
from apps.communications.direct_messages import notify_of_event
from apps.core.exceptions import InvalidInputError
from apps.notifications.models import Device, Notification
from apps.notifications.people import devices, preferences
from apps.rollbacks.planning.approval_rules import build_unsaved_request
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.communications.fake_services import Browser, mail_server, push_service
from tests.communications.support.worker import deliver_messages
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

FILE_EMAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
NO_CHANNEL_MESSAGE = "No chat, email or push notification channel is configured."


@pytest.fixture
def chatless_incident(environment: Any) -> Any:
    """An incident where no chat is connected, as in a new team."""
    environment.connections.all().delete()
    return IncidentFactory(environment=environment)


@pytest.fixture
def smtp_server(settings: Any) -> Any:
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_USE_TLS = "127.0.0.1", False
    with mail_server() as server:
        settings.EMAIL_PORT = server.server_address[1]
        yield server


def create_approval_request(incident: Any, by: Any) -> Any:
    approval_request = request_approval(
        organisation=incident.organisation,
        kind="test",
        title="Roll back portal",
        url="/incidents/",
        subject=incident,
        requester=by,
        content={},
        rule={"all_of": ["founder"]},
        incident=incident,
        environment=incident.environment,
    )
    consume_events()
    return approval_request


def test_approver_is_emailed_and_link_open_is_tracked(
    chatless_incident: Any, ian: Any, mia: Any, smtp_server: Any, browser_for: Any
) -> None:
    approval_request = create_approval_request(chatless_incident, ian)
    assert deliver_messages() == 1
    (mail,) = smtp_server.mails
    assert (mail["To"], mail["Subject"].partition(":")[0]) == (mia.email, "Approval needed")
    link = urlsplit(mail.get_body(("plain",)).get_content().split()[-1]).path
    assert browser_for(ian).get(link).url == "/incidents/"
    assert Notification.objects.get().opened_at is None, "opening by another user must not count"
    assert browser_for(mia).get(link).url == "/incidents/"
    html = browser_for(ian).get(f"/approvals/{approval_request.pk}/messages/").content.decode()
    assert mia.name in html
    assert "Accepted by the mail server" in html
    assert "opened" in html.partition("Accepted by")[2]


def test_reminder_sends_another_email(
    chatless_incident: Any, ian: Any, mia: Any, smtp_server: Any, browser_for: Any
) -> None:
    approval_request = create_approval_request(chatless_incident, ian)
    response = browser_for(ian).post(f"/approvals/{approval_request.pk}/reminders/", follow=True)
    assert f"{mia.name} via email" in response.content.decode()
    consume_events()
    assert deliver_messages() == 2
    assert [mail["Subject"].split()[0] for mail in smtp_server.mails] == ["Approval", "Reminder:"]


def test_rejected_email_reports_error_and_phone_number(
    chatless_incident: Any, ian: Any, mia: Any, smtp_server: Any
) -> None:
    # The test SMTP server rejects addresses that start with "gone".
    mia.email, mia.phone = "gone@example.com", "+61 3 5550 1234"
    mia.save()
    approval_request = create_approval_request(chatless_incident, ian)
    assert deliver_messages() == 0
    warning = find_unreachable_approvers(approval_request)
    assert warning.fact == "No approvers were notified."
    assert "550 5.1.1 no such mailbox" in warning.text
    assert warning.text.endswith(f"Call {mia.name} (+61 3 5550 1234).")


@pytest.mark.parametrize("command", [b"MAIL FROM", b"RCPT TO", b"DATA"])
def test_email_is_retried_after_a_sending_limit(
    command: bytes, chatless_incident: Any, ian: Any, mia: Any, smtp_server: Any
) -> None:
    smtp_server.answers = {command: "550 5.4.5 Daily user sending limit exceeded"}
    create_approval_request(chatless_incident, ian)
    assert deliver_messages() == 0
    smtp_server.answers = {}
    Notification.objects.update(next_attempt_at="2020-01-01T00:00Z")
    assert deliver_messages() == 1
    assert [mail["To"] for mail in smtp_server.mails] == [mia.email]


def test_smtp_outage_costs_one_attempt_per_batch(
    chatless_incident: Any, ian: Any, mia: Any, settings: Any, unreachable_url: str
) -> None:
    settings.EMAIL_BACKEND = "apps.portal.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_PORT, settings.EMAIL_USE_TLS = (
        "127.0.0.1",
        urlsplit(unreachable_url).port,
        False,
    )
    remind_approvers(create_approval_request(chatless_incident, ian), by=ian)
    consume_events()
    assert deliver_messages() == 0
    # Of the two emails (request and reminder), only the first was attempted.
    assert sorted(Notification.objects.values_list("attempts", "state")) == [(0, "waiting"), (1, "waiting")]


def test_push_is_encrypted_and_receipt_is_recorded(chatless_incident: Any, ian: Any, mia: Any, client: Any) -> None:
    browser = Browser()
    with push_service(browser) as endpoint:
        devices.register_device(mia, name="Chrome on Android", **browser.build_subscription(endpoint))
        approval_request = create_approval_request(chatless_incident, ian)
        deliver_messages()
    (payload,) = browser.got
    assert payload["title"].endswith(": Roll back portal")
    assert (payload["tag"], payload["silent"]) == (str(approval_request.pk), False)
    assert browser.headers[0]["Urgency"] == "high"
    notification = Notification.objects.get(delivery_channel="phone")
    assert urlsplit(payload["url"]).path == f"/messages/{notification.pk}/"
    assert client.post(payload["receipt"]).status_code == 204
    notification.refresh_from_db()
    assert notification.shown_at is not None
    assert client.post(payload["receipt"][:-1] + "!").status_code == 404


def test_pushes_to_one_service_share_a_vapid_token(chatless_incident: Any, ian: Any, mia: Any) -> None:
    browser = Browser()
    with push_service(browser) as endpoint:
        devices.register_device(mia, name="Safari on iPhone", **browser.build_subscription(endpoint))
        remind_approvers(create_approval_request(chatless_incident, ian), by=ian)
        deliver_messages()
    assert len(browser.got) == 2


def test_push_410_disables_device(chatless_incident: Any, ian: Any, mia: Any) -> None:
    browser = Browser()
    browser.status = 410
    with push_service(browser) as endpoint:
        devices.register_device(mia, name="Chrome on Android", **browser.build_subscription(endpoint))
        create_approval_request(chatless_incident, ian)
        deliver_messages()
    assert Device.objects.get().ended_at is not None
    assert Notification.objects.get(delivery_channel="phone").last_error.startswith(
        "The push subscription for Chrome on Android is no longer valid"
    )


def test_disallowed_or_invalid_push_subscription_is_rejected(mia: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    with pytest.raises(InvalidInputError, match="Address not allowed"):
        devices.register_device(mia, name="Chrome", **Browser().build_subscription("http://127.0.0.1:9/a"))
    with pytest.raises(InvalidInputError, match="invalid push subscription"):
        devices.register_device(mia, name="Chrome", endpoint="https://push.example/a", public_key="AAAA", secret="AAAA")


@pytest.mark.parametrize(
    ("begins", "ends", "local_time", "quiet"),
    [("22:00", "07:00", "23:30", True), ("22:00", "07:00", "06:59", True), ("22:00", "07:00", "07:00", False),
     ("13:00", "14:00", "13:30", True), ("13:00", "14:00", "12:59", False)],
)  # fmt: skip
def test_quiet_hours_use_persons_time_zone(mia: Any, begins: str, ends: str, local_time: str, quiet: bool) -> None:
    mia.user.time_zone = "Australia/Melbourne"  # eleven hours ahead of UTC in January
    mia.quiet_from, mia.quiet_until = time.fromisoformat(begins), time.fromisoformat(ends)
    clock = time.fromisoformat(local_time)
    now = datetime(2026, 1, 10, (clock.hour - 11) % 24, clock.minute, tzinfo=UTC)
    assert preferences.is_in_quiet_hours(mia, now) is quiet


@pytest.mark.parametrize(("severity", "silent"), [("P1", False), ("P2", True)])
def test_only_severe_incident_overrides_quiet_hours(
    environment: Any, ian: Any, mia: Any, severity: str, silent: bool, browser_for: Any
) -> None:
    form_data = {"channels": ["phone"], "quiet_from": "00:00", "quiet_until": "23:59"}
    assert browser_for(mia).post("/profile/notifications/choices/", form_data).status_code == 302
    incident, browser = IncidentFactory(environment=environment, severity=severity), Browser()
    with push_service(browser) as endpoint:
        devices.register_device(mia, name="Chrome on Android", **browser.build_subscription(endpoint))
        create_approval_request(incident, ian)
        deliver_messages()
    assert [payload["silent"] for payload in browser.got] == [silent]
    assert not Notification.objects.filter(delivery_channel="mail").exists(), "Mia has disabled email"


def test_escalated_p1_pages_once(chatless_incident: Any, ian: Any, mia: Any, provider_simulators: Any) -> None:
    pager = ConnectionFactory(
        organisation=chatless_incident.organisation, simulators=provider_simulators, provider="pagerduty"
    )
    chatless_incident.environment.connections.create(
        organisation=chatless_incident.organisation, role="paging", connection=pager
    )
    request_approval(
        organisation=chatless_incident.organisation,
        kind="test",
        title="Roll back portal",
        url="/incidents/",
        subject=chatless_incident,
        requester=ian,
        content={},
        rule={"all_of": ["founder"]},
        incident=chatless_incident,
        environment=chatless_incident.environment,
        escalation_policy=[{"minutes": 5, "roles": ["founder"]}, {"minutes": 10, "roles": ["founder"]}],
    )
    EscalationLevel.objects.update(at="2020-01-01T00:00Z")
    expiry.process_deadlines()
    consume_events()
    # Both escalation levels were reached: Mia is notified for each, but PagerDuty only once.
    assert Notification.objects.filter(connection=pager).count() == 1
    assert Notification.objects.filter(person=mia, urgent=True, deduplication_key__startswith="event:").count() == 2

    # A handler that runs after the decision wakes no one.
    Notification.objects.all().delete()
    void_request(ApprovalRequest.objects.get(), by=ian, reason="not needed")
    assert notify_of_event(Event.objects.filter(kind="question.rung_reached").first()) == 0


def test_page_names_who_to_call_when_no_channel_exists(
    chatless_incident: Any, ian: Any, mia: Any, browser_for: Any, settings: Any
) -> None:
    settings.EMAIL_BACKEND = FILE_EMAIL_BACKEND
    approval_request = create_approval_request(chatless_incident, ian)
    assert not Notification.objects.exists()
    url = f"/approvals/{approval_request.pk}/"
    assert f"<b>Approvers cannot be notified.</b> {NO_CHANNEL_MESSAGE} Call {mia.name}." in _get_text(
        browser_for(ian).get(url)
    )
    for _ in range(2):  # an attempt that sent nothing does not count towards the rate limit
        response = browser_for(ian).post(f"{url}reminders/", follow=True)
        assert f"No reminder was sent. {NO_CHANNEL_MESSAGE} Call {mia.name}." in _get_text(response)
        assert "Reminded <" not in response.text


def test_sample_notification_uses_every_channel(mia: Any, browser_for: Any, smtp_server: Any) -> None:
    browser = Browser()
    with push_service(browser) as endpoint:
        assert browser_for(mia).post("/profile/devices/", browser.build_subscription(endpoint)).status_code == 302
        assert "Test notification queued for email and" in _get_text(
            browser_for(mia).post("/profile/notifications/test/", follow=True)
        )
        deliver_messages()
    assert browser.got[0]["title"] == smtp_server.mails[0]["Subject"] == "Test notification"
    html = _get_text(browser_for(mia).get("/profile/notifications/"))
    assert "Accepted by the mail server" in html
    assert "not yet displayed" in html


def _get_text(response: Any) -> str:
    assert response.status_code == 200, json.dumps(response.headers.items())
    return " ".join(response.content.decode().split())


@pytest.mark.parametrize("is_duplicate", [True, False])
def test_preview_advises_calling_only_those_who_could_approve(chatless_incident, ian, mia, settings, is_duplicate):
    settings.EMAIL_BACKEND = FILE_EMAIL_BACKEND
    if is_duplicate:
        Person.objects.filter(pk=mia.pk).update(name=ian.name)
    unsaved_request = build_unsaved_request(chatless_incident.environment, ian, APPROVE)

    warning = find_unreachable_approvers(unsaved_request, [["founder"]], viewer=ian)

    assert (warning is None) is is_duplicate
