"""PagerDuty routes: incident notes, stakeholder updates and resolution."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.core.exceptions import InvalidInputError
from apps.incidents import lifecycle
from apps.notifications.kinds import NotificationKind
from apps.notifications.outbox import enqueue
from apps.paging.pagerduty_incidents import get_reference, link_external_incident
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.consumers import consume_events
from tests.communications.support.paging_routes import PAGERDUTY_INCIDENT_ID, deliver, get_pagerduty_incident, pager

__all__ = ["pager"]


@pytest.mark.django_db(transaction=True)
def test_updates_are_held_until_pagerduty_incident_is_linked(
    incident, ian, pager, browser_for, provider_simulators, api_client_for
):
    post_update(incident, by=ian, audience="internal", text="Only we know")
    post_update(incident, by=ian, audience="stakeholder", text="Some pages fail to load")
    deliver()
    messages = reverse("communications:delivery_log", args=[incident.pk])
    assert "No Pager incident is linked" in browser_for(ian).get(messages).content.decode()
    # Linking the PagerDuty incident releases the queued updates.
    path = reverse("communications:link_external_incident", args=[incident.pk])
    url = f"https://motion.pagerduty.com/incidents/{PAGERDUTY_INCIDENT_ID}"
    assert browser_for(ian).post(path, {"connection": pager.pk, "reference": url}).status_code == 302
    assert get_reference(incident, pager) == PAGERDUTY_INCIDENT_ID
    deliver()
    requests = provider_simulators.journal("pagerduty")
    # Both updates become notes. Only the stakeholder update is also a status update.
    assert [entry["path"].rpartition("/")[2] for entry in requests] == ["notes", "notes", "status_updates"]
    assert "Only we know" not in str(requests[-1])
    # Resolving the incident resolves the linked one.
    lifecycle.resolve(incident, by=ian)
    deliver()
    assert get_pagerduty_incident(provider_simulators)["status"] == "resolved"
    (linked_incident,) = api_client_for(ian).get(f"/incidents/{incident.pk}/linked-incidents").json()["items"]
    assert linked_incident == {"connection": str(pager.pk), "name": "Pager", "reference": PAGERDUTY_INCIDENT_ID}


def test_api_links_external_incident(incident, ian, pager, api_client_for):
    body = {"connection": str(pager.pk), "reference": PAGERDUTY_INCIDENT_ID}
    response = api_client_for(ian).put(f"/incidents/{incident.pk}/linked-incidents", body)
    assert response.json() == {**body, "name": "Pager"}


def test_notes_go_to_incident_opened_by_portal_alert(incident, ian, pager, provider_simulators):
    provider_simulators.update_settings("pagerduty", event_delay_seconds=0)
    enqueue(
        pager,
        "P1 Portal: it is down",
        deduplication_key="alarm:1",
        kind=NotificationKind.ALERT,
        scopes=(),
        incident=incident,
    )
    deliver()
    provider_simulators.advance(60)  # PagerDuty accepts the event immediately but opens its incident later
    post_update(incident, by=ian, audience="internal", text="Some pages fail to load")
    consume_events()
    deliver()
    reference = get_reference(incident, pager)
    assert provider_simulators.journal("pagerduty")[-1]["path"] == f"/incidents/{reference}/notes"


def test_linking_rejects_invalid_reference_and_provider(incident, ian, pager, environment):
    with pytest.raises(InvalidInputError, match="Enter the incident number"):
        link_external_incident(incident, pager, "what is it?", by=ian)
    chat = environment.connections.get(role="chat").connection
    with pytest.raises(InvalidInputError, match="not a paging connection"):
        link_external_incident(incident, chat, PAGERDUTY_INCIDENT_ID, by=ian)
    assert get_reference(incident, pager) == ""
