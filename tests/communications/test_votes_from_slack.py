"""Answering a question by a button in Slack: only who is known there, judged as on the page, never for production."""

from __future__ import annotations

import json

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Organisation
from apps.approvals.models import Question, Vote
from apps.approvals.requests import lifecycle as questions
from apps.communications.chat import accounts
from apps.communications.models import ChatAccount, Notice
from apps.providers.connections.lifecycle import replace_credentials
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from rollback_portal.sdk.capabilities.chat import Deed
from tests.accounts.factories import PersonFactory
from tests.communications.workspace import MIA, Workspace, buttons, deliver, path_in
from tests.communications.workspace import told as told_in
from tests.incidents.factories import IncidentFactory, place
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def staging(environment, chat):
    return place(environment.organisation, slug="trial", kind="staging", connections={"chat": chat})


@pytest.fixture
def ask(ian):
    """Ask the founders something; returns the question."""

    def asked(environment, by=ian, **more):
        incident = IncidentFactory(environment=environment)
        given = {"title": "Roll back trial", "requester": by, "rule": {"all_of": ["founder"]}, "due_minutes": 5, **more}
        return questions.ask(
            organisation=environment.organisation, kind="test", url="/approvals/", subject=incident,
            content={"a": 1}, incident=incident, environment=environment, **given,
        )  # fmt: skip

    return asked


@pytest.mark.django_db(transaction=True)
def test_somebody_says_who_they_are_and_then_answers_by_a_button(slack, staging, ask, mia, page, settings):
    settings.BASE_URL = "http://portal.example"
    question = ask(staging)
    deliver()
    call = slack.saying("Waiting for approval")
    assert buttons(call) == ["approve", "reject"]
    assert slack.send(slack.press(call, "approve", MIA)).status_code == 200
    deliver()
    assert "not linked to the portal" in slack.whispered()
    assert not Vote.objects.exists()

    browser, path = page(mia), path_in(slack.whispered())
    asked = browser.get(path).content.decode()
    assert "mia.castellano@motion-mavericks.example" in asked
    assert browser.post(path).status_code == 422, "another address: she has to say that she pressed it"
    assert browser.post(path, {"mine": "on"}).status_code == 302
    assert MIA in browser.get(reverse("accounts:profile")).content.decode()

    pressed = slack.press(call, "approve", MIA)
    assert slack.send(pressed).content == slack.send(pressed).content == b""
    deliver()
    assert slack.whispered() == "You approved: Roll back trial"
    assert "counts as Mia Castellano" in slack.saying("counts as", MIA)["text"]
    vote = Vote.objects.get()
    assert (vote.person, vote.decision, vote.role) == (mia, "approve", "founder")
    assert Question.objects.get(pk=question.pk).state == "granted"

    after = next(one for one in slack.said() if one["ts"] == call["ts"])
    assert buttons(after) == []
    assert "Approved by" in json.dumps(after["blocks"])
    assert len([one for one in slack.said() if "Roll back trial" in json.dumps(one)]) == 1, "changed, not said again"


def test_a_press_is_judged_as_on_the_page(slack, staging, ask, mia, linked, ian):
    question = ask(staging)
    deliver()
    call = slack.saying("Waiting for approval")

    def pressed(**changed):
        told = slack.press(call, "approve", MIA)
        told["actions"][0].update(changed)
        assert slack.send(told).status_code == 200
        deliver()
        return slack.whispered()

    assert "The plan changed" in pressed(value=f"{question.pk}:{'0' * 64}")
    assert "no longer exists" in pressed(value="1:2")
    assert "no longer exists" in pressed(value=f"{ian.pk}:{question.content_hash}")
    Organisation.objects.update(second_factor_since=timezone.now())
    assert "you have none" in pressed()
    Organisation.objects.update(second_factor_since=None)
    for role in mia.roles.all():
        lifecycle.take_role(mia, role, by=SYSTEM)
    assert "hold none of these roles" in pressed()
    questions.void(question, by=ian, reason="enough")
    assert "closed: withdrawn" in pressed()
    own = ask(staging, by=mia)
    assert "You cannot approve your own request" in pressed(value=f"{own.pk}:{own.content_hash}")
    assert not Vote.objects.exists()


@pytest.mark.parametrize("more", [{"losses": ["A day of orders"]}, {"confirm": "trial"}, {"environment": None}])
def test_what_needs_to_be_read_is_answered_on_its_page(more, slack, staging, environment, ask, linked):
    """Production, losses to accept and names to type: no button is offered, and one that is made up does nothing."""
    place = more.pop("environment", staging) or environment
    question = ask(place, **more)
    deliver()
    call = slack.saying("Waiting for approval")
    assert buttons(call) == []
    told = slack.press(call, "read", MIA)
    told["actions"][0].update(action_id="approve", value=f"{question.pk}:{question.content_hash}")
    slack.send(told)
    deliver()
    assert "own page. Nothing was counted" in slack.whispered()
    assert not Vote.objects.exists()


def test_forged_old_and_foreign_presses_count_for_nothing(slack, staging, ask, linked, chat, outside):
    ask(staging)
    deliver()
    told = slack.press(slack.saying("Waiting for approval"), "approve", MIA)
    assert slack.send(told, secret="another").status_code == 401
    assert slack.send(told, age=301).status_code == 401
    assert slack.send(told, age=-600).status_code == 401
    slack.send({**told, "trigger_id": "1", "user": {**told["user"], "team_id": "TELSEWHERE"}})
    credentials = {"bot_token": "xoxb-1", "signing_secret": "of-an-administrator"}
    own = ConnectionFactory(organisation=staging.organisation, provider="slack", credentials=credentials,
                            settings={"channel": "C1"})  # fmt: skip
    assert Workspace(outside, own).send({**told, "trigger_id": "2"}, secret="of-an-administrator").status_code == 200
    assert not Vote.objects.exists(), "whoever makes a connection of their own cannot answer for others"
    replace_credentials(chat, by=SYSTEM, credentials=credentials)
    slack.send({**told, "trigger_id": "3"}, secret="of-an-administrator")
    assert not Vote.objects.exists(), "another secret is another chat"


def test_a_link_works_once_for_its_organisation_and_until_it_is_ended(slack, chat, mia, mallory, linked, program):
    told = slack.simulators.do(
        "slack",
        "command",
        organisation="motion-mavericks",
        channel="general",
        user=slack.user(MIA),
        command="/rollback",
    )
    assert "counts as Mia Castellano" in json.loads(slack.send(told).content)["text"]
    asked = program(mia, scopes=("read", "write", "approve"))
    (mine,) = asked.get("/chat-accounts").json()["items"]
    assert program(mallory).get("/chat-accounts").json()["items"] == []
    accounts.end(linked, by=mia)
    told = {**told, "trigger_id": "another"}
    answer = json.loads(slack.send(told).content)
    word = path_in(told_in(answer)).rstrip("/").rpartition("/")[2]
    assert answer["response_type"] == "ephemeral"
    assert program(mallory, scopes=("approve",)).post("/chat-accounts", {"ticket": word}).status_code == 422
    assert asked.post("/chat-accounts", {"ticket": word}).status_code == 201
    assert asked.post("/chat-accounts", {"ticket": word}).status_code == 409
    assert asked.post("/chat-accounts", {"ticket": word + "x"}).status_code == 422
    assert ChatAccount.objects.filter(ended_at=None).count() == 1
    assert mine["id"] == str(linked.pk)
    assert Event.objects.filter(kind="chat_account.linked").count() == 2
    assert not Notice.objects.filter(text__contains=word).exists()


def test_an_administrator_ends_what_somebody_else_has_lost(linked, mia, ian, environment, page):
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"])
    there, ending = reverse("accounts:person", args=[mia.pk]), reverse("communications:end_chat", args=[linked.pk])
    assert ending not in page(ian).get(there).content.decode()
    assert page(ian).post(ending).status_code == 403
    browser = page(amy)
    assert ending in browser.get(there).content.decode()
    assert browser.post(ending).url == f"{there}#chat-accounts"
    assert ending not in browser.get(there).content.decode()


def test_an_account_is_known_by_every_name_of_its_place_and_answers_for_one_person(linked, slack, chat, mia, ian):
    team, account = slack.state["team"]["id"], slack.user(MIA)
    elsewhere = Deed("E1", account, "mia", "C1", teams=(team,))
    assert accounts.whose(chat, elsewhere) == mia
    word = path_in(accounts.address_for(chat, elsewhere)).rstrip("/").rpartition("/")[2]
    with pytest.raises(Refused, match="somebody else"):
        accounts.link(accounts.read(word, ian.organisation_id), by=ian)
    accounts.link(accounts.read(word, mia.organisation_id), by=mia)
    assert [one.team for one in accounts.living(chat)] == ["E1"]
