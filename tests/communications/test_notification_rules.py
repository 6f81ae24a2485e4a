"""Routing updates to audiences: once, in order, and followed by the resolution."""

from __future__ import annotations

from datetime import timedelta

import pytest
import time_machine
from django.urls import reverse
from django.utils import timezone

from apps.checklists.lifecycle import create_checklist
from apps.checklists.models import Checklist
from apps.communications.channels import get_channel_inventory
from apps.communications.direct_messages import send_update_reminders
from apps.communications.incidents.routes import create_route, retire_route
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents import lifecycle
from apps.incidents.impact.affected import mark_affected
from apps.incidents.lifecycle.terms import set_clients
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.notifications.outbox import THREAD_ROOT_PREFIX
from apps.status_pages.models import Route, Update
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.resolution import post_resolution
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages
from tests.providers.factories import ConnectionFactory
from tests.support.migrations import run_migration_sql


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def make_connection(environment, provider_simulators):
    def make(provider):
        return ConnectionFactory(
            organisation=environment.organisation,
            simulators=provider_simulators,
            provider=provider,
            name=f"Their {provider}",
        )

    return make


@pytest.fixture
def agencies(environment, amy, make_connection):
    fields = {"name": "Agencies", "audience": "stakeholder", "recipients": ["a@agency.example", "b@agency.example"]}
    return create_route(environment.organisation, by=amy, connection=make_connection("resend"), **fields)


def list_notice_texts(route):
    consume_events()
    return list(route.notifications.order_by("created_at").values_list("text", flat=True))


@pytest.mark.django_db(transaction=True)
def test_update_is_emailed_only_to_its_audience(incident, ian, agencies, provider_simulators):
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.", next_update_minutes=15)
    assert len(list_notice_texts(agencies)) == 1
    assert "Some pages fail to load." in list_notice_texts(agencies)[0]
    deliver_messages()
    emails = [entry for entry in provider_simulators.journal("resend") if entry["method"] == "POST"]
    assert len(emails) == 1
    assert "a@agency.example" in str(emails)
    assert "canary" not in str(emails)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("hours", [0, -2], ids=["correct-clock", "slow-clock"])
def test_sweep_routes_missed_update_once(incident, ian, agencies, hours):
    with time_machine.travel(timezone.now() + timedelta(hours=hours)):  # does not affect the PostgreSQL clock
        post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    # Simulate a lost signal: the update exists but was never routed.
    Notification.objects.all().delete()
    Update.objects.update(routed_at=None)
    consume_events()
    consume_events()
    assert len(list_notice_texts(agencies)) == 1


@pytest.mark.django_db(transaction=True)
def test_updates_continue_same_thread_and_status_entry(
    incident, ian, amy, environment, make_connection, provider_simulators
):
    for provider in ("slack", "statuspage"):
        fields = {"name": provider, "audience": "public", "connection": make_connection(provider)}
        create_route(environment.organisation, by=amy, **fields)
    for text in ("First words", "Second words"):
        post_update(incident, by=ian, audience="public", text=text)
    for _ in range(3):
        deliver_messages()
    assert set(Notification.objects.values_list("state", flat=True)) == {"delivered"}
    posts = [entry for entry in provider_simulators.journal("slack") if "chat.postMessage" in entry["path"]]
    threads = [
        "thread_ts" in str(entry)
        for entry in posts
        if "We are investigating this issue" in str(entry) or "words" in str(entry)
    ]
    assert threads == [False, True, True], "the thread root, then two replies"
    create_requests = [entry for entry in provider_simulators.journal("statuspage") if entry["method"] == "POST"]
    assert len(create_requests) == 1


@pytest.mark.django_db(transaction=True)
def test_updates_keep_order_after_outage(incident, ian, agencies, provider_simulators):
    provider_simulators.inject_fault("status", slug="resend", status=503, times=1)
    post_update(incident, by=ian, audience="public", text="First words")
    deliver_messages()
    post_update(incident, by=ian, audience="public", text="Second words")
    assert deliver_messages() == 0  # the second waits for the first
    Notification.objects.filter(state="waiting").update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    deliver_messages()
    Notification.objects.filter(state="waiting").update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    deliver_messages()
    first, second = agencies.notifications.order_by("created_at")
    assert (first.state, second.state) == ("delivered", "delivered")
    assert first.delivered_at < second.delivered_at


@pytest.mark.django_db(transaction=True)
def test_deferred_route_gets_latest_update_once_identified(incident, ian, amy, environment, make_connection):
    fields = {
        "name": "Clients",
        "audience": "stakeholder",
        "connection": make_connection("slack"),
        "timing": "assessed",
    }
    clients = create_route(environment.organisation, by=amy, **fields)
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    post_update(incident, by=ian, audience="stakeholder", text="We know more.")
    assert list_notice_texts(clients) == []
    lifecycle.identify(incident, by=ian)
    assert len(list_notice_texts(clients)) == 1
    assert "We know more." in list_notice_texts(clients)[0]


@pytest.mark.django_db(transaction=True)
def test_resolution_is_sent_to_previously_notified_routes(incident, ian, agencies):
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    lifecycle.resolve(incident, by=ian)
    assert "This incident has been resolved" in list_notice_texts(agencies)[-1]
    assert incident.updates.filter(phase="resolved").count() == 1
    consume_events()
    assert len(list_notice_texts(agencies)) == 2


@pytest.mark.django_db(transaction=True)
def test_unannounced_incident_sends_no_resolution(incident, ian, agencies):
    post_update(incident, by=ian, audience="internal", text="Only us")
    lifecycle.resolve(incident, by=ian)
    assert incident.updates.count() == 1
    assert list_notice_texts(agencies) == []


@pytest.mark.parametrize(
    ("existing_title", "expected_titles"),
    [
        ("What those outside are owed", {"What those outside are owed"}),
        ("Unrelated checklist", {"Unrelated checklist", "External follow-ups"}),
    ],
    ids=["legacy-title", "other-title"],
)
def test_resolution_does_not_duplicate_checklist_with_legacy_title(incident, ian, existing_title, expected_titles):
    """Earlier versions stored the "External follow-ups" checklist as "What those outside are owed"."""
    create_checklist(incident, None, existing_title, [{"text": "Send an incident summary."}], by=SYSTEM)
    Checklist.objects.update(kind="")
    run_migration_sql("checklists.0007_backfill_kinds")
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    lifecycle.resolve(incident, by=ian)
    assert post_resolution(incident) == 1
    assert set(incident.checklists.values_list("title", flat=True)) == expected_titles


def test_false_or_incomplete_public_update_is_rejected(incident, ian):
    lifecycle.start_recovery(incident)
    with pytest.raises(InvalidInputError, match="still in progress"):
        post_update(incident, by=ian, audience="public", text="The issue is resolved.")
    with pytest.raises(InvalidInputError, match=r"Fill in these placeholders: incident\.summary"):
        post_update(incident, by=ian, audience="public", text="It is [[incident.summary]].")
    assert not Update.objects.exists()
    # Internal updates are not fact-checked.
    post_update(incident, by=ian, audience="internal", text="The issue is resolved, I think.")


def test_chat_is_reminded_before_and_after_update_is_due(incident, ian):
    def list_reminders(*, due_in_minutes):
        next_update_at = timezone.now() + timedelta(minutes=due_in_minutes)
        Incident.objects.filter(pk=incident.pk).update(next_update_at=next_update_at)
        send_update_reminders()
        send_update_reminders()  # a second call must not send duplicates
        return reminders.order_by("-created_at").values_list("text", flat=True)

    reminders = Notification.objects.filter(incident=incident).exclude(deduplication_key__startswith=THREAD_ROOT_PREFIX)

    assert list(list_reminders(due_in_minutes=10)) == []
    assert "is due at" in list_reminders(due_in_minutes=2)[0]
    assert "is overdue" in list_reminders(due_in_minutes=-6)[0]
    assert reminders.count() == 2


def test_route_creation_is_validated(environment, ian, amy, make_connection, agencies):
    mail, flags = agencies.connection, make_connection("launchdarkly")

    def make(**fields):
        return create_route(environment.organisation, **{"by": amy, "name": "X", "audience": "public", **fields})

    with pytest.raises(ForbiddenError):
        make(by=ian, connection=mail, recipients=["a@b.example"])
    with pytest.raises(InvalidInputError, match="cannot receive notifications"):
        make(connection=flags)
    with pytest.raises(InvalidInputError, match="at least one recipient"):
        make(connection=mail)
    with pytest.raises(InvalidInputError, match="not a valid email address"):
        make(connection=mail, recipients=["a@b.example\nBcc: all@b.example"])
    with pytest.raises(ApplicationError, match="already exists"):
        make(connection=mail, recipients=["a@b.example"], name="Agencies")
    # Deleting a rule frees its name.
    retire_route(agencies, by=amy)
    make(connection=mail, recipients=["a@b.example"], name="Agencies")


@pytest.mark.django_db(transaction=True)
def test_pages_show_routes_and_delivery_status(browser_for, ian, amy, stella, incident, environment, make_connection):
    chat = make_connection("slack")
    browser = browser_for(amy)
    path = reverse("communications:routes")
    fields = {"name": "Partners", "audience": "stakeholder", "connection": chat.pk, "timing": "by_hand"}
    assert browser.post(path, {**fields, "name": ""}).status_code == 422
    assert browser.post(path, fields).status_code == 302
    assert "Partners" in browser.get(path).content.decode()
    # A manual rule sends nothing until someone clicks its button.
    update = post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    messages = reverse("communications:delivery_log", args=[incident.pk])
    browser = browser_for(ian)
    assert "Send to Partners" in browser.get(messages).content.decode()
    route = Route.objects.get()
    assert browser.post(reverse("communications:send", args=[incident.pk, update.pk, route.pk])).status_code == 302
    html = browser.get(messages).content.decode()
    assert "Send to Partners" not in html
    assert "<span>Waiting" in html
    assert browser_for(stella).get(messages).status_code == 403


def test_api_creates_and_retires_routes(api_client_for, client, amy, make_connection):
    api_client = api_client_for(amy, scopes=("read", "write", "admin"))
    body = {"name": "Partners", "audience": "public", "connection": str(make_connection("slack").pk)}
    response = api_client.post("/notification-rules", body)
    assert response.status_code == 201, response.content
    assert [entry["name"] for entry in api_client.get("/notification-rules").json()["items"]] == ["Partners"]
    assert (
        client.delete(f"/api/v1/notification-rules/{response.json()['id']}", headers=api_client.headers).status_code
        == 204
    )
    assert api_client.get("/notification-rules").json()["items"] == []


@pytest.mark.django_db(transaction=True)
def test_client_route_gets_latest_update_once_client_is_affected(incident, ian, amy, environment, make_connection):
    (kestrel,) = set_clients(environment.organisation, by=amy, names=["Kestrel"])
    fields = {"name": "Kestrel", "audience": "stakeholder", "recipients": ["k@kestrel.example"], "client": kestrel}
    route = create_route(environment.organisation, by=amy, connection=make_connection("resend"), **fields)
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load.")
    assert list_notice_texts(route) == []
    mark_affected(incident, by=ian, clients=[kestrel])
    assert ["Some pages fail to load." in text for text in list_notice_texts(route)] == [True]


def test_channel_list_describes_what_each_receives(incident, agencies, amy, browser_for):
    content_by_channel = {entry.name: entry.contents for entry in get_channel_inventory(amy)}
    assert any("approval requests" in description for description in content_by_channel["#incidents"])
    assert content_by_channel["a@agency.example, b@agency.example"] == ["stakeholder updates for Agencies"]
    assert "#incidents" in browser_for(amy).get("/notification-rules/").content.decode()
