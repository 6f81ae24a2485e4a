"""The demo bar exists only in a running demo, and only for the accounts that the demo created and still shares."""

from collections.abc import Callable
from io import StringIO
from typing import Any

import pytest
from allauth.mfa.models import Authenticator
from django.contrib.auth.hashers import make_password
from django.core.management import call_command
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Person, User
from apps.approvals.requests import request_approval
from apps.core.ids import new_id
from apps.demo.bar import build_actions
from apps.demo.events import ACCOUNT_SWITCHED
from apps.deployments.services.lifecycle import create_service
from apps.people.roles.changes import set_substitutes
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.support.clients import sign_in

SWITCH = "/demo/switch/"


def assert_no_bar(client: Client) -> None:
    page = client.get("/profile/")
    assert "demo-bar" not in page.text
    form = {"account": "stakeholder", "form_organisation": page.context["organisation"].pk}
    assert client.get("/demo/actions/").status_code == 404
    for path in (SWITCH, "/demo/scenarios/release/", f"/demo/rollbacks/{new_id()}/commits/"):
        assert client.post(path, form).status_code == 404


def test_switch_is_audited_and_replaces_the_session(demo_people: dict[str, Person]) -> None:
    client = sign_in(demo_people["incident-commander"], force=True)
    for role, location in [("founder", "/rules/"), ("stakeholder", "/"), ("incident-commander", "/")]:
        old_key = client.session.session_key
        assert client.post(SWITCH, {"account": role, "next": "/rules/"})["Location"] == location
        assert client.session["_auth_user_id"] == str(demo_people[role].user_id)
        assert not client.session.exists(old_key)
        assert "demo-bar" in client.get("/", follow=True).text
    assert Event.objects.filter(kind=ACCOUNT_SWITCHED.name).count() == 3
    assert client.post(SWITCH, {"account": "founder", "next": "https://elsewhere.example/"})["Location"] == "/"


@pytest.mark.parametrize("headers", [{}, {"HX-Request": "true"}])
def test_late_request_of_the_old_session_keeps_the_new_cookie(
    demo_people: dict[str, Person], settings, headers
) -> None:
    client, old_page = sign_in(demo_people["incident-commander"], force=True), Client()
    old_page.cookies[settings.SESSION_COOKIE_NAME] = client.session.session_key
    client.post(SWITCH, {"account": "founder"})
    assert settings.SESSION_COOKIE_NAME not in old_page.get("/demo/actions/", headers=headers).cookies


def test_switch_requires_a_signed_in_post_with_csrf_token(demo_people: dict[str, Person]) -> None:
    client = sign_in(demo_people["stakeholder"], enforce_csrf_checks=True, force=True)
    assert client.get(SWITCH, {"account": "founder"}).status_code == 405
    assert client.post(SWITCH, {"account": "founder"}).status_code == 403
    assert Client().post(SWITCH, {"account": "founder"})["Location"].startswith("/accounts/login/")


def change_password(person: Person, password: str) -> Person:
    person.user.set_password("no longer the shared one")
    person.user.save()
    return person


def add_second_factor(person: Person, password: str) -> Person:
    Authenticator.objects.create(user=person.user, type=Authenticator.Type.TOTP, data={})
    return person


def join_real_organisation(person: Person, password: str) -> Person:
    Person.objects.create(organisation=OrganisationFactory(), user=person.user, email=person.email, name="Mia")
    return person


def replace_with_copy(person: Person, password: str) -> Person:
    create_service(person.organisation, by=SYSTEM, slug="portal", name="Portal")
    Person.objects.filter(pk=person.pk).update(email="former@harbour.example")
    User.objects.filter(pk=person.user_id).update(email="former@harbour.example")
    fields = {
        "email": person.email,
        "name": person.name,
        "roles": ["founder"],
        "password_hash": make_password(password),
    }
    return lifecycle.add_person(person.organisation, by=SYSTEM, **fields)


def add_real_member(person: Person, password: str) -> Person:
    Person.objects.filter(pk=person.pk).update(active=False)
    return PersonFactory(organisation=person.organisation, roles=["founder"])


@pytest.mark.parametrize(
    "make_real", [change_password, add_second_factor, join_real_organisation, replace_with_copy, add_real_member]
)
def test_real_account_is_neither_origin_nor_target(
    demo_people: dict[str, Person], demo_password: str, make_real: Callable[[Person, str], Person]
) -> None:
    real_person = make_real(demo_people["founder"], demo_password)
    assert_no_bar(sign_in(real_person, force=True))
    client = sign_in(demo_people["incident-commander"], force=True)
    for account in ("founder", real_person.email):
        assert client.post(SWITCH, {"account": account}).status_code == 404
    assert client.post(SWITCH, {"account": "stakeholder"}).status_code == 302


@pytest.mark.parametrize("urlconf", ["apps.portal.urls", "tests.demo.urls"])
def test_no_bar_in_an_installation(demo_people: dict[str, Person], settings: Any, urlconf: str) -> None:
    settings.MODE, settings.ROOT_URLCONF = "up", urlconf
    assert_no_bar(sign_in(demo_people["founder"], force=True))


def test_no_bar_for_an_account_that_is_reactivated_after_retirement(demo_people: dict[str, Person]) -> None:
    call_command("retire-demo", stdout=StringIO())
    Person.objects.update(active=True)
    assert_no_bar(sign_in(demo_people["founder"], force=True))


@pytest.mark.parametrize(
    ("requester_role", "offered_role"), [("incident-commander", "technical-lead"), ("admin", "incident-commander")]
)
def test_backup_approver_is_offered_only_once_they_can_approve(
    db: None, requester_role: str, offered_role: str
) -> None:
    organisation = OrganisationFactory()
    team = {
        role: PersonFactory(organisation=organisation, roles=[role])
        for role in ("technical-lead", "incident-commander", "admin")
    }
    set_substitutes(team["incident-commander"].roles.get(), [team["technical-lead"]], by=SYSTEM)
    approval_request = request_approval(
        organisation=organisation,
        kind="test.question",
        title="Hotfix",
        subject=organisation,
        requester=team[requester_role],
        content={},
        rule={"all_of": ["incident-commander"]},
        due_minutes=15,
    )

    assert build_actions(team[requester_role], team, approval_request.url).approver_role == offered_role
