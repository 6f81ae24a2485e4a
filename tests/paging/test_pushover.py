"""Pushover against a local stand-in for its API, and what all push apps share: credentials, health and silencing."""

import json
import threading
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlsplit

import pytest
from cryptography.fernet import Fernet
from django.core import mail
from django.core.serializers import serialize
from django.db import transaction
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from apps.accounts.authentication.sessions import reclaim_account
from apps.communications.sample_message import send_test_notification
from apps.notifications import destinations
from apps.notifications.channel_health import ChannelHealth
from apps.notifications.channel_types import CHANNEL_TYPES
from apps.notifications.models import ChannelFailure, Device, DeviceCredential, Notification
from apps.notifications.people import deactivate_device, load_push_app, save_push_app, update_preferences
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.notifications.push_apps import pushover
from apps.notifications.push_apps.base import PushMessage, Urgency
from apps.paging import lifecycle
from apps.paging.models import Page
from apps.people.users.erasure import erase
from apps.providers.connections.key_rotation import reencrypt_all
from apps.readiness.checks.paging import _check_administrators, _check_person
from apps.timeline.models import Event
from rollback_portal.sdk.contract import OutcomeKind
from tests.communications.support.paging import run_workers, skip_minutes
from tests.support.clients import sign_in
from tests.support.servers import LocalThreadingHTTPServer, read_body

pytestmark = pytest.mark.core
KEYS = {"user_key": "u1" * 15, "token": "a2" * 15}
ACCEPTED = (200, {"status": 1})
OVER_QUOTA = (429, {"status": 0, "errors": ["application is over its monthly message limit"]})
RESET_TIME = 4_102_444_800  # 2100-01-01


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        assert self.path == f"/1/apps/limits.json?token={KEYS['token']}"
        self.send_json(200, {"status": 1, "limit": 10_000, "remaining": self.server.remaining, "reset": RESET_TIME})

    def do_POST(self):
        self.server.requests.append({"path": self.path, **dict(parse_qsl(read_body(self).decode()))})
        if self.server.reply is None:
            return
        self.send_json(*self.server.reply)

    def send_json(self, status, body):
        self.send_response(status)
        self.send_header("X-Limit-App-Reset", str(RESET_TIME))
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args):
        pass


@pytest.fixture
def api(monkeypatch):
    with LocalThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.requests, server.reply, server.remaining = [], ACCEPTED, 10_000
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


def notify(people, key, **fields):
    channels = RecipientChannels(people, None, people[0].organisation_id)
    notify_people(channels, key, deduplication_key=key, scopes=(), subject=key, link_url="/", **fields)


def list_emails(person):
    return [message.subject for message in mail.outbox if message.to == [person.email]]


@pytest.mark.parametrize(("remaining", "is_pushed"), [(501, True), (500, False), (0, False), ("unknown", True)])
def test_routine_message_goes_by_email_once_only_the_reserve_is_left(team, device, api, remaining, is_pushed):
    api.remaining = remaining
    notify([team.primary], "Routine")
    run_workers()
    assert len(api.requests) == int(is_pushed)
    assert list_emails(team.primary) == ([] if is_pushed else ["Routine"])
    assert ChannelFailure.objects.exists() == (remaining == 0)


def test_exhausted_quota_escalates_at_once_and_fails_the_channel_until_it_resets(team, device, api):
    api.reply = OVER_QUOTA
    page = team.page()
    skip_minutes(2)
    run_workers()
    assert (page.level, len(api.requests)) == ("secondary", 1)
    assert list_emails(team.primary) == [page.notifications.get(device=device).subject]
    [failure] = ChannelHealth(device.organisation_id).list_failures()
    assert (failure.recipient, failure.quota_resets_at.timestamp()) == (team.primary, RESET_TIME)
    assert "2100-01-01" in failure.error

    ChannelFailure.objects.update(quota_resets_at=failure.failed_at)
    assert ChannelHealth(device.organisation_id).list_failures() == []


def test_exhausted_quota_puts_paging_at_risk_although_email_works(team, api):
    save_push_app(team.admin, "pushover", pushover.Pushover(**KEYS))
    for remaining, state in ((500, "ready"), (0, "at_risk")):
        api.remaining = remaining
        notify([team.admin], f"{remaining} left")
        run_workers()
        health = ChannelHealth(team.admin.organisation_id)
        assert _check_administrators(team.environment, health).state == state
        assert (_check_person(team.admin, team.environment, health) is None) == (state == "ready")
        assert list_emails(team.admin).count(f"{remaining} left") == 1


@pytest.mark.parametrize(
    ("status", "kind", "seconds"), [(500, OutcomeKind.RETRY_LATER, 5), (408, OutcomeKind.REJECTED, None)]
)
def test_only_server_errors_are_retried_and_after_five_seconds(api, status, kind, seconds):
    api.reply = (status, {})
    app = pushover.Pushover(**KEYS)
    outcome = app.send(app.build_publish_request(PushMessage("1", "Title", "Text", Urgency.PAGE, "/", "Open")))
    assert (outcome.kind, outcome.retry_after_seconds) == (kind, seconds)


def test_workers_share_two_requests_and_keep_one_for_pages(team):
    people = [team.primary, team.secondary, team.manager]
    for person in people:
        save_push_app(person, "pushover", pushover.Pushover(**KEYS))

    def claim_as_separate_workers():
        rows = destinations._fetch_due(get_due=destinations.get_due_notifications)
        candidates = [row for row in map(destinations.Candidate._make, rows) if row.device_id]
        return [candidate.is_routine for candidate in candidates if destinations.claim(candidate)]

    notify(people, "Routine")
    assert claim_as_separate_workers() == [True]
    notify(people, "Page", page_level="primary")
    assert claim_as_separate_workers() == [False]
    Notification.objects.filter(state="sending").update(state="delivered")
    assert claim_as_separate_workers() == [False, False]


def test_urgent_message_is_sent_before_an_older_routine_one(team):
    for person in (team.primary, team.secondary):
        save_push_app(person, "pushover", pushover.Pushover(**KEYS))
    notify([team.primary], "Routine")
    notify([team.secondary], "Urgent")
    Notification.objects.filter(person=team.secondary).update(urgent=True)
    candidates = destinations.list_candidates(destinations.get_due_notifications, [])
    pushed = Notification.objects.filter(pk__in=[row[0] for row in candidates if row.device_id])
    assert [message.person for message in pushed] == [team.secondary]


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
