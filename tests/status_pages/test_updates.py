"""Incident updates: audiences, next-update deadlines and templates."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.incidents import lifecycle as incidents
from apps.status_pages.models import Update
from apps.status_pages.updates import lifecycle
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.models import Event


def test_update_is_logged_for_audience_and_sets_next_deadline(incident, ian):
    post_update(incident, by=ian, audience="stakeholder", text="Links fail.", next_update_minutes=15)
    incident.refresh_from_db()
    assert timedelta(minutes=14) < incident.next_update_at - timezone.now() <= timedelta(minutes=15)
    event = Event.objects.get(kind="update.posted")
    assert (event.visibility, event.text) == (
        "stakeholder",
        "Ian Commander posted an update for stakeholders: Links fail.",
    )


def test_only_external_update_clears_next_update_deadline(incident, ian):
    post_update(incident, by=ian, audience="stakeholder", text="One", next_update_minutes=15)
    post_update(incident, by=ian, audience="internal", text="Two")
    incident.refresh_from_db()
    assert incident.next_update_at
    post_update(incident, by=ian, audience="public", text="Three", next_update_minutes=0)
    incident.refresh_from_db()
    assert incident.next_update_at is None


@pytest.mark.parametrize("minutes", [None, 0])
def test_only_an_explicit_interval_removes_the_deadline(incident, ian, api_client_for, minutes):
    api, path = api_client_for(ian), f"/incidents/{incident.pk}/updates"
    api.post(path, {"audience": "public", "text": "One"})
    incident.refresh_from_db()
    assert round((incident.next_update_at - incident.updates.get().created_at) / timedelta(minutes=1)) == 30
    api.post(path, {"audience": "public", "text": "Two", "next_update_minutes": minutes})
    incident.refresh_from_db()
    assert incident.next_update_at is None


def test_internal_update_does_not_move_customer_deadline(incident, ian):
    post_update(incident, by=ian, audience="public", text="One", next_update_minutes=5)
    incident.refresh_from_db()
    public_deadline = incident.next_update_at
    post_update(incident, by=ian, audience="internal", text="Two", next_update_minutes=15)
    incident.refresh_from_db()
    assert incident.next_update_at == public_deadline


def test_double_submit_creates_one_update(incident, ian):
    for _ in range(2):
        post_update(incident, by=ian, audience="public", text="One", next_update_minutes=15)
    assert Update.objects.count() == 1


def test_overdue_update_is_logged_once(incident, ian):
    post_update(incident, by=ian, audience="public", text="One", next_update_minutes=15)
    assert not lifecycle.record_overdue(incident)
    incident.next_update_at = timezone.now() - timedelta(minutes=1)
    incident.save()
    assert [lifecycle.record_overdue(incident) for _ in range(3)] == [True, False, False]
    assert Event.objects.filter(kind="update.overdue").count() == 1


@pytest.mark.parametrize(
    ("overrides", "field"),
    [
        ({"audience": "friends"}, "audience"),
        ({"text": " "}, "text"),
        ({"text": "x" * 5000}, "text"),
        ({"phase": "celebrating"}, "phase"),
        ({"next_update_minutes": -1}, "next_update_minutes"),
        ({"next_update_minutes": 10**9}, "next_update_minutes"),
    ],
)
def test_invalid_update_reports_field(incident, ian, overrides, field):
    with pytest.raises(InvalidInputError) as exc_info:
        post_update(incident, **{"by": ian, "audience": "public", "text": "One", **overrides})
    assert exc_info.value.extra["field"] == field
    assert not Update.objects.exists()


def test_resolved_incident_rejects_next_update_deadline(incident, ian):
    incidents.resolve(incident, by=ian)
    with pytest.raises(InvalidInputError, match="cannot be scheduled for a resolved incident"):
        post_update(incident, by=ian, audience="public", text="One", next_update_minutes=15)
    assert post_update(incident, by=ian, audience="public", text="One").phase == "resolved"


def test_stakeholder_and_other_tenant_cannot_post_updates(incident, stella, mallory):
    for person in (stella, mallory):
        with pytest.raises(ForbiddenError):
            post_update(incident, by=person, audience="public", text="One")


def test_api_posts_updates_and_validates_text_and_template(api_client_for, ian, incident):
    caller = api_client_for(ian)
    path = f"/incidents/{incident.pk}/updates"
    response = caller.post(path, {"audience": "public", "text": "One", "next_update_minutes": 5})
    assert (response.status_code, response.json()["phase"]) == (201, "investigating")
    assert caller.post(path, {"audience": "public"}).json()["field"] == "text"
    assert caller.post(path, {"audience": "public", "template": "nope"}).json()["field"] == "template"
    assert caller.post(path, {"audience": "x", "text": "One"}).json()["field"] == "audience"


def test_stakeholder_token_cannot_read_internal_updates_or_post(api_client_for, ian, stella, incident):
    post_update(incident, by=ian, audience="internal", text="canary")
    post_update(incident, by=ian, audience="public", text="open")
    items = api_client_for(stella).get(f"/incidents/{incident.pk}/updates").json()["items"]
    assert [item["text"] for item in items] == ["open"]
    assert api_client_for(stella).post(f"/incidents/{incident.pk}/updates", {"audience": "public"}).status_code == 403
