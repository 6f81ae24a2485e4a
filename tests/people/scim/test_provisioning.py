"""Joiners, leavers and the provisioning settings page."""

import re

import pytest
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.authentication import sessions
from apps.accounts.models import ScimUser
from apps.approvals.models import Vote
from apps.approvals.requests.lifecycle import request_approval
from apps.core.exceptions import NotFoundError
from apps.notifications.models import Notification
from apps.people.on_call import rotations
from apps.people.roles import directory_groups
from apps.people.users import erasure, invitations, invite_links
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD
from tests.accounts.support.scim import (
    SETTINGS_PATH,
    USER_SCHEMA,
    get_open_requests,
    get_role_slugs,
    map_group,
    replace,
    replace_email,
    to_members,
    vote,
)
from tests.support.clients import make_api_client, sign_in
from tests.timeline.consuming import consuming_events

pytestmark = pytest.mark.core


def test_existing_user_is_found_and_adopted(idp, rae):
    for attribute in ("userName", 'emails[type eq "work"].value'):
        assert idp.find_ids("Users", f'{attribute} eq "RAE@harbour.example"') == [str(rae.pk)]
    assert idp.create_user("r123", emails=[{"value": "Rae@harbour.example"}]) == rae
    assert get_role_slugs(rae) == {"reliability-partner"}
    idp.send("post", "Users", {"schemas": [USER_SCHEMA], "userName": rae.email}, 409)


def test_provisioned_user_signs_in_through_invitation(idp, team, mailoutbox):
    kim = idp.create_user("kim@harbour.example")
    idp.create_group("Staff", kim, externalId="8f1d")
    mapping = map_group(team, "8f1d", "auditor")
    assert not idp.create_user("leaver@harbour.example", active=False).is_invited
    invitations.send_due()
    (email,) = mailoutbox
    invite_links.redeem(re.search(r"welcome/([^/]+)/", email.body)[1], password=PASSWORD)
    assert sign_in(kim).get("/people/").status_code == 200
    directory_groups.remove_mapping(mapping, by=SYSTEM)
    assert get_role_slugs(kim) == set()


def test_deactivation_is_immediate_even_with_an_email_change(idp, team, ada, rae):
    browser = sign_in(rae)
    session_key = browser.session.session_key
    api_client = make_api_client(rae)
    rotations.set_rotation(team, by=ada, duty="primary", people=[rae, ada])
    rule = {"all_of": ["reliability-partner", "founder"]}
    request_approval(
        organisation=team, kind="rollback.start", title="Roll back", subject=team, requester=ada, content={}, rule=rule
    )
    vote(rae)

    with consuming_events():
        idp.patch_user(rae, replace_email("archive@harbour.example"), replace("active", "False"))

    assert (rae.active, rae.email) == (False, "rae@harbour.example")
    assert sessions.filter_valid_sessions({session_key}) == set()  # open streams repeat this check
    assert browser.get("/people/").status_code == 302
    assert api_client.get("/api/v1/incidents").status_code == 401
    assert Vote._base_manager.get().withdrawn_at
    assert "cannot be on call, because they are deactivated" in sign_in(ada).get("/people/on-call/").text


def test_deactivation_and_email_change_invalidate_the_invite_link(idp, rae):
    kim = idp.create_user("kim@harbour.example")
    old_secret = invite_links.build_url(kim).split("/")[-2]
    idp.patch_user(kim, replace("userName", "lee@harbour.example"))
    vote(rae)
    with pytest.raises(NotFoundError):
        invite_links.get_valid_link(old_secret)
    new_secret = invite_links.build_url(kim).split("/")[-2]
    assert invite_links.get_valid_link(new_secret).user.email == "lee@harbour.example"
    idp.patch_user(kim, replace("active", False))
    with pytest.raises(NotFoundError):
        invite_links.get_valid_link(new_secret)


def test_last_administrator_stays_and_approvers_are_notified_once(idp, ada, rae, sam):
    with consuming_events():
        error = idp.patch_user(ada, replace("active", False), status=409)
        idp.send("delete", f"Users/{ada.pk}", status=409)
    assert error["detail"] in sign_in(ada).get(SETTINGS_PATH).text
    assert Event.objects.filter(kind="person.deactivation_failed").count() == 1
    assert {notification.person for notification in Notification.objects.all()} == {ada, rae}


def test_claimed_roles_are_kept_when_groups_are_not_pushed(idp, team, ada, sam):
    map_group(team, "SRE", "reliability-partner")
    map_group(team, "Audit", "auditor")
    map_group(team, "Founders", "founder")
    directory_groups.sync_roles(sam, groups=frozenset({"SRE"}))
    idp.patch_user(sam, replace("externalId", "sam"))
    directory_groups.sync_roles(sam, groups=frozenset({"SRE", "Audit", "Founders"}))
    assert get_role_slugs(sam) == {"stakeholder", "reliability-partner", "auditor"}

    idp.create_group("Audit", sam)
    idp.create_group("Board", externalId="Founders")
    assert "reliability-partner" in get_role_slugs(sam)
    assert sign_in(ada).get(SETTINGS_PATH).context["missing_groups"] == ["SRE"]


def test_profile_update_does_not_undo_manual_deactivation(idp, ada, sam):
    idp.patch_user(sam, replace("externalId", "sam"))
    lifecycle.deactivate_person(sam, by=ada)
    idp.patch_user(sam, replace("title", "Lead"), replace("active", True))
    assert not sam.active


def test_manually_reactivated_user_can_be_deactivated_again(idp, ada, rae):
    idp.patch_user(rae, replace("active", False))
    assert lifecycle.reactivate_person(rae, by=ada).active
    idp.patch_user(rae, replace("active", False))
    assert not rae.active


def test_leaving_a_group_revokes_claimed_but_not_manual_roles(idp, team, rae, sam):
    map_group(team, "SRE", "reliability-partner")
    directory_groups.sync_roles(sam, groups=frozenset({"SRE"}))
    group_id = idp.create_group("SRE", rae, sam)
    assert not get_open_requests()
    idp.send("delete", f"Groups/{group_id}", status=204)
    assert (get_role_slugs(rae), get_role_slugs(sam)) == ({"reliability-partner"}, {"stakeholder"})


def test_erasure_removes_attributes_and_former_addresses(idp, ada, rae):
    kim = idp.create_user("zelda1@harbour.example", displayName="Zelda Born")
    group_id = idp.create_group("Staff", kim)
    idp.patch_user(kim, replace_email("zelda2@harbour.example"), replace("displayName", "Zelda Quixote"))
    vote(rae)
    idp.patch_user(kim, replace_email("zelda3@harbour.example"))
    erasure.erase(kim, by=ada)
    for method in ("get", "put", "delete"):
        idp.send(method, f"Users/{kim.pk}", status=404)
    idp.send("patch", f"Users/{kim.pk}", {"Operations": [replace("active", True)]}, status=404)
    idp.patch_group(group_id, replace("members", to_members(kim)))
    assert not ScimUser.objects.exists()
    assert not get_open_requests()
    assert "zelda" not in str(list(Event.objects.values())).lower()


def test_token_is_shown_once_and_can_be_replaced_and_revoked(idp, ada, rae, sam):
    idp.patch_user(sam, replace_email("samuel@harbour.example"))
    browser = sign_in(ada)
    assert get_open_requests().get().url in browser.get(SETTINGS_PATH).text
    secret = browser.post(f"{SETTINGS_PATH}token/").context["secret"]
    assert secret not in browser.get(SETTINGS_PATH).text
    assert not get_open_requests()
    idp.send("get", "Users", status=401)
    idp.client = Client(headers={"Authorization": f"Bearer {secret}"})
    idp.send("get", "Users")
    browser.post(f"{SETTINGS_PATH}token/revocation/")
    idp.send("get", "Users", status=401)
