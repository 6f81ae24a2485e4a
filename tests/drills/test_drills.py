"""Drills follow the playbook's schedule, never run in production, are timed and record lessons learnt."""

from __future__ import annotations

from datetime import date, timedelta

import pytest
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError
from apps.dashboard.due_items import list_due_items
from apps.deployments.services import lifecycle as deployments
from apps.drills import calendar_feed, lifecycle, reminders
from apps.drills.models import Drill
from apps.drills.step_times import list_run_timings
from apps.drills.upcoming import list_upcoming
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.definition.drill_dates import add_drill_interval
from apps.playbooks.lifecycle import upkeep
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.timeline.audit_log import SYSTEM
from tests.providers.factories import ConnectionFactory


@pytest.mark.parametrize(
    ("last_held", "interval_days", "expected"),
    [
        (date(2026, 8, 7), 31, date(2026, 9, 4)),  # every month: the first Friday
        (date(2026, 12, 18), 30, date(2027, 1, 1)),
        (date(2026, 1, 9), 90, date(2026, 4, 3)),  # every quarter
        (date(2026, 1, 9), 365, date(2027, 1, 1)),
        (date(2026, 1, 9), 14, date(2026, 1, 23)),  # other intervals count days
        (date(2026, 1, 9), 45, date(2026, 2, 23)),
    ],
)
def test_monthly_intervals_fall_on_first_friday(last_held, interval_days, expected):
    assert add_drill_interval(last_held, interval_days) == expected


def test_calendar_uses_playbook_interval_until_drill_is_planned(playbook, ian):
    (upcoming,) = list_upcoming(playbook.organisation)
    assert upcoming.is_overdue(timezone.localdate())
    day = timezone.localdate() + timedelta(days=3)
    # Planning again reschedules the existing drill instead of adding another.
    lifecycle.plan(playbook, by=ian, day=timezone.localdate())
    lifecycle.plan(playbook, by=ian, day=day, leader=ian)
    (upcoming,) = list_upcoming(playbook.organisation)
    assert (upcoming.day, upcoming.leader, Drill.objects.count()) == (day, ian, 1)
    assert [deadline.title for deadline in list_due_items(playbook.organisation_id)] == ["Drill: Back by hand"]
    with pytest.raises(InvalidInputError):
        lifecycle.plan(playbook, by=ian, day=timezone.localdate() - timedelta(days=1))


def test_drill_never_runs_in_production(playbook, environment, staging, ian):
    with pytest.raises(ApplicationError, match="is a production environment"):
        lifecycle.start(playbook, by=ian, environment=environment)
    drill = lifecycle.start(playbook, by=ian, environment=staging)
    with pytest.raises(ApplicationError, match="is for drills only"):
        propose(drill.incident, playbook, ian, environment)
    with pytest.raises(ApplicationError, match="already running"):
        lifecycle.start(playbook, by=ian, environment=staging)


def test_drill_is_rejected_if_connection_reaches_production(environment, staging, ian, provider_simulators):
    team = environment.organisation
    hosting, practice_hosting = (
        ConnectionFactory(organisation=team, name=name, settings={"project_id": project})
        for name, project in (("Vercel", "prj_1"), ("Vercel for practice", "prj_2"))
    )
    chat = ConnectionFactory(organisation=team, simulators=provider_simulators, provider="slack", name="Slack")
    for target_environment in (environment, staging):
        deployments.change_environment(target_environment, by=SYSTEM, connections={"hosting": hosting, "chat": chat})
    rollback_playbook = publish_playbook(
        "back", 'use: hosting.rollback, with: {deployment: "{target.reference}"}', environment
    )
    with pytest.raises(ApplicationError, match=r"“Vercel”.*would change production"):
        lifecycle.start(rollback_playbook, by=ian, environment=staging)
    # With its own hosting project, staging no longer reaches production.
    deployments.change_environment(staging, by=SYSTEM, connections={"hosting": practice_hosting})
    assert lifecycle.start(rollback_playbook, by=ian, environment=staging).state == "under_way"


def publish_playbook(slug, step, environment):
    """Publish a playbook whose first step is the YAML fields in `step`, followed by a chat post and a check."""
    text = f"version: 1\nslug: {slug}\nname: {slug}\nsteps:\n  - {{name: Do it, {step}}}\n"
    text += "  - {name: Tell them, use: chat.post, with: {text: Done}}\n  - {name: Look, check: {path: /}}\n"
    draft = playbooks.create_draft(environment.organisation, by=SYSTEM, content=text)
    return playbooks.publish(draft, by=SYSTEM, comment="For the test").playbook


def propose(incident, playbook, person, environment):
    """Propose rolling the environment back to v1 with the playbook."""
    target = environment.deployments.filter(version="v1").first()
    proposal_input, draft = proposals.prepare(
        incident, by=person, revision=playbook.published, target=target, inputs={}, environment=environment
    )
    return proposals.propose(proposal_input, draft)


@pytest.mark.django_db(transaction=True)
def test_steps_are_timed_and_closing_schedules_next_drill(playbook, staging, ian):
    drill = lifecycle.start(playbook, by=ian, environment=staging)
    run = propose(drill.incident, playbook, ian, staging)
    loop.advance(run.pk)
    with pytest.raises(ApplicationError, match="rollback is in progress"):
        lifecycle.close(drill, by=ian, outcome="worked", lessons="None")
    # Mark the manual step as done so that the run finishes.
    requests.request_adoption(run, 1, by=ian, reason="Done", evidence="Seen")
    loop.advance(run.pk)
    (timed,) = list_run_timings(drill.incident)
    assert timed.expected == timedelta(seconds=60)
    assert timed.steps[0].actual is not None
    lifecycle.close(drill, by=ian, outcome="trouble", lessons="Nobody knew the password.")
    # "held" is the state of a completed drill.
    drill.refresh_from_db()
    assert (drill.state, Incident.objects.get(pk=drill.incident_id).state) == ("held", "resolved")
    (next_drill,) = list_upcoming(playbook.organisation)
    assert next_drill.day > timezone.localdate()


def test_chat_is_reminded_once_of_upcoming_and_missed_drills(
    playbook, environment, ian, provider_simulators, monkeypatch
):
    # The drill was due on a month's first Friday, which is up to 39 days ago, depending on today's date.
    monkeypatch.setattr(reminders, "MAX_OVERDUE_AGE", timedelta(days=40))
    chat = ConnectionFactory(
        organisation=playbook.organisation, simulators=provider_simulators, provider="slack", name="Slack"
    )
    deployments.change_environment(environment, by=SYSTEM, connections={"chat": chat})
    playbook.last_drilled_at = timezone.now() - timedelta(days=40)
    playbook.save()
    assert (reminders.send_reminders(), reminders.send_reminders()) == (1, 0)  # the second call sends nothing
    assert "and is overdue" in Notification.objects.get().text
    lifecycle.plan(playbook, by=ian, day=timezone.localdate() + timedelta(days=2), leader=ian)
    assert reminders.send_reminders() == 1
    assert f"Leader: {ian.name}." in Notification.objects.latest("created_at").text


def test_calendar_feed_works_until_revoked(playbook, ian, client):
    lifecycle.plan(playbook, by=ian, day=timezone.localdate() + timedelta(days=2), leader=ian)
    feed = calendar_feed.create(by=ian, name="Phone")
    feed_path = calendar_feed.build_url(feed).partition("/drills")[2]
    response = client.get(f"/drills{feed_path}")
    lines = response.content.decode().split("\r\n")
    assert response["Content-Type"].startswith("text/calendar")
    assert (lines[0], lines[-2]) == ("BEGIN:VCALENDAR", "END:VCALENDAR")
    assert lines.count("SUMMARY:Drill: Back by hand") >= 11  # monthly, for a year ahead
    assert max(len(line.encode()) for line in lines) <= 75  # the iCalendar line limit
    calendar_feed.revoke(feed, by=ian)
    assert client.get(f"/drills{feed_path}").status_code == 404
    with pytest.raises(NotFoundError):
        calendar_feed.get_by_token(f"x{feed_path}")


def test_drill_is_started_and_closed_through_pages(browser_for, ian, stella, playbook, staging):
    browser = browser_for(ian)
    assert "Overdue" in browser.get("/drills/").content.decode()
    assert "staging" in browser.get("/drills/playbooks/by-hand/").content.decode()
    response = browser.post("/drills/playbooks/by-hand/start/", {"environment": staging.pk})
    assert "Put it back" in browser.get(response.url).content.decode()
    drill = Drill.objects.get()
    assert not staging.conditions.exists()
    # The lessons learnt are required.
    assert browser.post(f"{drill.get_absolute_url()}outcome/", {"outcome": "worked"}).status_code == 422
    browser.post(f"{drill.get_absolute_url()}outcome/", {"outcome": "worked", "lessons": "Keep the key at hand."})
    assert "Keep the key at hand." in browser.get("/drills/").content.decode()
    assert browser_for(stella).get("/drills/").status_code == 403


def test_api_plans_starts_and_cancels_drills(api_client_for, ian, playbook, environment, staging):
    day = str(timezone.localdate())
    response = api_client_for(ian).post("/drills", {"playbook": "by-hand", "day": day, "leader": str(ian.pk)})
    assert (response.status_code, response.json()["leader"]["name"]) == (201, ian.name)
    assert api_client_for(ian).get("/drills/upcoming").json()["items"][0]["drill"] == response.json()["id"]
    payload = {"playbook": "by-hand", "environment": str(environment.pk)}
    # Starting in production is rejected; staging is allowed.
    assert api_client_for(ian).post("/drills/start", payload).status_code == 409
    drill_json = api_client_for(ian).post("/drills/start", {**payload, "environment": str(staging.pk)}).json()
    assert api_client_for(ian).get(f"/drills/{drill_json['id']}").json()["runs"] == []
    cancel_response = api_client_for(ian).post(
        f"/drills/{drill_json['id']}/cancellation", {"reason": "A real incident"}
    )
    assert cancel_response.json()["state"] == "called_off"
    url = api_client_for(ian).post("/drill-calendars", {"name": "Phone"}).json()["url"]
    assert url.endswith(".ics")


def test_api_lists_drill_with_recorded_outcome(api_client_for, ian, playbook):
    api = api_client_for(ian)
    drill = api.post("/drills", {"playbook": "by-hand", "day": str(timezone.localdate())}).json()
    closed = api.post(f"/drills/{drill['id']}/outcome", {"outcome": "worked", "lessons": "Keep the key at hand."})
    assert closed.json()["outcome"] == "worked"
    assert closed.json() in api.get("/drills").json()["items"]


def test_drill_of_a_deactivated_leader_has_no_leader(playbook, ian):
    lifecycle.plan(playbook, by=ian, day=timezone.localdate(), leader=ian)
    deactivate_person(ian, by=SYSTEM)
    assert [upcoming.leader for upcoming in list_upcoming(ian.organisation) if upcoming.drill] == [None]


def test_drill_of_a_retired_playbook_is_not_due_and_cannot_start(playbook, staging, ian):
    lifecycle.plan(playbook, by=ian, day=timezone.localdate(), leader=ian)
    upkeep.retire(playbook, by=SYSTEM, reason="Replaced")
    assert reminders.list_follow_ups(ian.organisation_id) == []
    with pytest.raises(ApplicationError) as raised:
        lifecycle.start(playbook, by=ian, environment=staging)
    assert raised.value.code == "retired"
