"""Notifications and pages through a real ntfy server."""

from urllib.parse import urlsplit

import pytest
from django.db import transaction
from django.test import Client

from apps.notifications import send_methods
from apps.notifications.models import ChannelFailure
from apps.notifications.people import save_push_app
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.push_apps.base import PushMessage, Urgency
from apps.notifications.push_apps.ntfy import MAX_TEXT_LENGTH, Ntfy, NtfyForm
from rollback_portal.sdk.contract import OutcomeKind
from tests.communications.support.paging import run_workers, skip_minutes
from tests.ntfy.server import TOKEN, read_topic


def publish(app, text="Down"):
    message = PushMessage("1", "Café ☕", text, Urgency.PAGE, "https://portal.example/ack/1", "Acknowledge")
    return app.send(app.build_publish_request(message))


def test_one_acknowledgement_clears_the_page_for_everyone(team, protected_server):
    apps = [Ntfy(protected_server, TOKEN), Ntfy(protected_server, TOKEN)]
    save_push_app(team.primary, "ntfy", apps[0])
    save_push_app(team.secondary, "ntfy", apps[1])
    team.page()
    assert read_topic(protected_server, apps[1].topic) == []
    skip_minutes(5)
    run_workers()

    [message] = read_topic(protected_server, apps[1].topic)
    Client().post(urlsplit(message["actions"][0]["url"]).path)
    skip_minutes(5)
    run_workers()
    for app in apps:
        message, clearing = read_topic(protected_server, app.topic)
        assert message["priority"] == 5
        assert (clearing["event"], clearing["sequence_id"]) == ("message_clear", message["sequence_id"])


def test_routine_message_is_silent_in_quiet_hours_and_one_failing_device_stops_no_other(
    team, protected_server, monkeypatch
):
    monkeypatch.setattr(send_methods, "is_in_quiet_hours", lambda person: True)
    app = Ntfy(protected_server, TOKEN)
    unauthorised = save_push_app(team.primary, "ntfy", Ntfy(protected_server, ""))
    save_push_app(team.primary, "ntfy", app)
    channels = RecipientChannels([team.primary], None, team.primary.organisation_id)
    with transaction.atomic():
        notify_people(channels, "Done", deduplication_key="test", scopes=(), subject="Done", link_url="/")
    run_workers()
    assert [message["priority"] for message in read_topic(protected_server, app.topic)] == [2]
    assert ChannelFailure.objects.get().device == unauthorised


@pytest.mark.parametrize(
    ("text", "received"),
    [("🔥" * 5000, "🔥" * (MAX_TEXT_LENGTH - 1) + "…"), ('"{{.x}}" **a**\nb', '"{{.x}}" **a**\nb')],
    ids=["long", "markup"],
)
def test_text_arrives_as_text(server, text, received):
    app = Ntfy(server, "")
    assert publish(app, text).kind is OutcomeKind.SUCCEEDED
    [message] = read_topic(server, app.topic)
    assert (message["title"], message["message"]) == ("Café ☕", received)


def test_form_takes_only_a_servers_address(server):
    assert NtfyForm({"server": f" {server}/ ", "token": f" {TOKEN} "}).is_valid()
    for address in (f"{server}/alerts", f"{server}?a", server.replace("//", "//a:b@"), server.removeprefix("http://")):
        assert list(NtfyForm({"server": address}).errors) == ["server"]


def test_outbound_policy_applies_when_adding_and_when_sending(server, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    app = Ntfy(server, "")
    assert not NtfyForm({"server": server}).is_valid()
    assert publish(app).kind is OutcomeKind.NOT_SENT
    assert read_topic(server, app.topic) == []
