"""A promise is open until something proves that it was kept, and an incident does not close over it in silence."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.checklists import lifecycle as checklists
from apps.communications.updates.lifecycle import post_update
from apps.incidents import lifecycle
from apps.incidents.commitments import ledger, open_pledges
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def told(incident):
    return Incident.objects.told().get(pk=incident.pk)


def test_the_next_words_keep_the_promise_of_another_update(incident, ian):
    post_update(incident, by=ian, audience="public", text="We look.", next_update_minutes=15)
    assert [one.owner for one in open_pledges(told(incident))] == [ian.name]
    post_update(incident, by=ian, audience="internal", text="This is for us")
    assert open_pledges(told(incident))
    post_update(incident, by=ian, audience="public", text="We know more.")
    kept = ledger(told(incident))
    assert [one.proof for one in kept] == ["We know more."]
    assert not kept[0].late(timezone.now())


def test_the_end_leaves_what_those_outside_are_owed(incident, ian):
    post_update(incident, by=ian, audience="public", text="We look.")
    lifecycle.resolve(incident, by=ian)
    assert ["summary" in one.what for one in open_pledges(told(incident))] == [True]


def test_it_closes_over_an_open_promise_only_with_a_reason(incident, ian):
    with pytest.raises(Refused, match="not resolved yet"):
        lifecycle.close(incident, by=ian)
    items = [{"text": "Hold the review", "due_at": timezone.now() + timedelta(days=1)}]
    listed = checklists.open_for(incident, None, "Afterwards", items, by=SYSTEM)
    lifecycle.resolve(incident, by=ian)
    with pytest.raises(Refused, match="Hold the review") as refused:
        lifecycle.close(incident, by=ian)
    assert refused.value.extra["open"] == ["Hold the review"]
    closed = lifecycle.close(incident, by=ian, reason="The review is part of INC-7's.")
    assert closed.closed_at
    assert Event.objects.get(kind="incident.closed").details["left_open"] == ["Hold the review"]
    assert lifecycle.close(incident, by=ian).closed_at == closed.closed_at
    assert listed.items.get().state == "open"


def test_a_kept_promise_lets_it_close(page, program, ian, incident):
    items = [{"text": "Hold the review", "due_at": timezone.now() + timedelta(days=1)}]
    listed = checklists.open_for(incident, None, "Afterwards", items, by=SYSTEM)
    lifecycle.resolve(incident, by=ian)
    asked = program(ian)
    refusal = asked.post(f"/incidents/{incident.pk}/closure", {})
    assert (refusal.status_code, refusal.json()["code"]) == (409, "promises_open")
    checklists.tick(listed.items.get(), by=ian, result="done", evidence="Notes in the wiki")
    assert asked.get(f"/incidents/{incident.pk}/promises").json()["items"][0]["proof"] == "Notes in the wiki"
    browser = page(ian)
    path = reverse("incidents:promises", args=[incident.pk])
    assert "Everything was kept" in browser.get(path).content.decode()
    assert browser.post(reverse("incidents:create_closure", args=[incident.pk])).status_code == 302
    assert "was closed" in browser.get(path).content.decode()
