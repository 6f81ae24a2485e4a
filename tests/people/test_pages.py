"""People and profile pages."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from django.core import mail
from django.test import Client

from apps.accounts.models import Organisation, Person, Token
from apps.accounts.permission_codes import ADMINISTER, APPROVE, SEE, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.people.roles.changes import create_role
from apps.portal.navigation.menu import MENU_PAGES, ON_CALL_PAGES, SETTINGS_PAGES, list_allowed_pages
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, PersonFactory, TokenFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import ServiceFactory
from tests.support.clients import sign_in

MAX_QUERIES = 22  # per page: session, person, permissions, layout and content


def test_users_are_listed_with_their_roles(ada: Person, rae: Person) -> None:
    table = sign_in(rae).get("/people/").content.decode().partition("<table")[2]
    assert table.index("Ada Admin") < table.index("Administrator") < table.index("Rae Reliability")


def test_only_administrators_see_sign_in_details_and_actions(ada: Person, rae: Person) -> None:
    admin_page = sign_in(ada).get("/people/").content.decode()
    member_page = sign_in(rae).get("/people/").content.decode()
    for text in ("Two-factor", "Last sign-in", "Invite user"):
        assert text in admin_page
        assert text not in member_page


def test_sign_in_details_of_inactive_users_are_hidden(ada: Person, rae: Person) -> None:
    sign_in(rae)
    Person.objects.filter(pk=rae.pk).update(active=False)
    rows = sign_in(ada).get("/people/").context["users"]
    assert [row.person for row in rows if row.last_sign_in] == [ada]


def test_users_are_filtered_by_role_or_status(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    PersonFactory(organisation=ada.organisation, name="Noor", roles=[])
    browser.post("/people/additions/", {"email": "kim@harbour.example", "name": "Kim"})
    browser.post(f"/people/{rae.pk}/deactivation/", {"accept_lockout": "on"})
    names_by_filter = {
        "role-admin": [ada.name],
        "invited": ["Kim"],
        "deactivated": [rae.name],
        "no-role": ["Noor"],
        "unknown": [ada.name, "Noor", "Kim", rae.name],
    }
    for key, names in names_by_filter.items():
        rows = browser.get("/people/", {"filter": key}).context["users"]
        assert [row.person.name for row in rows] == names


def test_duplicate_names_are_flagged(ada: Person, rae: Person) -> None:
    assert "Possible duplicate accounts" not in sign_in(ada).get("/people/").content.decode()
    namesake = PersonFactory(organisation=rae.organisation, name=f" {rae.name.upper()} ")
    page = sign_in(ada).get("/people/").content.decode()
    assert page.index("Possible duplicate accounts") < page.rindex(namesake.email)
    Person.objects.filter(pk=namesake.pk).update(active=False)
    assert "Possible duplicate accounts" not in sign_in(ada).get("/people/").content.decode()


@pytest.mark.parametrize("path", ["/people/", "/people/roles/", "/profile/"])
def test_query_count_is_bounded_with_many_people(
    ada: Person, team: Organisation, path: str, django_assert_max_num_queries: Any
) -> None:
    for number in range(12):
        PersonFactory(organisation=team, roles=["founder", "cto"] if number % 2 else [])
        TokenFactory(person=ada)
    browser = sign_in(ada)
    with django_assert_max_num_queries(MAX_QUERIES):
        assert browser.get(path).status_code == 200


def test_invitation_is_not_reported_as_sent_without_a_mail_server(ada, settings, tmp_path):
    settings.EMAIL_BACKEND, settings.EMAIL_FILE_PATH = "django.core.mail.backends.filebased.EmailBackend", tmp_path
    form = {"email": "kim@harbour.example", "name": "Kim", "roles": ["founder"]}

    page = sign_in(ada).post("/people/additions/", form, follow=True).text

    assert "nothing was sent to kim@harbour.example" in page
    assert "Show invite link" in page


def test_invited_person_sets_password_from_email_link(ada: Person) -> None:
    browser = sign_in(ada)
    form = {"email": "kim@harbour.example", "name": "Kim", "roles": ["founder"]}
    response = browser.post("/people/additions/", form, follow=True)
    assert b"Invitation sent to kim@harbour.example" in response.content
    path = re.search(r"https?://[^/]+(/\S+)", mail.outbox[0].body)
    assert path
    Client().post(path[1], {"password": PASSWORD})
    kim = Person.objects.get(email="kim@harbour.example")
    assert may(kim, APPROVE)
    sign_in(kim)


def test_invalid_form_is_redisplayed_with_error(ada: Person) -> None:
    form = {"email": ada.email, "name": "Again", "roles": []}
    response = sign_in(ada).post("/people/additions/", form)
    assert response.status_code == 400
    assert b"has already been added" in response.content


@pytest.mark.parametrize(("membership", "button"), [("closed", "Reinvite user"), ("accepted", "Reactivate user")])
def test_duplicate_of_an_inactive_user_names_the_remedy(ada: Person, sam: Person, membership: str, button: str) -> None:
    Person.objects.filter(pk=sam.pk).update(active=False, membership=membership)
    browser = sign_in(ada)
    page = browser.post("/people/additions/", {"email": sam.email, "name": "Sam", "roles": []}).text
    assert f"The address {sam.email} has already been added to this organisation. Select “{button}”" in page
    assert button in browser.get(f"/people/{sam.pk}/").text


def test_assign_and_revoke_role(ada: Person, sam: Person) -> None:
    browser = sign_in(ada)
    browser.post(f"/people/{sam.pk}/roles/", {"role": "founder"})
    assert may(Person.objects.get(pk=sam.pk), APPROVE)
    browser.post(f"/people/{sam.pk}/roles/founder/withdrawal/", {"accept_lockout": "on"})
    assert not may(Person.objects.get(pk=sam.pk), APPROVE)


def test_deactivating_last_admin_returns_409(ada: Person) -> None:
    response = sign_in(ada).post(f"/people/{ada.pk}/deactivation/")
    assert response.status_code == 409
    assert b"is the only administrator" in response.content
    assert may(Person.objects.get(pk=ada.pk), ADMINISTER)


def test_reactivated_person_can_sign_in(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    browser.post(f"/people/{rae.pk}/deactivation/", {"accept_lockout": "on"})
    assert b"Deactivated" in browser.get(f"/people/{rae.pk}/").content
    browser.post(f"/people/{rae.pk}/reactivation/")
    sign_in(rae)


ACTION_URLS = [
    "/people/additions/",
    "/people/{id}/roles/",
    "/people/{id}/roles/founder/withdrawal/",
    "/people/{id}/deactivation/",
    "/people/{id}/reactivation/",
    "/people/{id}/invitation/",
]


@pytest.mark.parametrize("path", ACTION_URLS)
def test_action_without_permission_is_denied_and_audited(rae: Person, sam: Person, path: str) -> None:
    form = {"role": "founder", "email": "x@harbour.example", "name": "X", "roles": []}
    response = sign_in(rae).post(path.format(id=sam.pk), form)
    assert response.status_code == 403
    assert b"You do not have permission to manage users" in response.content
    assert Event.objects.filter(kind="deed.refused", actor=rae).count() == 1


@pytest.mark.parametrize("path", ACTION_URLS[1:])
def test_foreign_and_unknown_people_look_the_same(ada: Person, mallory: Person, path: str) -> None:
    browser = sign_in(ada)
    foreign = browser.post(path.format(id=mallory.pk), {"role": "founder"})
    unknown = browser.post(path.format(id=uuid4()), {"role": "founder"})
    assert foreign.status_code == unknown.status_code == 404
    assert _strip_volatile_content(foreign.content) == _strip_volatile_content(unknown.content)


@pytest.mark.parametrize("path", ACTION_URLS)
def test_get_on_action_url_returns_405(ada: Person, sam: Person, path: str) -> None:
    assert sign_in(ada).get(path.format(id=sam.pk)).status_code == 405


def test_stakeholder_cannot_see_people_or_playbooks(sam: Person) -> None:
    browser = sign_in(sam)
    assert browser.get("/people/").status_code == 403
    assert "/playbooks/" not in browser.get("/profile/").content.decode()


def test_htmx_403_renders_banner(rae: Person, sam: Person) -> None:
    response = sign_in(rae).post(f"/people/{sam.pk}/deactivation/", headers={"HX-Request": "true"})
    assert response.status_code == 403
    assert response["HX-Retarget"] == ".messages"
    assert response.content.startswith(b'<div class="banner banner-danger"')


def test_token_is_shown_once_and_works_until_revoked(ada: Person) -> None:
    browser = sign_in(ada)
    form = {"name": "pipeline", "scopes": ["read"], "days": "30"}
    page = browser.post("/profile/tokens/", form).content.decode()
    secret = re.search(r"rb_[0-9a-f]{12}_[0-9a-f]{64}", page)
    assert secret
    api_client = Client(headers={"Authorization": f"Bearer {secret[0]}"})
    assert api_client.get("/api/v1/people").status_code == 200
    assert secret[0] not in browser.get("/profile/").content.decode()
    browser.post(f"/profile/tokens/{Token.objects.get().pk}/revocation/")
    assert api_client.get("/api/v1/people").status_code == 401


def test_profile_cannot_revoke_another_persons_token(ada: Person, rae: Person) -> None:
    token = TokenFactory(person=rae)
    assert sign_in(ada).post(f"/profile/tokens/{token.pk}/revocation/").status_code == 404


def test_profile_updates_name_and_time_zone_and_audits_rename(ada: Person) -> None:
    browser = sign_in(ada)
    browser.post("/profile/details/", {"name": "Ada Lee", "time_zone": "Australia/Melbourne"})
    page = browser.get("/profile/").content.decode()
    assert "Ada Lee" in page
    assert 'data-zone="Australia/Melbourne"' in page
    assert Event.objects.get(kind="person.renamed").text == "Ada Admin changed their name to Ada Lee."
    assert browser.post("/profile/details/", {"name": "", "time_zone": "Mars"}).status_code == 400


def test_file_email_backend_path_is_shown(ada: Person, settings: Any, tmp_path: Path) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.filebased.EmailBackend"
    settings.EMAIL_FILE_PATH = tmp_path
    form = {"email": "kim@harbour.example", "name": "Kim"}
    response = sign_in(ada).post("/people/additions/", form, follow=True)
    assert str(tmp_path) in response.content.decode()
    assert len(list(tmp_path.iterdir())) == 1


def test_email_failure_is_reported_and_person_is_created(ada: Person, settings: Any) -> None:
    settings.EMAIL_BACKEND = "django.core.mail.backends.smtp.EmailBackend"
    settings.EMAIL_HOST, settings.EMAIL_PORT = "127.0.0.1", 1
    form = {"email": "kim@harbour.example", "name": "Kim"}
    response = sign_in(ada).post("/people/additions/", form, follow=True)
    assert b"Could not send the email" in response.content
    assert Person.objects.filter(email="kim@harbour.example").exists()


def test_person_name_is_escaped(ada: Person, team: Organisation) -> None:
    PersonFactory(organisation=team, name="<script>alert(1)</script>\u202e", roles=["founder"])
    page = sign_in(ada).get("/people/").content.decode()
    assert "<script>alert" not in page
    assert "\u202e" not in page


def _strip_volatile_content(content: bytes) -> str:
    return re.sub(r'value="[^"]*"|data-now="[^"]*"|datetime="[^"]*"|\d\d:\d\d:\d\d', "", content.decode())


def test_all_menu_pages_load_and_stakeholder_sees_only_status(ada: Person, sam: Person) -> None:
    browser = sign_in(ada)
    for url in MENU_PAGES:
        assert browser.get(url).status_code == 200, url
    assert sign_in(sam).get("/").context["navigation"] is None


@pytest.mark.parametrize("role_slug", ["admin", "reliability-partner", "contractor"])
def test_settings_menu_matches_page_titles_and_permissions(team: Organisation, role_slug: str) -> None:
    contractor = create_role(team, by=SYSTEM, name="Contractor", duties="", permission_codes=[])
    viewer = PersonFactory(organisation=team, roles=[role_slug])
    grant(contractor, SEE, SEE_INTERNAL, service=ServiceFactory(organisation=team))
    browser = sign_in(viewer)
    allowed_pages = list_allowed_pages(viewer)
    assert allowed_pages
    for page in (*SETTINGS_PAGES, *ON_CALL_PAGES):
        if page.group == "Rules":  # these pages belong to other apps
            continue
        response = browser.get(page.url)
        if page in allowed_pages:
            assert f"<h1>{page.title}</h1>" in response.content.decode(), page.url
        else:
            assert response.status_code == 403, page.url
