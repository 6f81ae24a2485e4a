"""One person with the SCIM token tries to get around the two-person rule."""

import pytest

from apps.accounts import lifecycle
from apps.accounts.models import Role, User
from apps.accounts.permission_codes import OPERATE, PUBLISH_PLAYBOOKS, QUERY_DATABASES, SEE
from apps.approvals.rules import explain_self_approval_cooldown, removed_approvers
from apps.approvals.rules.evaluation import evaluate_policy
from apps.core.exceptions import ForbiddenError
from apps.people.provisioning import NO_APPROVER_MESSAGE
from apps.people.roles import directory_groups
from apps.playbooks import lifecycle as playbooks
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.accounts.sso_flow import sign_in_with_sso
from tests.accounts.support.scim import (
    SETTINGS_PATH,
    USER_SCHEMA,
    IdentityProvider,
    get_open_requests,
    get_role_slugs,
    map_group,
    replace,
    replace_email,
    to_members,
    vote,
)
from tests.approvals.support.break_glass import enable_break_glass, end_waiting_period
from tests.errors import raises_code
from tests.oidc.provider import Account
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.support.clients import sign_in


@pytest.fixture(autouse=True)
def _approver_setup(team, ada):
    """Map a group to an approver role, and make the token's owner an approver."""
    mapping = map_group(team, "Approvers", "founder")
    lifecycle.assign_role(ada, mapping.role, by=SYSTEM)


def test_new_account_gets_approver_role_only_from_a_second_person(idp, ada, rae, oidc_provider):
    kim = idp.create_user("kim@harbour.example")
    idp.create_group("Approvers", kim)
    oidc_provider.person = Account("sub-kim", kim.email, groups=["Approvers"])
    assert sign_in_with_sso().client.get("/profile/").status_code == 200
    for person in (ada, kim):
        person.refresh_from_db()
        with pytest.raises(ForbiddenError):
            vote(person)
    assert get_role_slugs(kim) == set()
    vote(rae)
    directory_groups.sync_roles(kim, groups=frozenset())  # a sign-in without the claim
    assert get_role_slugs(kim) == {"founder"}


@pytest.mark.parametrize("permission", [OPERATE, PUBLISH_PLAYBOOKS, QUERY_DATABASES])
def test_role_with_production_access_needs_approval(idp, team, rae, sam, permission):
    Role.objects.filter(organisation=team, slug="auditor").update(permission_codes=[SEE, permission])
    map_group(team, "Operators", "auditor")
    idp.create_group("Operators", sam)
    assert "auditor" not in get_role_slugs(sam)
    vote(rae)
    assert "auditor" in get_role_slugs(sam)


def test_playbook_reviewer_role_needs_approval(idp, team, ada, rae, sam):
    content = MINIMAL_PLAYBOOK.replace("approvals:", "reviewers: [auditor]\napprovals:", 1)
    playbooks.publish(playbooks.create_draft(team, by=SYSTEM, content=content), by=SYSTEM, comment="First")
    map_group(team, "Audit", "auditor")
    assert "Audit" in sign_in(ada).get(SETTINGS_PATH).context["missing_groups"]
    idp.create_group("Audit", sam)
    idp.patch_user(sam, replace("externalId", "sam"))
    directory_groups.sync_roles(sam, groups=frozenset({"Audit"}))
    assert "auditor" not in get_role_slugs(sam)
    vote(rae)
    assert "auditor" in get_role_slugs(sam)

    for is_active in (False, True):
        idp.patch_user(sam, replace("active", is_active))
    assert not sam.active
    assert get_open_requests().count() == 1


def test_blocked_reactivation_of_the_only_approver_names_the_remedy(idp, rae):
    for is_active in (False, True):
        idp.patch_user(rae, replace("active", is_active))
    assert rae.scim_changes.get().blocked_reason == NO_APPROVER_MESSAGE


def test_roles_wait_even_if_no_one_can_approve(idp):
    people = [idp.create_user("kim@harbour.example"), idp.create_user("lee@harbour.example")]
    idp.create_group("Approvers", *people)
    for person in people:
        assert get_role_slugs(person) == set()
        assert person.scim_changes.get().blocked_reason


@pytest.mark.parametrize("attribute", ["displayName", "externalId"])
def test_renaming_a_group_onto_a_mapping_needs_approval(idp, rae, sam, attribute):
    group_id = idp.create_group("Staff", sam)
    idp.patch_group(group_id, replace(attribute, "Approvers"))
    assert "founder" not in get_role_slugs(sam)
    vote(rae)
    assert "founder" in get_role_slugs(sam)
    idp.patch_group(group_id, replace(attribute, "Staff"))
    assert "founder" not in get_role_slugs(sam)


def test_retries_ask_once_and_removal_withdraws_only_that_request(idp, team, ada, rae, sam):
    group_id = idp.create_group("Approvers", sam)
    idp.patch_group(group_id, replace("members", to_members(sam)))
    vote(rae, "reject")
    map_group(team, "Staff", "auditor")
    idp.create_group("Staff", sam)
    assert not get_open_requests()
    idp.patch_user(sam, replace_email("samuel@harbour.example"))
    sign_in(ada).post(f"{SETTINGS_PATH}users/{sam.pk}/retry/")
    assert get_open_requests().count() == 2
    idp.patch_group(group_id, {"op": "remove", "path": "members"})
    assert "samuel@" in get_open_requests().get().title
    idp.patch_user(sam, replace("active", False))
    assert not get_open_requests()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_bringing_back_an_approver_needs_approval(idp, team, rae, is_deleted):
    leaver = PersonFactory(organisation=team, roles=["founder"])
    idp.patch_user(leaver, replace("externalId", "leaver"))
    if is_deleted:
        idp.send("delete", f"Users/{leaver.pk}", status=204)
        idp.send("get", f"Users/{leaver.pk}", status=404)
        assert idp.create_user(leaver.email, externalId="leaver") == leaver
    else:
        idp.patch_user(leaver, replace("active", False))
    assert idp.patch_user(leaver, replace("active", True))["active"]
    assert not leaver.active
    vote(rae)
    assert sign_in(leaver).get("/people/").status_code == 200


def test_email_change_needs_approval(idp, ada, rae):
    idp.patch_user(rae, replace_email("first@harbour.example"))
    idp.patch_user(rae, replace_email("second@harbour.example"))
    assert rae.email == rae.user.email == "rae@harbour.example"
    with pytest.raises(ForbiddenError):
        vote(ada)


def test_account_in_another_organisation_is_not_affected(idp, rae, sam, mallory):
    browser = sign_in(mallory)
    guest = idp.create_user(mallory.email, displayName="Guest")
    assert guest.is_invited
    idp.patch_user(guest, replace_email("mine@harbour.example"))
    idp.patch_user(sam, replace_email(mallory.email))
    assert not get_open_requests()
    idp.send("delete", f"Users/{guest.pk}", status=204)
    assert User.objects.get(email=mallory.email).name == "Mallory"
    assert browser.get("/people/").status_code == 200


def test_email_change_cannot_capture_an_invitation_from_another_organisation(idp, rae, sam, mallory):
    invitee = lifecycle.add_person(mallory.organisation, email=sam.email, by=mallory)
    idp.patch_user(sam, replace_email("mine@harbour.example"))
    assert sam.scim_changes.get().blocked_reason
    assert not get_open_requests()
    assert User.objects.get(people=invitee).email == "sam@harbour.example"


def test_former_token_owner_cannot_approve(idp, team, ada, rae, sam):
    lifecycle.assign_role(rae, ada.roles.get(slug="founder"), by=SYSTEM)
    idp.create_group("Approvers", sam)
    successor = PersonFactory(organisation=team, roles=["admin"])
    IdentityProvider(successor)
    sign_in(successor).post(f"{SETTINGS_PATH}users/{sam.pk}/retry/")
    with pytest.raises(ForbiddenError):
        vote(ada)
    vote(rae)
    assert "founder" in get_role_slugs(sam)


def test_token_of_a_leaver_only_removes_access(idp, team, ada, sam):
    PersonFactory(organisation=team, roles=["admin"])
    idp.patch_user(ada, replace("active", False))
    idp.patch_user(sam, replace("active", False))
    idp.patch_user(sam, replace("active", True))
    assert not sam.active
    idp.send("post", "Users", {"schemas": [USER_SCHEMA], "userName": "ada@home.example"}, 403)


def test_deactivating_colleagues_does_not_allow_acting_alone(idp, team, ada, rae, sam):
    idp.patch_user(rae, replace("active", False))
    with raises_code("others_removed"):
        enable_break_glass(team, by=ada)
    with raises_code("others_removed"):
        lifecycle.assign_role(sam, Role.objects.get(organisation=team, slug="founder"), by=ada)


def test_deactivating_colleagues_does_not_revive_self_approval(idp, team, ada):
    def get_requirement():
        return evaluate_policy(team.pk, kind="rollback.start").as_request_kwargs()["rule"]

    enable_break_glass(team, by=ada)
    solo_requirement = get_requirement()
    colleague = PersonFactory(organisation=team, roles=["founder"])
    team_requirement = get_requirement()
    idp.patch_user(colleague, replace("active", False))
    assert get_requirement() == team_requirement != solo_requirement
    assert "Self-approval is suspended until" in sign_in(ada).get("/rules/").text
    end_waiting_period()
    assert get_requirement() == solo_requirement
    assert explain_self_approval_cooldown(team.pk) == ""


def test_removing_the_role_of_an_invitee_does_not_suspend_self_approval(team, ada):
    invitee = lifecycle.add_person(team, email="kim@harbour.example", roles=["founder"], by=ada)
    lifecycle.revoke_role(invitee, invitee.roles.get(), by=ada)
    assert removed_approvers.is_team_of_one(team.pk)
