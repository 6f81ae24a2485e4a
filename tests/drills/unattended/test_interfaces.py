"""Scheduling unattended drills on the pages and through the API."""

from __future__ import annotations

from datetime import timedelta

from django.urls import reverse
from django.utils import timezone

from apps.drills.models import DrillSchedule
from apps.rollbacks.models import Rollback
from tests.drills.support.preconditions import update_pre_approval
from tests.drills.unattended.conftest import HOSTING_PLAYBOOK, PLAYBOOK
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.support.clients import make_api_client


def test_schedule_is_created_approved_and_revoked_through_the_api(scenario, api_client_for, client):
    playbook, api = scenario.publish(HOSTING_PLAYBOOK).playbook, api_client_for(scenario.rae)
    body = {"playbook": playbook.slug, "environment": str(scenario.environment.pk), "every_days": 7}
    body["starts_at"] = timezone.now().isoformat()
    for field, value in {"every_days": 0, "days": 93, "starts_at": "2020-01-01T00:00:00Z"}.items():
        response = api.post("/drill-schedules", {**body, field: value})
        assert (response.status_code, response.json()["field"]) == (422, field)
    response = api.post("/drill-schedules", {**body, "environment": str(scenario.production.pk)})
    assert (response.status_code, response.json()["code"]) == (409, "reaches_production")
    created = api.post("/drill-schedules", body).json()
    assert (created["state"], created["every_days"]) == ("awaiting_approval", 7)
    scenario.grant(DrillSchedule.objects.get())
    path = f"/drill-schedules/{created['id']}"
    assert (api.get(path).json()["state"], api.get(path).json()["blocker"]) == ("active", None)
    drill = api.get(f"/drills/{scenario.run_drill().pk}").json()
    assert (drill["outcome"], drill["schedule"], drill["skipped"]) == ("worked", created["id"], False)
    assert client.delete(f"/api/v1{path}", headers=api.headers).status_code == 204
    (ended,) = api.get("/drill-schedules").json()["items"]
    assert (ended["state"], ended["next_run_at"]) == ("ended", None)


def test_expired_schedule_has_ended_before_its_next_drill_is_due(scenario, api_client_for):
    scenario.schedule()
    update_pre_approval(until=timezone.now())
    (expired,) = api_client_for(scenario.rae).get("/drill-schedules").json()["items"]
    assert (expired["state"], expired["next_run_at"]) == ("ended", None)


def test_schedule_is_created_and_revoked_on_the_pages(scenario, browser_for):
    playbook, browser = scenario.publish(PLAYBOOK).playbook, browser_for(scenario.rae)
    playbook_page = browser.get(reverse("playbooks:playbook", args=[playbook.slug]))
    assert reverse("drills:plan", args=[playbook.slug]) in playbook_page.text
    url = reverse("drills:create_schedule", args=[playbook.slug])
    assert url in browser.get(reverse("drills:plan", args=[playbook.slug]), {"mode": "unattended"}).text
    form = {"environment": scenario.environment.pk, "starts_at": f"{timezone.now() + timedelta(days=2):%Y-%m-%dT%H:%M}"}
    assert browser.post(url, {**form, "starts_at": "2020-01-01T00:00"}).status_code == 422
    assert "Waiting for approval" in browser.post(url, form, follow=True).text
    response = browser.post(url, form)
    assert (response.status_code, "Revoke it first" in response.text) == (422, True)
    schedule = DrillSchedule.objects.get()
    assert "Omitted steps" in browser.get(schedule.pre_approval.approval_request.url).text
    scenario.publish(f"{PLAYBOOK}summary: Changed")
    assert "Schedule again" in browser.get(reverse("drills:drills")).text
    browser.post(reverse("drills:revoke_schedule", args=[schedule.pk]))
    assert not DrillSchedule.objects.active().exists()


def test_pages_show_the_result_of_a_drill(scenario, browser_for):
    scenario.schedule(HOSTING_PLAYBOOK)
    drill, browser = scenario.run_drill(), browser_for(scenario.rae)
    assert "Rolled back to v2.30.4 and restored v2.31.0" in browser.get(drill.get_absolute_url()).text
    assert "the changes were then undone" in browser.get(Rollback.objects.get().get_absolute_url()).text


def test_pages_show_why_a_drill_was_skipped(scenario, browser_for):
    scenario.schedule()
    scenario.publish(f"{PLAYBOOK}summary: Changed")
    drill, browser = scenario.start_drill(), browser_for(scenario.rae)
    for url in (drill.get_absolute_url(), reverse("drills:drills")):
        page = browser.get(url).text
        assert "Skipped" in page
        assert "The playbook was changed" in page


def test_token_that_can_only_write_cannot_self_approve_a_schedule(scenario):
    make_team_of_one(scenario)
    playbook = scenario.publish(HOSTING_PLAYBOOK).playbook
    body = {"playbook": playbook.slug, "environment": str(scenario.environment.pk), "starts_at": timezone.now()}
    request = ("/api/v1/drill-schedules", body, "application/json")

    assert make_api_client(scenario.rae, "read", "write").post(*request).status_code == 403
    assert not DrillSchedule.objects.exists()
    assert make_api_client(scenario.rae).post(*request).json()["state"] == "active"
