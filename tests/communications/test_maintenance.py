"""Planned maintenance: on the page ahead, under way and over; told to subscribers; changed, cancelled, approved."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.approvals.models import Question, Rule
from apps.approvals.requests import lifecycle as questions
from apps.communications.maintenance import lifecycle
from apps.communications.maintenance.publishing import Announcement
from apps.communications.models import Component, Maintenance
from apps.communications.status_page import public_page
from apps.communications.subscribers import subscriptions
from apps.communications.subscribers.maintenance_news import tell_of_maintenance
from apps.deployments.releases.windows import plan_window
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from tests.accounts.factories import PersonFactory
from tests.communications.test_subscribing import ADA, deliver, mails
from tests.providers.factories import ConnectionFactory

PAGE = "/status/motion/"
HOUR = timedelta(hours=1)


@pytest.fixture
def portal(environment, outside):
    """The part of an open status page that mails its subscribers."""
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")
    mail = ConnectionFactory(organisation=environment.organisation, simulators=outside, provider="resend", name="Mail")
    names = {environment.pk: "The portal"}
    public_page.edit(environment.organisation, by=amy, open=True, words="", names=names, mail=mail)
    return Component.objects.get()


def work(part, begins=HOUR, **more):
    start = timezone.now() + begins
    given = {"title": "Upgrade", "text": "Links open slowly.", "starts_at": start, "ends_at": start + HOUR}
    return Announcement(**{**given, "parts": (part.pk,), **more})


def test_it_is_shown_ahead_under_way_and_over(client, portal, ian):
    for title, begins in (("Next week", 24 * HOUR), ("Just now", -HOUR / 2), ("Tomorrow", 12 * HOUR)):
        lifecycle.announce(portal.organisation, work(portal, begins, title=title), by=ian)
    Maintenance.objects.create(
        organisation=portal.organisation, title="Last week", starts_at=timezone.now() - 30 * HOUR,
        ends_at=timezone.now() - 29 * HOUR,
    )  # fmt: skip
    told = client.get(PAGE).content.decode()
    assert "Maintenance is under way" in told
    places = [told.index(title) for title in ("Just now", "Tomorrow", "Next week", "Past incidents", "Last week")]
    assert places == sorted(places)
    assert client.get(f"{PAGE}notice.json").json()["state"] == "maintenance"


def test_subscribers_hear_when_it_is_announced_changed_and_cancelled(portal, ian, outside, page):
    subscriptions.agree(subscriptions.ask(portal.organisation, ADA))
    made = lifecycle.announce(portal.organisation, work(portal), by=ian)
    assert lifecycle.announce(portal.organisation, lifecycle.wording_of(made), by=ian) == made
    for act in (
        lambda: None,
        lambda: lifecycle.change(made, work(portal, 2 * HOUR), by=ian),
        lambda: lifecycle.cancel(made, by=ian),
    ):
        act()
        tell_of_maintenance()
        tell_of_maintenance()
    deliver()
    subjects = [one["subject"] for one in mails(outside)[1:]]
    assert subjects == [
        "Planned maintenance: Upgrade",
        "Maintenance changed: Upgrade",
        "Maintenance cancelled: Upgrade",
    ]
    with pytest.raises(Refused, match="was cancelled"):
        lifecycle.change(made, work(portal), by=ian)


def test_feeds_and_calendars_carry_it(client, portal, ian):
    lifecycle.announce(portal.organisation, work(portal, title="Upgrade; part 1, " + "long " * 20), by=ian)
    assert "Planned maintenance: Upgrade" in client.get(f"{PAGE}feed.atom").content.decode()
    calendar = client.get(f"{PAGE}maintenance.ics").content
    assert b"SUMMARY:Upgrade\\; part 1\\, long" in calendar
    assert max(len(line) for line in calendar.split(b"\r\n")) <= 75


def test_a_release_window_is_announced_as_it_is_planned(portal, ian, page, program):
    start = timezone.now() + 24 * HOUR
    window = plan_window(portal.environment, by=SYSTEM, name="Portal 3", starts_at=start, ends_at=start + HOUR)
    form = page(ian).get(reverse("communications:maintenance"), {"window": window.pk}).context["form"]
    assert (form.initial["title"], form.initial["parts"]) == ("Portal 3", [str(portal.pk)])
    answer = program(ian).post("/maintenance", {"window": str(window.pk)})
    assert answer.status_code == 201
    assert (answer.json()["title"], answer.json()["parts"], answer.json()["state"]) == (
        "Portal 3",
        ["The portal"],
        "ahead",
    )


def test_where_words_to_the_outside_need_others_it_waits_for_them(client, portal, ian):
    cleo = PersonFactory(organisation=portal.organisation, name="Cleo", roles=["client-success-lead"])
    Rule.objects.create(
        organisation=portal.organisation, name="Two read it first", kinds=["message.external"],
        demand={"all_of": ["client-success-lead"]},
    )  # fmt: skip
    asked = lifecycle.announce(portal.organisation, work(portal), by=ian)
    assert isinstance(asked, Question)
    assert "Upgrade" not in client.get(PAGE).content.decode()
    assert "Links open slowly." in str(questions.facts_of(asked))
    questions.vote(asked, by=cleo, decision="approve", content_hash=asked.content_hash)
    assert "Upgrade" in client.get(PAGE).content.decode()
    assert Maintenance.objects.get().author == ian
