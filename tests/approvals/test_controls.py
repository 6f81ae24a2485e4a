"""Whatever loosens who must agree to a change of production waits for one more person; tightening waits for nobody."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.dual_control import waiting_about
from apps.accounts.mfa_policy import demand
from apps.accounts.models import GroupMapping, Organisation, Person, Role
from apps.accounts.roles import changes, directory_groups
from apps.approvals import rule_lifecycle, single_operator
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.models import BreakGlass, Question, Rule
from apps.approvals.requests.lifecycle import ask, vote
from apps.approvals.rules.evaluation import Own, rule_for
from apps.deployments.models import Service
from apps.timeline.audit_log import SYSTEM
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

TWO = {"name": "Two", "kinds": ["rollback.start"], "all_of": ["cto", "founder"]}


@pytest.fixture
def team(db: None) -> Organisation:
    return OrganisationFactory()


@pytest.fixture
def ada(team: Any) -> Person:
    return PersonFactory(organisation=team, name="Ada", roles=["admin", "incident-commander"])


@pytest.fixture
def carl(team: Any) -> Person:
    return PersonFactory(organisation=team, name="Carl", roles=["cto"])


def agree(team: Organisation, person: Person) -> None:
    question = Question.objects.get(organisation=team, kind="control.change", state="open")
    vote(question, by=person, decision="approve", content_hash=question.content_hash)


def role(team: Organisation, slug: str) -> Role:
    return Role.objects.get(organisation=team, slug=slug)


def helper(team: Organisation) -> Person:
    return Person.objects.filter(organisation=team, name="Helper").first() or PersonFactory(
        organisation=team, name="Helper", roles=["stakeholder"]
    )


def may_approve(team: Organisation) -> bool:
    return Person.objects.filter(organisation=team, name="Helper", roles__rights__contains=["approve"]).exists()


def rule(team: Organisation) -> Rule:
    return Rule.objects.filter(organisation=team, name="Two").first() or Rule.objects.create(
        organisation=team, name="Two", kinds=["rollback.start"], demand={"all_of": ["cto", "founder"]}
    )


def shop(team: Organisation) -> Service:
    return Service.objects.filter(organisation=team).first() or ServiceFactory(organisation=team)


Deed = Callable[[Organisation, Person], Any]
WAYS: dict[str, tuple[Deed, Callable[[Organisation], bool]]] = {
    "a second account": (
        lambda team, ada: lifecycle.add_person(team, email="h@x.example", name="Helper", roles=["founder"], by=ada),
        may_approve,
    ),
    "a role": (lambda team, ada: lifecycle.give_role(helper(team), role(team, "founder"), by=ada), may_approve),
    "the rights of a role": (
        lambda team, ada: (
            changes.change_role(role(team, "stakeholder"), name="S", duties="", rights=["see", "approve"], by=ada)
            and helper(team)
        ),
        may_approve,
    ),
    "a right in one place": (
        lambda team, ada: changes.grant_in(role(team, "stakeholder"), shop(team), rights=["approve"], by=ada),
        lambda team: role(team, "stakeholder").grants.exists(),
    ),
    "a group": (
        lambda team, ada: directory_groups.add_mapping(team, group="all", role=role(team, "founder"), by=ada),
        lambda team: GroupMapping.objects.filter(organisation=team).exists(),
    ),
    "a substitute": (
        lambda team, ada: changes.name_substitutes(role(team, "founder"), [helper(team)], by=ada),
        lambda team: helper(team).substitutes_for.exists(),
    ),
    "a rule retired": (
        lambda team, ada: rule_lifecycle.retire_rule(rule(team), by=ada),
        lambda team: not rule(team).active,
    ),
    "a rule narrowed": (
        lambda team, ada: rule_lifecycle.change_rule(rule(team), by=ada, said={**TWO, "severities": ["P3"]}),
        lambda team: rule(team).severities == ["P3"],
    ),
    "a rule that asks nobody": (
        lambda team, ada: rule_lifecycle.make_rule(team, by=ada, said={"name": "At once", "severities": ["P1"]}),
        lambda team: Rule.objects.filter(organisation=team, name="At once").exists(),
    ),
    "the second factor": (
        lambda team, ada: (
            Organisation.objects.filter(pk=team.pk).update(second_factor_since=database_now())
            and demand(team, False, by=ada)
        ),
        lambda team: Organisation.objects.get(pk=team.pk).second_factor_since is None,
    ),
    "break-glass": (
        lambda team, ada: break_glass.allow(team, by=ada, allowed=True),
        lambda team: Organisation.objects.get(pk=team.pk).break_glass_allowed,
    ),
}


@pytest.mark.parametrize("way", WAYS)
def test_what_loosens_a_control_waits_for_one_more_person(team: Any, ada: Any, carl: Any, way: str) -> None:
    deed, is_done = WAYS[way]
    helper(team)
    deed(team, ada)
    assert not is_done(team)
    with suppress(Unacceptable):  # a person is added once
        deed(team, ada)  # asking again asks nobody twice
    question = Question.objects.get(organisation=team, kind="control.change", state="open")
    with pytest.raises(Forbidden):
        vote(question, by=ada, decision="approve", content_hash=question.content_hash)
    agree(team, carl)
    assert is_done(team)
    told = Event.objects.filter(organisation=team, kind="control.changed").get()
    assert told.text.startswith("Carl approved, and Ada has loosened an approval rule: ")


@pytest.mark.parametrize("way", WAYS)
def test_whoever_is_alone_does_it_alone(team: Any, ada: Any, way: str) -> None:
    deed, is_done = WAYS[way]
    helper(team)
    deed(team, ada)
    assert is_done(team)


def test_somebody_who_approves_in_one_place_only_is_asked_too(team: Any, ada: Any) -> None:
    service = ServiceFactory(organisation=team)
    changes.grant_in(role(team, "auditor"), service, rights=["approve"], by=SYSTEM)
    carl = PersonFactory(organisation=team, name="Carl", roles=["auditor"])
    kept = rule(team)
    assert rule_lifecycle.retire_rule(kept, by=ada).active
    agree(team, carl)
    assert not rule(team).active


def test_tightening_asks_nobody(team: Any, ada: Any, carl: Any) -> None:
    assert rule_lifecycle.make_rule(team, by=ada, said=TWO)
    stricter = {**TWO, "all_of": ["cto", "founder", "engineering-lead"]}
    assert rule_lifecycle.change_rule(rule(team), by=ada, said=stricter).demand["all_of"][2] == "engineering-lead"
    lifecycle.give_role(helper(team), role(team, "auditor"), by=ada)
    break_glass.allow(team, by=ada, allowed=False)
    assert not Question.objects.exists()


def test_whoever_removes_the_others_does_not_decide_alone(team: Any, ada: Any, carl: Any) -> None:
    lifecycle.deactivate_person(carl, by=ada)
    with pytest.raises(Refused) as caught:
        rule_lifecycle.make_rule(team, by=ada, said={"name": "At once"})
    assert "Ada deactivated Carl" in caught.value.message
    with pytest.raises(Refused):
        single_operator.work_alone(team, by=ada)


def test_who_allowed_break_glass_does_not_use_it(team: Any, ada: Any, carl: Any) -> None:
    place = EnvironmentFactory(service=ServiceFactory(organisation=team))
    break_glass.allow(team, by=ada, allowed=True)
    agree(team, carl)
    ada.organisation.refresh_from_db()
    carl.organisation.refresh_from_db()
    assert "You allowed break-glass here" in break_glass.may_open(ada, place).because
    assert break_glass.may_open(carl, place)
    now = database_now()
    with pytest.raises(DatabaseError, match="Who allowed break-glass does not use it"), transaction.atomic():
        BreakGlass.objects.create(
            organisation=team, person=ada, environment=place, reason="Mine", opened_at=now, ends_at=now
        )


def test_a_service_lets_nobody_take_part(team: Any, ada: Any, carl: Any) -> None:
    token = TokenFactory(person=None, organisation=team)
    answer = Client(headers=token.header).post(
        "/api/v1/people", {"email": "h@x.example", "roles": ["founder"]}, content_type="application/json"
    )
    assert answer.status_code == 403
    assert not Person.objects.filter(email="h@x.example").exists()


def test_a_program_and_a_page_say_what_waits(team: Any, ada: Any, carl: Any) -> None:
    kept = rule(team)
    answer = program(ada).post(f"/api/v1/rules/{kept.pk}/retirement", {}, "application/json")
    assert (answer.json()["active"], answer.json()["waits_for"][0]["who"]) == (True, "Carl")
    page = sign_in(ada).get("/rules/").content.decode()
    assert "Not changed yet" in page
    assert waiting_about(kept)[0].title.startswith("Retire the rule “Two”")


def test_who_wanted_it_takes_it_back(team: Any, ada: Any, carl: Any) -> None:
    break_glass.allow(team, by=ada, allowed=True)
    question = Question.objects.get(kind="control.change")
    page = f"/approvals/{question.pk}/"
    assert "Withdraw the request" not in sign_in(carl).get(page).content.decode()
    browser = sign_in(ada)
    assert "Withdraw the request" in browser.get(page).content.decode()
    browser.post(f"{page}retraction/")
    question.refresh_from_db()
    assert question.state == "void"


def test_a_team_of_one_decides_once_to_work_without_a_second_person(team: Any, ada: Any) -> None:
    place = EnvironmentFactory(service=ServiceFactory(organisation=team))
    playbook = Own("Quick rollback", {"all_of": ["technical-lead"]})
    browser = sign_in(ada)
    assert "Nobody else here can approve" in browser.get("/rules/").content.decode()
    browser.post("/rules/working-alone/")
    asked = {"kind": "rollback.start", "environment": place, "impacts": ["restore"], "otherwise": playbook}
    assert rule_for(team, **asked).nobody
    assert "Nobody else here can approve" not in browser.get("/rules/").content.decode()
    PersonFactory(organisation=team, name="Bob", roles=["admin"])
    assert not rule_for(team, **asked).nobody, "Ada could approve what Bob proposes"


def test_a_substitute_needs_the_right_to_agree(team: Any, ada: Any, carl: Any) -> None:
    place = EnvironmentFactory(service=ServiceFactory(organisation=team))
    changes.name_substitutes(role(team, "founder"), [helper(team), carl], by=SYSTEM)
    question = ask(
        organisation=team, kind="test.question", title="Restore", subject=place, requester=ada, content={"a": 1},
        rule={"all_of": ["founder"]}, due_minutes=0.0001, right="approve_restores", environment=place,
    )  # fmt: skip
    assert question.seats.get().substitutes == [carl.pk]
    with pytest.raises(Forbidden):
        vote(question, by=helper(team), decision="approve", content_hash=question.content_hash)
