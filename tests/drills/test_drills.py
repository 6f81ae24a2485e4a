"""Drills come by a playbook's own rhythm, run outside production only, are timed, and leave their lessons."""

from __future__ import annotations

from datetime import date, timedelta

import pytest
from django.utils import timezone

from apps.communications.models import Notice
from apps.deployments import lifecycle as deployments
from apps.drills import calendar_feed, lifecycle, reminders
from apps.drills.models import Drill
from apps.drills.step_times import runs_of
from apps.drills.upcoming import coming
from apps.incidents.models import Incident
from apps.incidents.next_step import promised
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.definition.drill_dates import following
from apps.rollbacks import proposals
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Missing, Refused, Unacceptable
from tests.providers.factories import ConnectionFactory


@pytest.mark.parametrize(
    ("held", "every", "following_one"),
    [
        (date(2026, 8, 7), 31, date(2026, 9, 4)),  # every month: the first Friday
        (date(2026, 12, 18), 30, date(2027, 1, 1)),
        (date(2026, 1, 9), 90, date(2026, 4, 3)),  # every quarter
        (date(2026, 1, 9), 365, date(2027, 1, 1)),
        (date(2026, 1, 9), 14, date(2026, 1, 23)),  # any other rhythm is counted in days
        (date(2026, 1, 9), 45, date(2026, 2, 23)),
    ],
)
def test_a_rhythm_of_months_falls_on_the_first_friday(held, every, following_one):
    assert following(held, every) == following_one


def test_the_calendar_follows_the_playbooks_until_somebody_plans(playbook, ian):
    (one,) = coming(playbook.organisation)
    assert one.late(timezone.localdate())
    day = timezone.localdate() + timedelta(days=3)
    lifecycle.plan(playbook, by=ian, day=timezone.localdate())
    lifecycle.plan(playbook, by=ian, day=day, leader=ian)
    (one,) = coming(playbook.organisation)
    assert (one.day, one.leader, Drill.objects.count()) == (day, ian, 1)
    assert [promise.title for promise in promised(playbook.organisation_id)] == ["Drill: Back by hand"]
    with pytest.raises(Unacceptable):
        lifecycle.plan(playbook, by=ian, day=timezone.localdate() - timedelta(days=1))


def test_it_never_runs_in_production(playbook, environment, staging, ian):
    with pytest.raises(Refused, match="in production"):
        lifecycle.start(playbook, by=ian, environment=environment)
    drill = lifecycle.start(playbook, by=ian, environment=staging)
    with pytest.raises(Refused, match="only for practice"):
        propose(drill.incident, playbook, ian, environment)
    with pytest.raises(Refused, match="under way"):
        lifecycle.start(playbook, by=ian, environment=staging)


def test_it_begins_nowhere_from_where_it_would_reach_production(environment, staging, ian, outside):
    team = environment.organisation
    hosting, own = (
        ConnectionFactory(organisation=team, name=name, settings={"project_id": project})
        for name, project in (("Vercel", "prj_1"), ("Vercel for practice", "prj_2"))
    )
    chat = ConnectionFactory(organisation=team, simulators=outside, provider="slack", name="Slack")
    for place in (environment, staging):
        deployments.change_environment(place, by=SYSTEM, connections={"hosting": hosting, "chat": chat})
    back = published("back", 'use: hosting.rollback, with: {deployment: "{target.reference}"}', environment)
    with pytest.raises(Refused, match=r"“Vercel”.*would change production"):
        lifecycle.start(back, by=ian, environment=staging)
    deployments.change_environment(staging, by=SYSTEM, connections={"hosting": own})
    assert lifecycle.start(back, by=ian, environment=staging).state == "under_way"


def published(slug, step, environment):
    text = f"version: 1\nslug: {slug}\nname: {slug}\nsteps:\n  - {{name: Do it, {step}}}\n"
    text += "  - {name: Tell them, use: chat.post, with: {text: Done}}\n  - {name: Look, check: {path: /}}\n"
    draft = playbooks.draft(environment.organisation, by=SYSTEM, content=text)
    return playbooks.publish(draft, by=SYSTEM, comment="For the test").playbook


def propose(incident, playbook, person, environment):
    target = environment.deployments.filter(version="v1").first()
    wish, draft = proposals.prepare(
        incident, by=person, revision=playbook.published, target=target, inputs={}, environment=environment
    )
    return proposals.propose(wish, draft)


@pytest.mark.django_db(transaction=True)
def test_every_step_is_timed_and_the_lessons_stay(playbook, staging, ian):
    drill = lifecycle.start(playbook, by=ian, environment=staging)
    run = propose(drill.incident, playbook, ian, staging)
    loop.advance(run.pk)
    with pytest.raises(Refused, match="under way"):
        lifecycle.close(drill, by=ian, outcome="worked", lessons="None")
    requests.ask_to_adopt(run, 1, by=ian, reason="Done", evidence="Seen")
    loop.advance(run.pk)
    (timed,) = runs_of(drill.incident)
    assert timed.expected == timedelta(seconds=60)
    assert timed.steps[0].took is not None
    lifecycle.close(drill, by=ian, outcome="trouble", lessons="Nobody knew the password.")
    drill.refresh_from_db()
    assert (drill.state, Incident.objects.get(pk=drill.incident_id).state) == ("held", "resolved")
    (next_one,) = coming(playbook.organisation)
    assert next_one.day > timezone.localdate()


def test_the_chat_is_reminded_once_of_what_is_near_and_once_of_what_was_missed(playbook, environment, ian, outside):
    chat = ConnectionFactory(organisation=playbook.organisation, simulators=outside, provider="slack", name="Slack")
    deployments.change_environment(environment, by=SYSTEM, connections={"chat": chat})
    playbook.last_drilled_at = timezone.now() - timedelta(days=40)
    playbook.save()
    assert (reminders.remind(), reminders.remind()) == (1, 0)
    assert "and was not" in Notice.objects.get().text
    lifecycle.plan(playbook, by=ian, day=timezone.localdate() + timedelta(days=2), leader=ian)
    assert reminders.remind() == 1
    assert f"{ian.name} leads" in Notice.objects.latest("created_at").text


def test_a_calendar_program_reads_it_until_the_address_is_revoked(playbook, ian, client):
    lifecycle.plan(playbook, by=ian, day=timezone.localdate() + timedelta(days=2), leader=ian)
    made = calendar_feed.share(by=ian, name="Phone")
    address = calendar_feed.address_of(made).partition("/drills")[2]
    answer = client.get(f"/drills{address}")
    lines = answer.content.decode().split("\r\n")
    assert answer["Content-Type"].startswith("text/calendar")
    assert (lines[0], lines[-2]) == ("BEGIN:VCALENDAR", "END:VCALENDAR")
    assert lines.count("SUMMARY:Drill: Back by hand") >= 11
    assert max(len(line.encode()) for line in lines) <= 75
    calendar_feed.revoke(made, by=ian)
    assert client.get(f"/drills{address}").status_code == 404
    with pytest.raises(Missing):
        calendar_feed.followed(f"x{address}")


def test_the_pages_lead_from_the_calendar_to_the_lessons(page, ian, stella, playbook, staging):
    browser = page(ian)
    assert "Overdue" in browser.get("/drills/").content.decode()
    assert "staging" in browser.get("/drills/of/by-hand/").content.decode()
    begun = browser.post("/drills/of/by-hand/start/", {"environment": staging.pk})
    assert "Put it back" in browser.get(begun.url).content.decode()
    drill = Drill.objects.get()
    assert browser.post(f"{drill.get_absolute_url()}outcome/", {"outcome": "worked"}).status_code == 422
    browser.post(f"{drill.get_absolute_url()}outcome/", {"outcome": "worked", "lessons": "Keep the key at hand."})
    assert "Keep the key at hand." in browser.get("/drills/").content.decode()
    assert page(stella).get("/drills/").status_code == 403


def test_programs_plan_and_begin_by_the_same_rules(program, ian, playbook, environment, staging):
    day = str(timezone.localdate())
    made = program(ian).post("/drills", {"playbook": "by-hand", "day": day, "leader": str(ian.pk)})
    assert (made.status_code, made.json()["leader"]["name"]) == (201, ian.name)
    assert program(ian).get("/drills/coming").json()["items"][0]["drill"] == made.json()["id"]
    place = {"playbook": "by-hand", "environment": str(environment.pk)}
    assert program(ian).post("/drills/practice", place).status_code == 409
    begun = program(ian).post("/drills/practice", {**place, "environment": str(staging.pk)}).json()
    assert program(ian).get(f"/drills/{begun['id']}").json()["runs"] == []
    off = program(ian).post(f"/drills/{begun['id']}/cancellation", {"reason": "A real incident"})
    assert off.json()["state"] == "called_off"
    url = program(ian).post("/drill-calendars", {"name": "Phone"}).json()["url"]
    assert url.endswith(".ics")
