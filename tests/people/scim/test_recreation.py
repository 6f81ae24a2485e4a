"""Creating a user with the external ID of a deactivated or deleted one is a reactivation."""

import pytest

from apps.accounts import lifecycle
from apps.approvals.rules import has_other_approver
from apps.core.exceptions import ForbiddenError
from apps.people import provisioning
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.accounts.support.scim import (
    SETTINGS_PATH,
    USER_SCHEMA,
    get_open_requests,
    get_role_slugs,
    map_group,
    replace,
    to_members,
    vote,
)
from tests.approvals.support.break_glass import end_waiting_period
from tests.approvals.support.second_accounts import approve
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
def approver(idp, team):
    person = PersonFactory(organisation=team, roles=["founder"])
    idp.patch_user(person, replace("externalId", "id-1"))
    return person


@pytest.fixture(params=["deactivation", "deactivation with a new user name", "deletion"])
def leaver(request, idp, approver):
    if request.param == "deletion":
        idp.send("delete", f"Users/{approver.pk}", status=204)
    else:
        user_name = approver.email if request.param == "deactivation" else f"5f0c1c5e{approver.email}"
        idp.patch_user(approver, replace("userName", user_name), replace("active", "False"))
    return approver


def assert_can_approve(idp, person, colleague):
    person.refresh_from_db()
    map_group(person.organisation, "Leads", "technical-lead")
    idp.create_group("Leads", colleague)
    vote(person)
    assert "technical-lead" in get_role_slugs(colleague)


def test_recreated_approver_can_approve_once_a_second_user_agrees(idp, ada, rae, sam, leaver):
    person = idp.create_user(leaver.email, externalId="id-1")
    assert (person, person.active) == (leaver, False)
    with pytest.raises(ForbiddenError):
        vote(ada)
    vote(rae)
    assert_can_approve(idp, leaver, sam)


@pytest.mark.parametrize("is_reactivated_first", [False, True])
def test_administrator_restores_the_only_approver(idp, ada, sam, leaver, is_reactivated_first):
    if is_reactivated_first:
        lifecycle.reactivate_person(leaver, by=ada)
    assert idp.create_user(leaver.email, externalId="id-1") == leaver
    if not is_reactivated_first:
        lifecycle.reactivate_person(leaver, by=ada)
    assert_can_approve(idp, leaver, sam)


def test_reactivation_changes_neither_the_address_nor_the_password(idp, rae, leaver):
    credentials = (leaver.user.email, leaver.user.password)
    person = idp.create_user("other@harbour.example", externalId="id-1", password="placeholder-1")
    reactivation = person.scim_changes.get(kind="reactivation")
    approve(get_open_requests().get(control_change__arguments__change=str(reactivation.pk)), rae)
    person.refresh_from_db()
    assert (person.active, person.user.email, person.user.password) == (True, *credentials)
    assert person.scim_changes.get().kind == "email"


def test_recreation_cannot_take_a_colleagues_name_or_address(idp, rae, leaver):
    for attributes in ({"userName": rae.email}, {"userName": "other", "emails": [{"value": rae.email}]}):
        idp.send("post", "Users", {"schemas": [USER_SCHEMA], "externalId": "id-1", **attributes}, 409)
    assert not leaver.scim_changes.exists()


def test_group_roles_survive_a_deactivation_but_tokens_do_not(idp, team, rae, approver):
    client = make_api_client(approver)
    map_group(team, "Leads", "technical-lead")
    idp.create_group("Leads", approver)
    vote(rae)
    idp.patch_user(approver, replace("active", False))
    idp.create_user(approver.email, externalId="id-1")
    vote(rae)
    assert get_role_slugs(approver) == {"founder", "technical-lead"}
    assert client.get("/api/v1/approvals").status_code == 401


def test_recreation_does_not_undo_a_manual_deactivation(idp, ada, approver):
    lifecycle.deactivate_person(approver, by=ada)
    idp.send("post", "Users", {"schemas": [USER_SCHEMA], "userName": approver.email, "externalId": "id-1"}, 409)
    assert not approver.scim_changes.exists()


@pytest.fixture
def group_approver(idp, team, rae, sam):
    """Sam, the only other approver, whose role comes from the SCIM group that this returns too."""
    idp.patch_user(sam, replace("externalId", "id-1"))
    map_group(team, "Founders", "founder")
    group_id = idp.create_group("Founders", sam)
    vote(rae)
    lifecycle.deactivate_person(rae, by=SYSTEM)
    return sam, group_id


def recreate(idp, person, group_id):
    idp.create_user(person.email, externalId="id-1")
    idp.patch_group(group_id, replace("members", to_members(person)))


def restore(admin, person):
    """Submit the restoration, and return whether the page offered it."""
    browser = sign_in(admin)
    is_offered = "Restore access" in browser.get(SETTINGS_PATH).text
    browser.post(f"{SETTINGS_PATH}users/{person.pk}/retry/", {"restore": "on"})
    return is_offered


@pytest.mark.parametrize("is_deleted", [False, True])
def test_one_confirmation_restores_only_the_former_roles(idp, team, ada, group_approver, is_deleted):
    person, group_id = group_approver
    if is_deleted:
        idp.send("delete", f"Users/{person.pk}", status=204)
    else:
        idp.patch_user(person, replace("active", False))
    recreate(idp, person, group_id)
    map_group(team, "Board", "cto")
    idp.create_group("Board", person)
    assert not has_other_approver(ada)

    assert restore(ada, person)

    assert get_role_slugs(person) == {"stakeholder", "founder"}
    provisioning.withdraw(person.scim_changes.all())
    assert_can_approve(idp, person, PersonFactory(organisation=team, roles=["auditor"]))


@pytest.mark.parametrize("obstacle", ["demoted before", "demoted since", "too late", "another approver"])
def test_role_is_not_restored_alone(idp, team, ada, group_approver, obstacle):
    person, group_id = group_approver
    if obstacle == "demoted before":
        idp.patch_group(group_id, replace("members", []))
    idp.send("delete", f"Users/{person.pk}", status=204)
    recreate(idp, person, group_id)
    if obstacle == "demoted since":
        restore(ada, person)
        for members in ([], to_members(person)):
            idp.patch_group(group_id, replace("members", members))
    elif obstacle == "too late":
        end_waiting_period()
        lifecycle.deactivate_person(PersonFactory(organisation=team, roles=["cto"]), by=ada)
    elif obstacle == "another approver":
        PersonFactory(organisation=team, roles=["cto"])

    assert not restore(ada, person)
    assert "founder" not in get_role_slugs(person)
