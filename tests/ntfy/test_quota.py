"""The daily quota of a real ntfy server that stands in for ntfy.sh."""

import pytest
from django.core import mail

from apps.notifications.kinds import NotificationKind
from apps.notifications.models import ChannelFailure, Notification
from apps.notifications.people import save_push_app
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.push_apps import ntfy
from tests.communications.support.paging import run_workers, skip_minutes
from tests.ntfy.server import TOKEN, read_topic, run_ntfy

DAILY_LIMIT = 5


@pytest.fixture(autouse=True)
def small_quota(monkeypatch):
    monkeypatch.setenv("NTFY_VISITOR_MESSAGE_DAILY_LIMIT", str(DAILY_LIMIT))
    monkeypatch.setenv("NTFY_VISITOR_REQUEST_LIMIT_EXEMPT_HOSTS", "192.0.2.1")  # instead of loopback
    monkeypatch.setattr(ntfy, "RESERVED_MESSAGES", 2)


@pytest.fixture
def as_public_host(monkeypatch):
    monkeypatch.setattr(ntfy, "PUBLIC_HOST", "127.0.0.1")


def add_app(person, server, token=""):
    app = ntfy.Ntfy(server, token)
    save_push_app(person, "ntfy", app)
    return app


def notify(person, *subjects, kind=NotificationKind.OTHER):
    for subject in subjects:
        channels = RecipientChannels([person], None, person.organisation_id)
        notify_people(channels, "Text", deduplication_key=subject, kind=kind, scopes=(), subject=subject, link_url="/")
        run_workers()


def list_titles(app):
    return [message["title"] for message in read_topic(app.server, app.topic)]


def list_emails(person):
    return [message.subject for message in mail.outbox if message.to == [person.email]]


@pytest.mark.usefixtures("as_public_host")
def test_colleagues_routine_messages_leave_room_for_a_page(team, protected_server):
    run_workers()
    colleague = add_app(team.manager, protected_server, TOKEN)  # a token alone does not raise the quota
    on_call = add_app(team.primary, protected_server, TOKEN)
    notify(team.manager, *"abcde")
    notify(team.primary, "f")
    team.page()
    assert list_titles(colleague) == list("abc")
    assert list_emails(team.manager)[-5:] == list("abcde")
    assert [message["priority"] for message in read_topic(protected_server, on_call.topic)] == [5]
    assert not ChannelFailure.objects.exists()


@pytest.mark.usefixtures("as_public_host")
def test_repeating_notice_is_pushed_once_an_hour(team, server):
    run_workers()
    app = add_app(team.admin, server)
    notify(team.admin, "a", "b", kind=NotificationKind.RUNNER_OUTAGE)
    skip_minutes(61)
    notify(team.admin, "c", kind=NotificationKind.RUNNER_OUTAGE)
    assert list_titles(app) == list("ac")
    assert list_emails(team.admin)[-3:] == list("abc")


def test_own_server_gets_every_message_until_it_refuses_one(team, server):
    run_workers()
    app = add_app(team.admin, server)
    notify(team.admin, *"abcdef", kind=NotificationKind.RUNNER_OUTAGE)
    assert list_titles(app) == list("abcde")
    refused = Notification.objects.get(subject="f", delivery_channel="ntfy")
    assert (refused.state, refused.attempts) == ("given_up", 1)
    assert ChannelFailure.objects.get().quota_resets_at > refused.created_at


@pytest.mark.usefixtures("as_public_host")
def test_paid_plan_has_no_reserve(tmp_path):
    with run_ntfy(tmp_path, is_protected=True, is_paid=True) as url:
        assert ntfy.Ntfy(url, "").fetch_quota().remaining == DAILY_LIMIT
        assert ntfy.Ntfy(url, TOKEN).fetch_quota() is None
