"""What readers and external systems are told about merged incidents and about incidents with an entered end time."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.chat import live_messages
from apps.communications.incidents.routes import create_route
from apps.incidents import lifecycle
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging.pagerduty_incidents import link_external_incident
from apps.status_pages.models import StatusPage, Update
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.updates.incident_status import build_status
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events
from tests.adapters.support.statuspage import get_page
from tests.communications.support.paging_routes import PAGERDUTY_INCIDENT_ID, get_pagerduty_incident, pager
from tests.communications.support.subscribing import (
    ADA,
    amy,
    api_environment,
    create_subscriptions,
    deliver,
    list_emails,
    mail,
    organisation,
)
from tests.communications.workspace import extract_path
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

__all__ = ["amy", "api_environment", "mail", "organisation", "pager"]

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def duplicate(environment, incident):
    return IncidentFactory(environment=environment, title="Cannot pay")


def build_page():
    return public_page.build_page(StatusPage.objects.get())


def test_resolution_is_announced_only_when_the_survivor_ends(
    organisation, incident, duplicate, ian, amy, pager, provider_simulators
):
    status = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider="statuspage")
    create_route(organisation, by=amy, name="Statuspage", audience="public", connection=status)
    link_external_incident(duplicate, pager, PAGERDUTY_INCIDENT_ID, by=ian)
    create_subscriptions(organisation, ADA, incident=duplicate)
    for source in (incident, duplicate):
        post_update(source, by=ian, audience="public", text="Payments fail.", next_update_minutes=15)
    deliver()
    entries = Notification.objects.filter(connection=status).values_list("external_reference", flat=True)
    entry_ids = set(entries)

    def list_external_states():
        stored = get_page(provider_simulators)["incidents"]
        return [stored[entry_id]["status"] for entry_id in entry_ids] + [
            get_pagerduty_incident(provider_simulators)["status"]
        ]

    merging.merge(duplicate, incident, by=ian)
    post_update(incident, by=ian, audience="public", text="We found the cause.")
    deliver()
    assert not Update.objects.filter(phase="resolved").exists()
    assert "resolved" not in list_external_states()
    assert "We found the cause." in list_emails(provider_simulators)[-1]["text"]
    page = build_page()
    assert ([entry.incident for entry in page.ongoing], page.past) == ([incident], [])

    lifecycle.resolve(incident, by=ian)
    deliver()
    assert list_external_states() == ["resolved"] * 3
    assert list_emails(provider_simulators)[-1]["subject"].startswith("Resolved")


def test_public_entry_continues_without_disclosing_the_survivor(client, organisation, incident, duplicate, ian):
    update = post_update(duplicate, by=ian, audience="public", text="Payments fail.")
    merging.merge(duplicate, incident, by=ian)
    (entry,) = build_page().ongoing
    assert (entry.title, [public_entry.key for public_entry in entry.entries]) == (duplicate.title, [update.pk])
    assert f'id="incident-{duplicate.pk}"' in client.get("/status/motion/").content.decode()
    assert client.get("/status/motion/subscribe/", {"incident": duplicate.pk}).status_code == 200
    lifecycle.resolve(incident, by=ian)
    consume_events()
    assert Update.objects.get(phase="resolved").audience == "public"


def test_share_links_show_nothing_from_before_the_merge(client, incident, duplicate, ian, api_client_for):
    links = [shared_links.create_link(source, by=ian, audience="stakeholder") for source in (incident, duplicate)]
    post_update(incident, by=ian, audience="stakeholder", text="canary-survivor")
    post_update(duplicate, by=ian, audience="stakeholder", text="canary-duplicate")
    merging.merge(duplicate, incident, by=ian)
    post_update(incident, by=ian, audience="stakeholder", text="We found the cause.")
    survivor_page, duplicate_page = (
        client.get(extract_path(shared_links.get_url(link))).content.decode() for link in links
    )
    assert "canary-duplicate" not in survivor_page
    assert [text in duplicate_page for text in ("canary-duplicate", "We found the cause.")] == [True, True]
    assert [text in duplicate_page for text in ("canary-survivor", incident.title)] == [False, False]
    assert 'data-phase="investigating"' in duplicate_page
    assert len(api_client_for(ian).get(f"/incidents/{incident.pk}/links").json()["items"]) == 2


@pytest.mark.usefixtures("linked_account")
def test_chat_card_and_commands_lead_to_the_survivor(slack, incident, duplicate, ian):
    consume_events()
    merging.merge(duplicate, incident, by=ian)
    card, _ = live_messages.build_card(
        Notification.objects.get(deduplication_key=f"incident:{duplicate.pk}"), "incident"
    )
    assert card.title == "INC-2: Merged into INC-1"
    assert incident.title in str(slack.run("status INC-2"))


def test_past_incident_notifies_no_one_and_shows_its_duration(organisation, environment, ian):
    started_at = timezone.now() - timedelta(days=20)
    ended_at = started_at + timedelta(minutes=25)
    past = IncidentFactory(
        environment=environment, by=ian, started_at=started_at, resolved_at=ended_at, externally_visible=True
    )
    consume_events()
    assert not Notification.objects.exists()
    assert [entry.created_at for entry in build_page().past[0].entries] == [ended_at, started_at]
    status = build_status(Incident.objects.with_related().get(pk=past.pk))
    assert [entry.created_at for entry in status.timeline] == [ended_at, started_at]


def test_backdated_resolution_is_announced(environment, ian):
    started_at = timezone.now() - timedelta(days=2)
    incident = IncidentFactory(environment=environment, started_at=started_at)
    post_update(incident, by=ian, audience="public", text="Payments fail.")
    lifecycle.resolve(incident, by=ian, resolved_at=started_at + timedelta(hours=1))
    consume_events()
    assert incident.updates.filter(phase="resolved").count() == 1
