"""Old notifications lose their text, unless something can still need it."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.chat import live_messages
from apps.communications.incidents.routes import create_route
from apps.core.clock import frozen_at
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.paging.pagerduty_incidents import fetch_triggered_incident
from apps.portal.database.retention import delete_expired
from apps.status_pages.updates.corrections import correct_update
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.factories import PersonFactory
from tests.communications.support.paging_routes import deliver
from tests.providers.factories import ConnectionFactory

TEXT = "Invoices are empty."


def apply_retention(days=91):
    with frozen_at(timezone.now() + timedelta(days=days)):
        delete_expired()


@pytest.mark.parametrize(
    ("state", "days", "expected_text"),
    [
        ("delivered", 89, TEXT),
        ("delivered", 91, ""),
        ("given_up", 91, ""),
        ("waiting", 91, TEXT),
        ("sending", 91, TEXT),
    ],
)
def test_only_old_finished_messages_lose_their_text_and_none_is_repeated(db, state, days, expected_text):
    connection = ConnectionFactory()
    enqueue(connection, TEXT, deduplication_key="once", scopes=(), subject="Invoices")
    Notification.objects.update(state=state)

    apply_retention(days)

    assert enqueue(connection, TEXT, deduplication_key="once", scopes=()) == 0
    assert Notification.objects.values_list("text", "subject", "state").get() == (expected_text, "Invoices", state)


def test_personal_email_loses_its_text_and_the_pages_say_so(incident, ian, browser_for):
    fields = {"person": ian, "delivery_channel": "mail", "state": "delivered", "delivered_at": timezone.now()}
    Notification.objects.create(organisation=ian.organisation, incident=incident, text=TEXT, scope_ids=[], **fields)

    apply_retention()

    for path in (f"/incidents/{incident.pk}/messages/", "/profile/notifications/"):
        assert "Text no longer stored" in browser_for(ian).get(path).content.decode()


def test_old_status_update_can_still_be_corrected_in_chat(incident, ian, slack):
    admin = PersonFactory(organisation=incident.organisation, roles=["admin"])
    create_route(incident.organisation, by=admin, name="Team", audience="internal", connection=slack.connection)
    update = post_update(incident, by=ian, audience="internal", text=TEXT)
    deliver()
    apply_retention()
    assert Notification.objects.get(live_message__isnull=False).text  # the incident's card

    correct_update(update, by=ian, text="Invoices are late.")
    deliver()
    live_messages.refresh_due()

    assert "Invoices are late." in str(slack.list_messages())
    assert TEXT not in str(slack.list_messages())


def test_pager_incident_is_found_without_the_text(incident, provider_simulators):
    pager = ConnectionFactory(organisation=incident.organisation, simulators=provider_simulators, provider="pagerduty")
    enqueue(pager, TEXT, deduplication_key="alarm:1", kind=NotificationKind.ALERT, scopes=(), incident=incident)
    deliver()
    provider_simulators.advance(60)

    apply_retention()

    assert Notification.objects.get(connection=pager).text == ""
    assert fetch_triggered_incident(incident, pager)
