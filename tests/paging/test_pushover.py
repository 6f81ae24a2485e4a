"""Pushover against a local stand-in for its API, and what all push apps share: credentials, health and silencing."""

import json
import threading
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlsplit

import pytest
from cryptography.fernet import Fernet
from django.core.serializers import serialize
from django.db import transaction
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.accounts.authentication.sessions import reclaim_account
from apps.communications.sample_message import send_test_notification
from apps.notifications.channel_types import CHANNEL_TYPES
from apps.notifications.models import ChannelFailure, Device, DeviceCredential, Notification
from apps.notifications.people import deactivate_device, load_push_app, update_preferences
from apps.notifications.push_apps import pushover
from apps.paging import lifecycle
from apps.paging.models import Page
from apps.people.users.erasure import erase
from apps.providers.connections.key_rotation import reencrypt_all
from apps.timeline.models import Event
from tests.communications.support.paging import run_workers, skip_minutes
from tests.support.clients import sign_in
from tests.support.servers import LocalThreadingHTTPServer, read_body

pytestmark = pytest.mark.core
KEYS = {"user_key": "u1" * 15, "token": "a2" * 15}
ACCEPTED = (200, {"status": 1})


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.requests.append({"path": self.path, **dict(parse_qsl(read_body(self).decode()))})
        if self.server.reply is None:
            return
        status, body = self.server.reply
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def api(monkeypatch):
    with LocalThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.requests, server.reply = [], ACCEPTED
        monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
        monkeypatch.setattr(pushover, "API_URL", f"http://127.0.0.1:{server.server_port}/1")
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def device(team, api):
    """The primary's only channel."""
    update_preferences(team.primary, channels=[], quiet_from=None, quiet_until=None)
    sign_in(team.primary, force=True).post(reverse("communications:add_push_app", args=["pushover"]), KEYS)
    team.primary.refresh_from_db()
    return Device.objects.get()


def test_every_channel_key_fits_its_columns():
    assert max(map(len, CHANNEL_TYPES)) <= Device._meta.get_field("kind").max_length


def test_page_repeats_until_the_apps_button_acknowledges_it(team, device, api, settings):
    settings.BASE_URL = "https://portal.example"
    team.page()
    [message] = api.requests
    assert (message["user"], message["token"]) == tuple(KEYS.values())
    assert (message["priority"], message["retry"], message["expire"]) == ("2", "60", "900")

    assert Client(enforce_csrf_checks=True).post(urlsplit(message["callback"]).path).status_code == 200
    run_workers()
    assert Page.objects.get().acknowledged_by == team.primary
    assert api.requests[1:] == [{"path": f"/1/receipts/cancel_by_tag/{message['tags']}.json", "token": KEYS["token"]}]


def test_unconfirmed_page_is_silenced_when_the_service_returns(team, device, api):
    api.reply = None
    lifecycle.acknowledge(team.page(), by=team.manager)
    skip_minutes(1)
    run_workers()
    alerting = Notification.objects.exclude(silence_after=None)
    assert alerting.update(silence_after=timezone.now()) == 1
    api.reply = ACCEPTED
    run_workers()
    assert api.requests[0]["tags"] in api.requests[-1]["path"]
    assert not alerting.exists()


@pytest.mark.parametrize("reply", [(400, {"status": 0, "errors": [f"{KEYS['token']} is invalid"]}), (200, "Sign in")])
def test_refusal_escalates_at_once_and_fails_the_channel_until_a_test_passes(team, device, api, reply):
    api.reply = reply
    assert team.page().level == "secondary"
    assert device.name in ChannelFailure.objects.get().label
    for model in (Device, DeviceCredential, ChannelFailure, Notification, Event):
        assert not any(key in serialize("json", model.objects.all()) for key in KEYS.values())

    api.reply = ACCEPTED
    send_test_notification(team.primary)
    run_workers()
    assert api.requests[-1]["priority"] == "1"
    assert not ChannelFailure.objects.exists()


def test_credentials_survive_a_key_rotation(device, settings):
    new_key = Fernet.generate_key().decode()
    settings.ENCRYPTION_KEYS = [new_key, *settings.ENCRYPTION_KEYS]
    reencrypt_all()
    settings.ENCRYPTION_KEYS = [new_key]
    assert load_push_app(device) == pushover.Pushover(**KEYS)


@pytest.mark.parametrize("cause", ["removal", "erasure", "reclaim"])
def test_credentials_are_deleted(team, device, cause):
    with transaction.atomic():
        if cause == "removal":
            deactivate_device(device, by=team.primary)
        elif cause == "erasure":
            erase(team.primary, by=team.admin)
        else:
            reclaim_account(team.primary.user)
    assert not DeviceCredential.objects.exists()
