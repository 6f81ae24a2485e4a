"""The identity provider's identifier is the identity. An email address is not."""

import importlib
import re

import pytest
from allauth.account.forms import ResetPasswordForm, default_token_generator
from allauth.mfa.adapter import get_adapter as get_mfa_adapter
from allauth.mfa.models import Authenticator
from django.core import mail
from django.core.management import CommandError, call_command
from django.db import IntegrityError, connection, transaction
from django.test import Client
from django.urls import reverse

from apps.accounts import lifecycle
from apps.accounts.models import FailedSignIn, Person, ScimUser, User
from apps.core.exceptions import NotFoundError
from apps.people.sign_in import audit
from apps.people.users import erasure, invite_links
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD
from tests.accounts.sso_flow import sign_in_with_sso
from tests.accounts.support.scim import (
    SETTINGS_PATH,
    USER_SCHEMA,
    IdentityProvider,
    get_open_requests,
    get_role_slugs,
    replace,
    replace_email,
    vote,
)
from tests.errors import raises_code
from tests.oidc.provider import Account
from tests.support.clients import make_api_client, sign_in

ADDRESS = "sam@harbour.example"
NEW_ADDRESS = "samuel@harbour.example"
NEW_PASSWORD = "nine-kettles-on-a-ferry"


@pytest.fixture(autouse=True)
def _no_rate_limits(settings):
    settings.ACCOUNT_RATE_LIMITS = False


@pytest.fixture
def leaver(idp, sam):
    """Sam, whom the identity provider manages as "id-1" and has not removed yet."""
    idp.patch_user(sam, replace("externalId", "id-1"))
    return sam


@pytest.fixture
def elsewhere(idp, leaver, mallory):
    """Sam in Mallory's organisation, after the identity provider has given his address to a new employee."""
    person = lifecycle.add_person(mallory.organisation, email=ADDRESS, roles=["stakeholder"], by=SYSTEM)
    delete(idp, leaver)
    join(idp.create_user(ADDRESS, externalId="id-2"))
    return Person.objects.get(pk=person.pk)


def delete(idp, person):
    idp.send("delete", f"Users/{person.pk}", status=204)


def deactivate(idp, person):
    idp.patch_user(person, replace("active", False))


def soft_delete(idp, person):
    """Entra ID prefixes the user name with the object ID, and keeps the address."""
    idp.patch_user(person, replace("userName", f"5f0c1c5e{person.email}"), replace("active", "False"))


def post_user(idp, user_name, status, **attributes):
    return idp.send("post", "Users", {"schemas": [USER_SCHEMA], "userName": user_name, **attributes}, status)


def get_secret(person):
    return invite_links.build_url(person).split("/")[-2]


def join(person, password=NEW_PASSWORD):
    person.refresh_from_db()
    invite_links.redeem(get_secret(person), password=password)
    person.refresh_from_db()


def list_memberships(email, password):
    """Sign in, and return the people that the account can act as or accept an invitation for."""
    browser = Client()
    browser.post(reverse("account_login"), {"login": email, "password": password})
    user_id = browser.session.get("_auth_user_id")
    people = Person.objects.filter(user=user_id) if user_id else []
    return {person for person in people if person.active or person.is_invited}


def list_reset_users(email):
    form = ResetPasswordForm({"email": email})
    assert form.is_valid()
    return form.users


@pytest.mark.parametrize(
    ("external_id", "remove"),
    [("id-2", delete), ("id-2", soft_delete), ("ID-1", deactivate), (None, deactivate), (None, delete)],
)
def test_new_employee_gets_nothing_from_the_leaver(idp, leaver, remove, external_id):
    lifecycle.change_contact(leaver, phone="+61491570006", by=leaver)
    Authenticator.objects.create(user=leaver.user, type="totp", data={})
    old_user_id = leaver.user_id
    remove(idp, leaver)

    newcomer = idp.create_user(ADDRESS.upper(), externalId=external_id, displayName="Samira Joiner")

    assert (newcomer.email, newcomer.phone, get_role_slugs(newcomer)) == (ADDRESS, "", set())
    assert list_memberships(ADDRESS, PASSWORD) == set()
    assert not User.objects.filter(pk=old_user_id).exists()
    assert not Authenticator.objects.exists()
    leaver.refresh_from_db()
    assert (leaver.name, leaver.active, leaver.former_email) == ("Sam Stakeholder", False, ADDRESS)
    for attribute in ("userName", "emails"):
        assert idp.find_ids("Users", f'{attribute} eq "{ADDRESS}"') == [str(newcomer.pk)]
    join(newcomer)
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {newcomer}


@pytest.mark.parametrize("external_id", ["id-2", None])
@pytest.mark.parametrize("is_managed", [True, False])
def test_leaver_without_a_known_identifier_is_never_restored(idp, ada, sam, is_managed, external_id):
    if is_managed:  # the state in which earlier versions left every deleted user
        delete(idp, sam)
    else:
        lifecycle.deactivate_person(sam, by=ada)
    assert idp.create_user(ADDRESS, externalId=external_id) != sam
    assert list_memberships(ADDRESS, PASSWORD) == set()


def test_leavers_invite_link_stops_working(idp):
    invitee = idp.create_user(ADDRESS, externalId="id-1")
    secret = get_secret(invitee)
    delete(idp, invitee)
    idp.create_user(ADDRESS, externalId="id-2")
    with pytest.raises(NotFoundError):
        invite_links.get_valid_link(secret)


def test_address_and_identifier_of_a_current_user_are_not_given_away(idp, ada, rae, leaver):
    post_user(idp, "other", 409, externalId="id-2", emails=[{"value": ADDRESS}])
    post_user(idp, NEW_ADDRESS, 409, externalId="id-1")
    idp.patch_user(rae, replace("externalId", "id-1"), status=409)
    lifecycle.deactivate_person(leaver, by=ada)  # still active at the identity provider
    post_user(idp, ADDRESS, 409, externalId="id-2")
    delete(idp, leaver)
    lifecycle.reactivate_person(leaver, by=ada)
    post_user(idp, ADDRESS, 409, externalId="id-2")
    assert list_memberships(ADDRESS, PASSWORD) == {leaver}


def test_failed_creation_leaves_the_leaver_unchanged(idp, leaver):
    deactivate(idp, leaver)
    post_user(idp, ADDRESS, 400, externalId="id-2", title="\0")
    idp.patch_user(leaver, replace("active", True))
    assert list_memberships(ADDRESS, PASSWORD) == {leaver}


@pytest.mark.parametrize("address", [ADDRESS, NEW_ADDRESS])
def test_returning_person_gets_their_own_account(idp, rae, leaver, address):
    idp.patch_user(leaver, {"op": "remove", "path": "externalId"})
    delete(idp, leaver)
    assert idp.create_user(address, externalId="id-1") == leaver
    if address == NEW_ADDRESS:
        vote(rae)
    assert list_memberships(address, PASSWORD) == {leaver}
    assert get_role_slugs(leaver) == {"stakeholder"}


@pytest.mark.parametrize("remove", [delete, soft_delete])
def test_returning_person_needs_a_new_address_if_theirs_was_reassigned(idp, ada, rae, leaver, remove):
    remove(idp, leaver)
    newcomer = idp.create_user(ADDRESS, externalId="id-2")
    join(newcomer)
    with raises_code("email_released"):
        lifecycle.reactivate_person(leaver, by=ada)

    if remove is delete:
        post_user(idp, "samuel", 409, externalId="id-1", emails=[{"value": ADDRESS}])
        assert idp.create_user(NEW_ADDRESS, externalId="id-1") == leaver
    else:
        idp.patch_user(leaver, replace("active", True))
        assert not get_open_requests()
        idp.patch_user(leaver, replace_email(NEW_ADDRESS))
    vote(rae)
    join(leaver, PASSWORD)

    assert list_memberships(NEW_ADDRESS, PASSWORD) == {leaver}
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {newcomer}
    assert (get_role_slugs(leaver), get_role_slugs(newcomer)) == ({"stakeholder"}, set())
    assert not leaver.scim_changes.exists()


@pytest.mark.parametrize("old_id", ["id-1", None])
def test_update_cannot_give_a_leaver_to_a_new_identity(idp, sam, old_id):
    resource = idp.send("get", f"Users/{sam.pk}")
    idp.send("put", f"Users/{sam.pk}", resource | {"externalId": old_id, "active": False})
    idp.send("put", f"Users/{sam.pk}", resource | {"externalId": "id-2", "displayName": "Samira"}, 409)
    sam.refresh_from_db()
    assert (sam.active, sam.name) == (False, "Sam Stakeholder")
    # The provider's next attempt finds no match, and creates a user.
    assert idp.find_ids("Users", f'userName eq "{ADDRESS}"') == []
    assert idp.create_user(ADDRESS, externalId="id-2") != sam


def test_update_cannot_adopt_a_deactivated_user(idp, ada, sam):
    lifecycle.deactivate_person(sam, by=ada)
    idp.patch_user(sam, replace("active", True), status=409)
    assert not sam.active


def test_deactivation_with_a_new_identifier_applies_and_cannot_be_undone_by_it(idp, leaver):
    idp.patch_user(leaver, replace("externalId", "id-2"), replace("active", False))
    idp.patch_user(leaver, replace("active", True), status=404)
    assert not leaver.active


def test_new_identifier_for_an_active_user_needs_approval(idp, ada, rae, leaver):
    idp.patch_user(leaver, {"op": "remove", "path": "externalId"})
    for external_id in ("id-2", "id-3", "id-3"):
        idp.patch_user(leaver, replace("externalId", external_id), replace("displayName", "Sam New"), status=409)
    assert leaver.name == "Sam Stakeholder"
    assert "id-3" in get_open_requests().get().title
    assert get_open_requests().get().url in sign_in(ada).get(SETTINGS_PATH).text
    vote(rae)
    idp.patch_user(leaver, replace("externalId", "id-3"), replace("displayName", "Sam New"))
    assert (leaver.name, ScimUser.objects.get().external_id) == ("Sam New", "id-3")


def test_leavers_address_moves_to_a_colleague_after_approval(idp, rae, leaver):
    colleague = idp.create_user("kim@harbour.example", externalId="id-2")
    join(colleague)
    delete(idp, leaver)
    idp.patch_user(colleague, replace("userName", ADDRESS))
    assert Person.objects.get(email=ADDRESS) == leaver
    vote(rae)
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {colleague}
    assert list_memberships(ADDRESS, PASSWORD) == set()


def test_leaver_keeps_their_other_organisation_and_the_address_does_not_reach_it(idp, leaver, mallory, oidc_provider):
    elsewhere = lifecycle.add_person(mallory.organisation, email=ADDRESS, roles=["admin"], by=SYSTEM)
    browser = sign_in(elsewhere)
    api_client = make_api_client(elsewhere)
    reset_token = default_token_generator.make_token(User.objects.get(email=ADDRESS))
    other_events = Event.objects.filter(organisation=mallory.organisation)
    event_count = other_events.count()
    delete(idp, leaver)

    newcomer = idp.create_user(ADDRESS, externalId="id-2")

    assert other_events.count() == event_count
    assert browser.get("/people/").status_code == api_client.get("/api/v1/people").status_code == 200
    assert list_memberships(ADDRESS, PASSWORD) == {elsewhere}
    assert list_memberships(ADDRESS, "wrong-password") == set()
    assert not default_token_generator.check_token(User.objects.get(people=elsewhere), reset_token)
    assert list_reset_users(ADDRESS) == [newcomer.user]
    oidc_provider.person = Account("sub-samira", ADDRESS)
    assert sign_in_with_sso().client.session["_auth_user_id"] == str(newcomer.user_id)
    assert sign_in(elsewhere).post(reverse("account_reauthenticate"), {"password": PASSWORD}).status_code == 302


def test_both_organisations_can_reassign_the_address(idp, leaver, mallory):
    elsewhere = lifecycle.add_person(mallory.organisation, email=ADDRESS, by=SYSTEM)
    newcomers = set()
    for provider, person in ((idp, leaver), (IdentityProvider(mallory), elsewhere)):
        delete(provider, person)
        newcomers.add(provider.create_user(ADDRESS, externalId="id-2"))
    assert set(User.objects.get(email=ADDRESS).people.all()) == newcomers
    assert not User.objects.filter(pk=leaver.user_id).exists()


def test_organisation_cannot_take_the_address_from_an_account_that_never_joined(idp, mallory):
    for external_id in ("id-1", "id-2"):
        delete(idp, idp.create_user(mallory.email, externalId=external_id))
    newcomer = idp.create_user(mallory.email, externalId="id-3")
    assert f'value="{mallory.email}"' in Client().get(reverse("people:welcome", args=[get_secret(newcomer)])).text
    assert list_reset_users(mallory.email) == [mallory.user]
    assert list_memberships(mallory.email, PASSWORD) == {mallory}
    join(newcomer)
    assert list_memberships(mallory.email, NEW_PASSWORD) == {newcomer}


def test_erased_user_of_two_organisations_cannot_accept_the_newcomers_invitation(idp, ada, leaver, mallory):
    elsewhere = lifecycle.add_person(mallory.organisation, email=ADDRESS, by=SYSTEM)
    erasure.erase(leaver, by=ada)
    newcomer = idp.create_user(ADDRESS, externalId="id-1")
    assert list_memberships(ADDRESS, PASSWORD) == {elsewhere}
    join(newcomer)
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {newcomer}


def test_pages_show_both_people_and_erasing_the_leaver_spares_the_newcomer(idp, ada, leaver):
    delete(idp, leaver)
    newcomer = idp.create_user(ADDRESS, externalId="id-2", displayName="Samira Joiner")
    browser = sign_in(ada)
    users_page = browser.get("/people/", {"q": ADDRESS}).text
    assert f"Formerly {ADDRESS}" in users_page
    assert f">{ADDRESS}<" in users_page
    assert reverse("people:reactivate_person", args=[leaver.pk]) not in browser.get(f"/people/{leaver.pk}/").text

    assert erasure.erase(leaver, by=ada).former_email == ""
    assert idp.send("get", f"Users/{newcomer.pk}")["userName"] == ADDRESS
    join(newcomer)
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {newcomer}


def test_leaver_gets_their_address_back_after_two_others_held_it(idp, rae, leaver):
    delete(idp, leaver)
    for external_id in ("id-2", "id-3"):
        newcomer = idp.create_user(ADDRESS, externalId=external_id)
        join(newcomer)
        delete(idp, newcomer)
    assert idp.create_user(ADDRESS, externalId="id-1") == leaver
    vote(rae)
    assert list_memberships(ADDRESS, NEW_PASSWORD) == set()
    join(leaver, PASSWORD)
    assert list_memberships(ADDRESS, PASSWORD) == {leaver}
    assert get_role_slugs(leaver) == {"stakeholder"}


def test_wrong_password_is_audited_for_both_accounts_but_wrong_code_only_for_one(elsewhere):
    list_memberships(ADDRESS, "wrong-password")
    FailedSignIn.objects.create(email=ADDRESS, reason=audit.WRONG_FACTOR)
    audit.record_queued_failures()
    failures = Event.objects.filter(kind="person.sign_in_failed")
    newcomer = Person.objects.get(user__email=ADDRESS)
    counts = {event.subject_id: event.details["count"] for event in failures}
    assert counts == {str(elsewhere.pk): 1, str(newcomer.pk): 2}


def test_other_organisation_can_send_a_reset_link_to_the_account_that_lost_the_address(elsewhere, mallory):
    admin_browser = sign_in(mallory)
    assert "Send password reset link" in admin_browser.get(f"/people/{elsewhere.pk}/").text
    admin_browser.post(reverse("people:resend_invitation", args=[elsewhere.pk]))
    assert mail.outbox[-1].to == [ADDRESS]
    browser = Client()
    form_url = browser.get(re.findall(r"/accounts/password/reset/key/\S+", mail.outbox[-1].body)[0]).url
    password = "four-lanterns-on-a-barge"
    browser.post(form_url, {"password1": password, "password2": password})
    assert list_memberships(ADDRESS, password) == {elsewhere}
    assert list_memberships(ADDRESS, NEW_PASSWORD) == {Person.objects.get(user__email=ADDRESS)}


def test_placeholder_is_not_displayed_or_exported(ada, leaver, elsewhere):
    browser = sign_in(ada)
    for path in (f"/people/{leaver.pk}/", "/search/?q=Stakeholder", "/people/import/?format=csv"):
        response = browser.get(path)
        assert response.status_code == 200
        assert b"released.invalid" not in response.getvalue(), path
    assert get_mfa_adapter().get_totp_label(elsewhere.user) == ADDRESS
    assert "released.invalid" not in str(get_mfa_adapter().get_public_key_credential_user_entity(elsewhere.user))


def test_erasing_the_leaver_removes_the_address_from_their_events_only(idp, ada, leaver):
    delete(idp, leaver)
    newcomer = idp.create_user(ADDRESS, externalId="id-2")
    sign_in(ada).post(reverse("people:erase_person", args=[leaver.pk]), {"confirm": ADDRESS})
    events = Event.objects.filter(body__contains=ADDRESS)
    assert set(events.values_list("subject_id", flat=True)) == {str(newcomer.pk)}


def test_command_does_not_erase_by_a_reused_address_without_confirmation(idp, leaver):
    delete(idp, leaver)
    idp.create_user(ADDRESS, externalId="id-2")
    with pytest.raises(CommandError, match="Sam Stakeholder"):
        call_command("person", "erase", ADDRESS, "--organisation=harbour", "--yes")
    assert not Person.objects.exclude(erased_at=None).exists()


def test_postgres_enforces_identity_rules(idp, ada, leaver):
    delete(idp, leaver)
    newcomer = idp.create_user(ADDRESS, externalId="id-2")
    with pytest.raises(IntegrityError, match="one_scim_user_per_external_id"), transaction.atomic():
        ScimUser.objects.filter(person=newcomer).update(external_id="id-1")
    spare_user = User.objects.create_user(NEW_ADDRESS)
    for fields in ({"active": True}, {"membership": "invited"}, {"user": spare_user}):
        with pytest.raises(IntegrityError, match="person_without_address_has_no_access"), transaction.atomic():
            Person.objects.filter(pk=leaver.pk).update(**fields)


def test_migration_copies_identifiers_and_prefers_the_user_with_access(idp, team, ada, rae, sam):
    lifecycle.deactivate_person(sam, by=ada)
    for person, external_id in ((ada, ""), (rae, "id-1"), (sam, "id-1")):
        ScimUser.objects.create(organisation=team, person=person, attributes={"externalId": external_id})
    migration = importlib.import_module("apps.accounts.migrations.0016_scim_identity")
    with connection.cursor() as cursor:
        cursor.execute(migration.COPY_EXTERNAL_IDS)
    assert ScimUser.objects.exclude(external_id=None).get().person == rae
