"""Whoever must vote is told by every way they have, and where nobody can be told the portal says so."""

from __future__ import annotations

import json
from datetime import UTC, datetime, time
from typing import Any
from urllib.parse import urlsplit

import pytest

from apps.approvals.models import Rung
from apps.approvals.requests import expiry
from apps.approvals.requests.lifecycle import ask
from apps.approvals.requests.reminders import remind, unreached
from apps.communications.models import Device, Notice
from apps.communications.notifications import delivery, dispatcher
from apps.communications.people import devices, preferences
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event
from tests.communications.outside_people import Browser, mail_server, push_service
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

FILES = "django.core.mail.backends.filebased.EmailBackend"


@pytest.fixture
def alone(environment: Any) -> Any:
    """An incident where no chat is connected, as in a new team."""
    environment.connections.all().delete()
    return IncidentFactory(environment=environment)


@pytest.fixture
def by_smtp(settings: Any) -> Any:
    settings.EMAIL_BACKEND = "django.core.mail.backends.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_USE_TLS = "127.0.0.1", False
    with mail_server() as server:
        settings.EMAIL_PORT = server.server_address[1]
        yield server


def asked(incident: Any, by: Any) -> Any:
    question = ask(
        organisation=incident.organisation, kind="test", title="Roll back portal", url="/incidents/", subject=incident,
        requester=by, content={}, rule={"all_of": ["founder"]}, incident=incident, environment=incident.environment,
    )  # fmt: skip
    dispatcher.sweep()
    return question


def test_a_new_team_is_mailed_and_the_portal_knows_who_has_opened_it(
    alone: Any, ian: Any, mia: Any, by_smtp: Any, page: Any
) -> None:
    question = asked(alone, ian)
    assert delivery.deliver_due() == 1
    (mail,) = by_smtp.mails
    assert (mail["To"], mail["Subject"].partition(" by ")[0]) == (mia.email, "Approve or reject")
    link = urlsplit(mail.get_content().split()[-1]).path
    assert page(ian).get(link).url == "/incidents/"
    assert Notice.objects.get().opened_at is None, "somebody else has followed it"
    assert page(mia).get(link).url == "/incidents/"
    told = page(ian).get(f"/approvals/{question.pk}/messages/").content.decode()
    assert mia.name in told
    assert "taken by the mail server" in told
    assert "opened" in told.partition("taken by")[2]


def test_asking_again_really_asks_again(alone: Any, ian: Any, mia: Any, by_smtp: Any, page: Any) -> None:
    question = asked(alone, ian)
    answer = page(ian).post(f"/approvals/{question.pk}/reminders/", follow=True)
    assert f"is on its way: {mia.name} by mail" in answer.content.decode()
    dispatcher.sweep()
    assert delivery.deliver_due() == 2
    assert [mail["Subject"].split()[0] for mail in by_smtp.mails] == ["Approve", "Reminder,"]


def test_a_mailbox_that_does_not_exist_is_said_and_whom_to_call(alone: Any, ian: Any, mia: Any, by_smtp: Any) -> None:
    mia.email, mia.phone = "gone@example.com", "+61 3 5550 1234"
    mia.save()
    question = asked(alone, ian)
    assert delivery.deliver_due() == 0
    found = unreached(question)
    assert found.fact == "Nobody was told."
    assert "550 no such mailbox" in found.text
    assert found.text.endswith(f"Call {mia.name} (+61 3 5550 1234).")


def test_a_mail_server_that_is_down_is_asked_once_for_all(
    alone: Any, ian: Any, mia: Any, settings: Any, nobody: str
) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_PORT, settings.EMAIL_USE_TLS = "127.0.0.1", urlsplit(nobody).port, False
    remind(asked(alone, ian), by=ian)
    dispatcher.sweep()
    assert delivery.deliver_due() == 0
    assert sorted(Notice.objects.values_list("attempts", "state")) == [(0, "waiting"), (1, "waiting")]


def test_a_device_shows_what_only_it_can_read_and_says_so(alone: Any, ian: Any, mia: Any, client: Any) -> None:
    browser = Browser()
    with push_service(browser) as address:
        devices.add(mia, name="Chrome on Android", **browser.given(address))
        question = asked(alone, ian)
        delivery.deliver_due()
    (told,) = browser.got
    assert told["title"].endswith(": Roll back portal")
    assert (told["tag"], told["silent"]) == (str(question.pk), False)
    assert browser.headers[0]["Urgency"] == "high"
    notice = Notice.objects.get(way="phone")
    assert urlsplit(told["url"]).path == f"/messages/{notice.pk}/"
    assert client.post(told["receipt"]).status_code == 204
    notice.refresh_from_db()
    assert notice.shown_at is not None
    assert client.post(told["receipt"][:-1] + "!").status_code == 404


def test_a_device_that_its_browser_has_forgotten_is_asked_no_more(alone: Any, ian: Any, mia: Any) -> None:
    browser = Browser()
    browser.status = 410
    with push_service(browser) as address:
        devices.add(mia, name="Chrome on Android", **browser.given(address))
        asked(alone, ian)
        delivery.deliver_due()
    assert Device.objects.get().ended_at is not None
    assert Notice.objects.get(way="phone").last_error.startswith("Chrome on Android takes no notifications any more")


def test_an_address_that_the_operator_has_not_opened_is_no_push_service(
    mia: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    with pytest.raises(Unacceptable, match="Address not allowed"):
        devices.add(mia, name="Chrome", **Browser().given("http://127.0.0.1:9/a"))
    with pytest.raises(Unacceptable, match="did not say where"):
        devices.add(mia, name="Chrome", endpoint="https://push.example/a", public_key="AAAA", secret="AAAA")


@pytest.mark.parametrize(
    ("begins", "ends", "at", "quiet"),
    [("22:00", "07:00", "23:30", True), ("22:00", "07:00", "06:59", True), ("22:00", "07:00", "07:00", False),
     ("13:00", "14:00", "13:30", True), ("13:00", "14:00", "12:59", False)],
)  # fmt: skip
def test_quiet_hours_go_by_the_clock_where_the_person_is(
    mia: Any, begins: str, ends: str, at: str, quiet: bool
) -> None:
    mia.user.time_zone = "Australia/Melbourne"  # eleven hours ahead of UTC in January
    mia.quiet_from, mia.quiet_until = time.fromisoformat(begins), time.fromisoformat(ends)
    clock = time.fromisoformat(at)
    now = datetime(2026, 1, 10, (clock.hour - 11) % 24, clock.minute, tzinfo=UTC)
    assert preferences.is_quiet(mia, now) is quiet


@pytest.mark.parametrize(("severity", "silent"), [("P1", False), ("P2", True)])
def test_only_a_bad_incident_rings_in_quiet_hours(
    environment: Any, ian: Any, mia: Any, severity: str, silent: bool, page: Any
) -> None:
    always = {"ways": ["phone"], "quiet_from": "00:00", "quiet_until": "23:59"}
    assert page(mia).post("/profile/notifications/choices/", always).status_code == 302
    incident, browser = IncidentFactory(environment=environment, severity=severity), Browser()
    with push_service(browser) as address:
        devices.add(mia, name="Chrome on Android", **browser.given(address))
        asked(incident, ian)
        delivery.deliver_due()
    assert [told["silent"] for told in browser.got] == [silent]
    assert not Notice.objects.filter(way="mail").exists(), "she has switched mails off"


def test_the_pager_is_called_once_when_nobody_has_decided_about_a_p1(
    alone: Any, ian: Any, mia: Any, outside: Any
) -> None:
    pager = ConnectionFactory(organisation=alone.organisation, simulators=outside, provider="pagerduty")
    alone.environment.connections.create(organisation=alone.organisation, role="paging", connection=pager)
    ask(
        organisation=alone.organisation, kind="test", title="Roll back portal", url="/incidents/", subject=alone,
        requester=ian, content={}, rule={"all_of": ["founder"]}, incident=alone, environment=alone.environment,
        ladder=[{"minutes": 5, "roles": ["founder"]}, {"minutes": 10, "roles": ["founder"]}],
    )  # fmt: skip
    Rung.objects.update(at="2020-01-01T00:00Z")
    expiry.close_overdue()
    for event in Event.objects.filter(kind="question.rung_reached"):
        dispatcher.listen(None, event_id=event.pk, kind=event.kind)
    assert Notice.objects.filter(connection=pager).count() == 1
    assert Notice.objects.filter(person=mia, rings=True, reason__startswith="event:").count() == 2


def test_where_nobody_can_be_told_the_pages_say_whom_to_call(
    alone: Any, ian: Any, mia: Any, page: Any, settings: Any
) -> None:
    settings.EMAIL_BACKEND = FILES
    question = asked(alone, ian)
    assert not Notice.objects.exists()
    here = f"/approvals/{question.pk}/"
    assert f"<b>Nobody can be told.</b> No chat, mail server or phone is set up for this. Call {mia.name}." in _text(
        page(ian).get(here)
    )
    answer = page(ian).post(f"{here}reminders/", follow=True)
    assert f"Nobody was reminded. No chat, mail server or phone is set up for this. Call {mia.name}." in _text(answer)


def test_a_trial_goes_every_way_there_is(mia: Any, page: Any, by_smtp: Any) -> None:
    browser = Browser()
    with push_service(browser) as address:
        assert page(mia).post("/profile/devices/", browser.given(address)).status_code == 302
        assert "A trial is on its way: mail and" in _text(page(mia).post("/profile/notifications/trials/", follow=True))
        delivery.deliver_due()
    assert browser.got[0]["title"] == by_smtp.mails[0]["Subject"] == "A trial: this is how you are told"
    shown = _text(page(mia).get("/profile/notifications/"))
    assert "taken by the mail server" in shown
    assert "not shown yet" in shown


def _text(answer: Any) -> str:
    assert answer.status_code == 200, json.dumps(answer.headers.items())
    return " ".join(answer.content.decode().split())
