"""A follow-up stays open until there is evidence for it; closing over open ones requires a reason."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.checklists import lifecycle as checklists
from apps.core.exceptions import ApplicationError
from apps.incidents import lifecycle
from apps.incidents.follow_ups.commitments import list_follow_ups, list_open_follow_ups
from apps.incidents.models import Incident
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def reload_incident(incident):
    return Incident.objects.with_related().get(pk=incident.pk)


def test_next_public_update_fulfils_announced_update(incident, ian):
    post_update(incident, by=ian, audience="public", text="Links fail.", next_update_minutes=15)
    assert [follow_up.owner for follow_up in list_open_follow_ups(reload_incident(incident))] == [ian.name]
    post_update(incident, by=ian, audience="internal", text="Internal only")
    assert list_open_follow_ups(reload_incident(incident))
    post_update(incident, by=ian, audience="public", text="We know more.", next_update_minutes=0)
    follow_ups = list_follow_ups(reload_incident(incident))
    assert [follow_up.evidence for follow_up in follow_ups] == ["We know more."]
    assert not follow_ups[0].is_late


def test_resolving_leaves_public_summary_outstanding(incident, ian):
    post_update(incident, by=ian, audience="public", text="Links fail.")
    lifecycle.resolve(incident, by=ian)
    assert ["summary" in follow_up.title for follow_up in list_open_follow_ups(reload_incident(incident))] == [True]
    post_update(incident, by=ian, audience="internal", text="Drafting the summary.")
    consume_events()
    assert list_open_follow_ups(reload_incident(incident))
    post_update(incident, by=ian, audience="public", text="A release broke links for ten minutes.")
    consume_events()
    assert not list_open_follow_ups(reload_incident(incident))


def test_identical_undated_items_are_separate_follow_ups(api_client_for, incident, ian):
    checklists.create_checklist(incident, None, "Follow-ups", [{"text": "Call"}] * 2, by=SYSTEM)
    assert len({follow_up.pk for follow_up in list_open_follow_ups(incident)}) == 2
    assert len(api_client_for(ian).get(f"/incidents/{incident.pk}/follow-ups?limit=1").json()["items"]) == 1


def test_closing_with_open_follow_up_requires_reason(incident, ian):
    with pytest.raises(ApplicationError, match="Resolve the incident before closing it"):
        lifecycle.close(incident, by=ian)
    items = [{"text": "Hold the review", "due_at": timezone.now() + timedelta(days=1)}]
    checklist = checklists.create_checklist(incident, None, "Follow-ups", items, by=SYSTEM)
    lifecycle.resolve(incident, by=ian)
    with raises_code("promises_open") as exc_info:
        lifecycle.close(incident, by=ian)
    assert exc_info.value.extra["open"] == ["Hold the review"]
    closed = lifecycle.close(incident, by=ian, reason="The review is part of INC-7's.")
    assert closed.closed_at
    assert Event.objects.get(kind="incident.closed").details["left_open"] == ["Hold the review"]
    # Closing again changes nothing.
    assert lifecycle.close(incident, by=ian).closed_at == closed.closed_at
    assert checklist.items.get().state == "open"


def test_incident_can_close_once_follow_ups_are_done(browser_for, api_client_for, ian, incident):
    items = [{"text": "Hold the review", "due_at": timezone.now() + timedelta(days=1)}]
    checklist = checklists.create_checklist(incident, None, "Follow-ups", items, by=SYSTEM)
    lifecycle.resolve(incident, by=ian)
    api_client = api_client_for(ian)
    response = api_client.post(f"/incidents/{incident.pk}/closure", {})
    assert (response.status_code, response.json()["code"]) == (409, "promises_open")
    checklists.set_item_result(checklist.items.get(), by=ian, result="done", evidence="Notes in the wiki")
    assert api_client.get(f"/incidents/{incident.pk}/follow-ups").json()["items"][0]["evidence"] == "Notes in the wiki"
    browser = browser_for(ian)
    path = reverse("incidents:follow_ups", args=[incident.pk])
    assert "All follow-ups are complete" in browser.get(path).content.decode()
    assert browser.post(reverse("incidents:close", args=[incident.pk])).status_code == 302
    assert "was closed" in browser.get(path).content.decode()
