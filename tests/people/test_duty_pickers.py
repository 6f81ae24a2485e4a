"""Forms offer a duty only to those who can do it, and explain an existing assignment that cannot work."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Membership, OnCallOverride, Person, Role, RotationMember
from apps.accounts.permission_codes import APPROVE, APPROVE_RESTORES, DECLARE, SEE, SEE_INTERNAL
from apps.accounts.permissions import get_scope
from apps.approvals.models import ApproverSlot
from apps.approvals.voters.voters import load_voter
from apps.core.pickers.picker import MAX_PLAIN_CHOICES
from apps.paging import recipients
from apps.paging.pickers import build_target_picker
from apps.people.eligibility import PAGE_RECIPIENT, match_grants
from apps.people.on_call import rotations, schedule
from apps.people.roles.changes import create_role, set_grant, set_substitutes
from apps.rollbacks.planning import build_unsaved_request
from apps.timeline.audit_log import SYSTEM
from apps.web.pickers import get_picker
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.support.clients import make_api_client, sign_in

SCHEDULE_URL = "/people/on-call/primary/"
BACKUPS_URL = "/people/roles/founder/backup-approvers/"
HANDOVER = {"days": 7, "hands_over_at": "09:00"}


@pytest.fixture
def production(team):
    return EnvironmentFactory(service=ServiceFactory(organisation=team))


@pytest.fixture
def staging(production):
    return EnvironmentFactory(service=production.service, name="staging", kind="staging")


def add_scoped_person(environment, permissions):
    role = create_role(environment.organisation, name=" ".join(permissions), by=SYSTEM)
    set_grant(role, environment, permission_codes=permissions, by=SYSTEM)
    return PersonFactory(organisation=environment.organisation, roles=[role.slug])


def get_offered(name, person):
    return {choice.instance for choice in get_picker(name, person).plain_choices}


def list_members():
    return {member.person for member in RotationMember.objects.all()}


def test_each_picker_offers_those_who_can_do_the_duty(team, ada, rae, sam, production, staging):
    PersonFactory(organisation=team, roles=["auditor"])
    lifecycle.deactivate_person(PersonFactory(organisation=team, roles=["cto"]), by=SYSTEM)
    invited = PersonFactory(organisation=team, roles=["technical-lead"])
    Person.objects.filter(pk=invited.pk).update(active=False, membership=Membership.INVITED)
    responder = add_scoped_person(staging, [SEE, SEE_INTERNAL, DECLARE])
    approver = add_scoped_person(production, [SEE, SEE_INTERNAL, APPROVE_RESTORES])

    assert get_offered("override-users", ada) == {ada, rae, responder, approver}
    assert get_offered("rotation-members", ada) == {ada, rae, responder, approver, invited}
    assert get_offered("backup-approvers", ada) == {rae, approver}
    assert get_offered("drill-leaders", ada) == {ada, rae, responder}
    assert sign_in(ada).get("/pickers/override-users/", {"q": sam.name}).json()["choices"] == []


def test_eligibility_agrees_with_paging_and_voting(team, ada, rae, sam, production, staging):
    for permissions in ([SEE], [SEE_INTERNAL], [SEE, SEE_INTERNAL], [SEE, APPROVE]):
        add_scoped_person(staging, permissions)
    people = Person.objects.filter(organisation=team)
    for environment in (production, staging):
        for person in PAGE_RECIPIENT.annotate(people, match_grants(get_scope(environment))):
            assert recipients.has_access(person, environment) == (not person.obstacle)
    request = build_unsaved_request(staging, ada, APPROVE)
    voters = {person for person in people if load_voter(person).get_permitted_roles(request, ApproverSlot())}
    assert len(voters) == 2
    assert get_offered("backup-approvers", ada) == voters


@pytest.mark.parametrize("attribute", ["pk", "name", "email"])
def test_forms_refuse_a_stakeholder_until_they_have_a_role(team, ada, rae, sam, attribute):
    rotations.set_rotation(team, by=SYSTEM, duty="primary", people=[rae])
    browser, value = sign_in(ada), getattr(sam, attribute)
    tomorrow = timezone.localdate() + timedelta(days=1)
    posts = {
        f"{SCHEDULE_URL}overrides/": {
            "person": value,
            "starts_at": f"{tomorrow}T09:00",
            "ends_at": f"{tomorrow}T17:00",
        },
        SCHEDULE_URL: {"person_0": value, **HANDOVER},
        BACKUPS_URL: {"person_0": value},
    }
    for url, data in posts.items():
        response = browser.post(url, data)
        assert response.status_code == 422
        assert f"{sam.name} cannot" in response.text
        assert "have an administrator give them a" in response.text
    assert list_members() == {rae}
    assert not OnCallOverride.objects.exists()

    lifecycle.assign_role(sam, Role.objects.get(organisation=team, slug="technical-lead"), by=SYSTEM)
    assert [browser.post(url, data).status_code for url, data in posts.items()] == [302] * 3


@pytest.mark.parametrize("colleague_count", [0, MAX_PLAIN_CHOICES])
def test_lists_with_ineligible_people_are_explained_and_can_be_saved(team, ada, rae, sam, colleague_count):
    PersonFactory.create_batch(colleague_count, organisation=team, roles=["technical-lead"])
    former = PersonFactory(organisation=team, name="Fay Former", roles=["cto"])
    role = Role.objects.get(organisation=team, slug="founder")
    rotations.set_rotation(team, by=SYSTEM, duty="primary", people=[sam, former])
    set_substitutes(role, [sam, former, rae], by=SYSTEM)
    lifecycle.deactivate_person(former, by=SYSTEM)
    browser = sign_in(ada)

    for url, action in (("/people/on-call/", "be on call"), ("/people/roles/founder/", "act as backup")):
        page = browser.get(url).text
        for person in (sam, former):
            assert page.count(f"{person.name} cannot {action}") == 2  # in the banner and at the field
            assert f'value="{person.pk}"' in page

    people = {"person_0": rae.pk, "person_1": former.name, "person_2": sam.pk}
    assert browser.post(SCHEDULE_URL, people | HANDOVER).status_code == 302
    assert browser.post(BACKUPS_URL, people).status_code == 302
    assert list_members() == {rae, former, sam}
    assert [backup.person for backup in role.substitutes.all()] == [rae, former, sam]


def test_replacing_an_ineligible_member_ends_their_running_shift(team, ada, rae, sam):
    rotations.set_rotation(team, by=SYSTEM, duty="primary", people=[sam])
    assert sign_in(ada).post(SCHEDULE_URL, {"person_0": rae.pk, **HANDOVER}).status_code == 302
    assert [shift.person for shift in schedule.list_on_call(team.pk)] == [rae]


def test_api_accepts_a_user_whose_role_comes_later(team, ada, sam):
    client = make_api_client(ada)
    for url in ("/api/v1/on-call/primary", "/api/v1/roles/founder/backup-approvers"):
        assert client.put(url, {"people": [str(sam.pk)]}, "application/json").status_code == 200
    assert list_members() == {sam}


def test_page_picker_offers_only_reachable_users_but_recognises_the_others(monkeypatch, ada, rae, sam, production):
    monkeypatch.setattr("apps.notifications.personal_messages.is_email_configured", lambda: True)
    muted = PersonFactory(organisation=ada.organisation, roles=["cto"])
    Person.objects.filter(pk=muted.pk).update(disabled_channels=["mail"])

    picker = build_target_picker(ada, production)
    assert {choice.instance for choice in picker.choices} == {None, rae, rae.roles.get()}
    assert [picker.resolve_instance(person.name) for person in (muted, sam)] == [muted, sam]
    assert sam not in {choice.instance for choice in build_target_picker(ada, None).choices}
