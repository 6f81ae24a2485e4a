"""Sign-in, sign-out, password reset and reauthentication."""

from __future__ import annotations

import re
import threading
from datetime import timedelta
from typing import Any

import pytest
import time_machine
from django.contrib.auth.hashers import MD5PasswordHasher
from django.core import mail
from django.core.cache import cache
from django.core.exceptions import ImproperlyConfigured
from django.db import connection
from django.test import Client
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Person, Token
from apps.people.sign_in.allauth_adapter import EMAIL_THREAD_NAME
from rollback_portal.environment import require_strong_secret_key
from rollback_portal.instance.keys import SECRET_GENERATORS
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory
from tests.html import compact_html
from tests.support.clients import sign_in

LOGIN = "/accounts/login/"


def test_login_page_has_email_password_and_submit_button(db: None) -> None:
    page = Client().get(LOGIN).content.decode()
    assert re.search(r"<label[^>]*>\s*Email\s*</label>", page)
    assert re.search(r"<label[^>]*>\s*Password\s*</label>", page)
    assert ">Sign in</button>" in page


@pytest.mark.parametrize("path", ["/", "/people/", "/profile/", "/rollbacks/"])
def test_anonymous_user_is_redirected_to_login_and_back(ada: Person, path: str) -> None:
    browser = Client()
    response = browser.get(path)
    assert response.status_code == 302
    assert response["Location"] == f"{LOGIN}?next={path}"
    response = browser.post(response["Location"], {"login": ada.email, "password": PASSWORD, "next": path})
    assert response["Location"] == path


def test_login_email_is_case_insensitive(ada: Person) -> None:
    response = Client().post(LOGIN, {"login": ada.email.upper(), "password": PASSWORD})
    assert response.status_code == 302


@pytest.mark.parametrize(
    "next_url",
    [
        "//evil.example",
        "https://evil.example",
        "https:evil.example",
        "\\\\evil",
        "/\\evil.example",
        "javascript:x",
        "http://localhost/x",
        "http://testserver/x",
        "/%0d%0aX: y\r\nZ: 1",
    ],
)
def test_next_url_is_not_an_open_redirect(ada: Person, next_url: str) -> None:
    response = Client().post(LOGIN, {"login": ada.email, "password": PASSWORD, "next": next_url})
    assert response.status_code == 302
    assert response["Location"].startswith("/")
    assert not response["Location"].startswith(("//", "/\\"))


def test_unknown_email_and_wrong_password_get_identical_pages(ada: Person) -> None:
    wrong = Client().post(LOGIN, {"login": ada.email, "password": "wrong"}).content.decode()
    unknown = Client().post(LOGIN, {"login": "nobody@harbour.example", "password": "wrong"}).content.decode()
    volatile_re = re.compile(r'value="[^"]*"|data-now="[^"]*"|datetime="[^"]*"')
    assert volatile_re.sub("", wrong) == volatile_re.sub("", unknown)
    assert "Incorrect email or password." in wrong


def test_login_is_throttled_per_account_and_ip(ada: Person, rae: Person) -> None:
    guesser = Client()
    for _ in range(10):
        assert guesser.post(LOGIN, {"login": ada.email, "password": "wrong"}).status_code == 200
    throttled_response = guesser.post(LOGIN, {"login": ada.email, "password": PASSWORD})
    assert throttled_response.status_code == 429
    assert int(throttled_response["Retry-After"]) > 0
    # Another account from the same IP address, and the same account from another IP address, can still sign in.
    sign_in(rae)
    sign_in(ada, REMOTE_ADDR="192.0.2.7")


def test_sign_out_requires_post(ada: Person) -> None:
    browser = sign_in(ada)
    assert browser.get("/accounts/logout/").status_code == 200
    assert browser.get("/profile/").status_code == 200
    browser.post("/accounts/logout/")
    assert browser.get("/profile/").status_code == 302


def test_login_requires_csrf_token(ada: Person) -> None:
    response = Client(enforce_csrf_checks=True).post(LOGIN, {"login": ada.email, "password": PASSWORD})
    assert response.status_code == 403
    assert b"This form has expired" in response.content


def test_signup_is_disabled(db: None) -> None:
    assert Client().get("/accounts/signup/").status_code == 404


def wait_for_emails() -> list[Any]:
    """Wait for background email threads and return the outbox."""
    for thread in threading.enumerate():
        if thread.name == EMAIL_THREAD_NAME:
            thread.join()
    return mail.outbox


def test_password_reset_by_email_ends_old_sessions(ada: Person, settings: Any) -> None:
    settings.BASE_URL = "https://portal.example"
    old_session = sign_in(ada)
    browser = Client()
    browser.post("/accounts/password/reset/", {"email": ada.email}, headers={"Host": "testserver"})
    assert wait_for_emails()[0].to == [ada.email]
    link = re.search(r"https://portal\.example(/\S+)", mail.outbox[0].body)
    assert link
    form = browser.get(link[1], follow=True)
    path = form.redirect_chain[-1][0]
    new_password = "another horse, another staple"
    response = browser.post(path, {"password1": new_password, "password2": new_password}, follow=True)
    assert b"Your password has been" in response.content
    assert old_session.get("/profile/").status_code == 302
    assert Client().post(LOGIN, {"login": ada.email, "password": new_password}).status_code == 302
    assert b"Invalid or expired link" in Client().get(link[1], follow=True).content


def test_reset_for_unknown_email_sends_nothing_and_looks_the_same(ada: Person) -> None:
    known_response = Client().post("/accounts/password/reset/", {"email": ada.email}, follow=True)
    unknown = Client().post("/accounts/password/reset/", {"email": "nobody@harbour.example"}, follow=True)
    assert known_response.redirect_chain == unknown.redirect_chain
    assert len(wait_for_emails()) == 1


def test_deactivated_person_is_signed_out_on_next_request(ada: Person, rae: Person) -> None:
    browser = sign_in(rae)
    assert browser.get("/people/").status_code == 200
    lifecycle.deactivate_person(rae, by=ada)
    assert browser.get("/people/")["Location"].startswith(LOGIN)
    lifecycle.reactivate_person(rae, by=ada)
    assert browser.get("/people/")["Location"].startswith(LOGIN)
    lifecycle.deactivate_person(rae, by=ada)
    response = browser.post(LOGIN, {"login": rae.email, "password": PASSWORD, "next": "/people/"}, follow=True)
    assert b"Account deactivated" in response.content
    assert browser.get("/people/")["Location"].startswith(LOGIN)


def test_anonymous_htmx_request_gets_hx_redirect_to_login(ada: Person) -> None:
    headers = {"HX-Request": "true", "HX-Current-URL": "https://testserver/people/?x=1"}
    response = Client().post("/people/additions/", headers=headers)
    assert response.status_code == 204
    assert response["HX-Redirect"] == "/accounts/login/?next=%2Fpeople%2F"


def test_switching_organisation_preserves_tenant_isolation(ada: Person) -> None:
    other = OrganisationFactory(slug="quay", name="Quay")
    other_membership = PersonFactory(organisation=other, email=ada.email, name="Ada at Quay", roles=["stakeholder"])
    browser = sign_in(ada)
    assert browser.get("/people/").status_code == 200
    # In Quay, Ada is only a stakeholder.
    browser.post("/profile/organisation/", {"organisation": str(other.pk)})
    assert browser.get("/people/").status_code == 403
    assert browser.get(f"/people/{ada.pk}/").status_code == 403
    assert other_membership.user == ada.user
    # Switching to an organisation that she does not belong to is ignored.
    browser.post("/profile/organisation/", {"organisation": str(OrganisationFactory().pk)})
    assert b"Ada at Quay" in browser.get("/profile/").content


def test_authenticated_page_is_not_cached(ada: Person) -> None:
    assert "no-store" in sign_in(ada).get("/profile/")["Cache-Control"]


def token_form() -> dict[str, Any]:
    return {"name": "pipeline", "scopes": ["read", "write"], "days": "30"}


def test_recent_sign_in_skips_reauthentication(ada: Person) -> None:
    response = sign_in(ada).post("/profile/tokens/", token_form())
    assert response.status_code == 201
    assert Token.objects.count() == 1


def test_stale_sign_in_requires_reauthentication(ada: Person) -> None:
    browser = sign_in(ada)
    with time_machine.travel(timezone.now() + timedelta(minutes=6), tick=True):
        response = browser.post("/profile/tokens/", token_form())
        assert response.status_code == 302
        assert response["Location"] == "/accounts/reauthenticate/?next=%2Fprofile%2F"
        assert Token.objects.count() == 0
        reauth_page = browser.get(response["Location"])
        assert "Nothing has been changed yet" in compact_html(reauth_page)
        wrong = browser.post(response["Location"], {"password": "wrong", "next": "/profile/"})
        assert b"Incorrect password." in wrong.content
        success_response = browser.post(response["Location"], {"password": PASSWORD, "next": "/profile/"})
        assert success_response["Location"] == "/profile/"
        assert Token.objects.count() == 0
        assert browser.post("/profile/tokens/", token_form()).status_code == 201


def test_htmx_request_gets_hx_redirect_to_reauthentication(ada: Person) -> None:
    browser = sign_in(ada)
    with time_machine.travel(timezone.now() + timedelta(minutes=6), tick=True):
        response = browser.post("/profile/tokens/", token_form(), headers={"HX-Request": "true"})
    assert response.status_code == 204
    assert response["HX-Redirect"].startswith("/accounts/reauthenticate/")


class CountingHasher(MD5PasswordHasher):
    """Password hasher that counts its calls."""

    call_count = 0

    def encode(self, password: str, salt: str) -> str:
        type(self).call_count += 1
        return super().encode(password, salt)


def test_unknown_email_and_wrong_password_hash_equally_often(rae: Person, settings: Any) -> None:
    settings.PASSWORD_HASHERS = [f"{__name__}.CountingHasher"]
    ada = PersonFactory(organisation=rae.organisation, email="ada@harbour.example")
    hash_counts = []
    for email in (ada.email, "nobody@harbour.example"):
        before = CountingHasher.call_count
        Client().post(LOGIN, {"login": email, "password": "wrong"})
        hash_counts.append(CountingHasher.call_count - before)
    assert hash_counts[0] == hash_counts[1] > 0


def test_failed_logins_are_counted_in_database_cache(ada: Person, settings: Any) -> None:
    settings.REDIS_URL = "redis://127.0.0.1:1/0"  # nothing listens there
    settings.CELERY_BROKER_URL = settings.REDIS_URL
    guesser = Client()
    for _ in range(10):
        assert guesser.post(LOGIN, {"login": ada.email, "password": "wrong"}).status_code == 200
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM django_cache WHERE cache_key LIKE '%login_failed%'")
        assert cursor.fetchone()[0] >= 1
    assert settings.CACHES.keys() == {"default"}
    assert settings.CACHES["default"]["BACKEND"] == "django.core.cache.backends.db.DatabaseCache"
    assert Client().post(LOGIN, {"login": ada.email, "password": PASSWORD}).status_code == 429


def test_cache_flood_does_not_evict_login_counters(ada: Person) -> None:
    guesser = Client()
    for _ in range(10):
        guesser.post(LOGIN, {"login": ada.email, "password": "wrong"})
    for number in range(400):  # Django's own limit is 300 entries
        cache.set(f"filler-{number}", number, 900)
    assert guesser.post(LOGIN, {"login": ada.email, "password": PASSWORD}).status_code == 429


def test_password_reset_is_limited_to_five_emails(ada: Person) -> None:
    statuses = [Client().post("/accounts/password/reset/", {"email": ada.email}).status_code for _ in range(6)]
    assert statuses == [302] * 5 + [429]
    assert len(wait_for_emails()) == 5


@pytest.mark.parametrize(
    "key", ["", "x", "short-key", "a" * 60, "django-insecure-" + "abcdefghijklmnopqrstuvwxyz0123456789"]
)
def test_weak_secret_key_is_rejected_outside_demo(key: str) -> None:
    with pytest.raises(ImproperlyConfigured, match="SECRET_KEY is too weak"):
        require_strong_secret_key(key, allow_weak=False)
    require_strong_secret_key(key, allow_weak=True)


def test_generated_secret_key_is_accepted() -> None:
    require_strong_secret_key(SECRET_GENERATORS["SECRET_KEY"](), allow_weak=False)


def test_switching_organisation_rotates_session_key(ada: Person) -> None:
    other = OrganisationFactory(slug="quay", name="Quay")
    PersonFactory(organisation=other, email=ada.email, roles=["stakeholder"])
    browser = sign_in(ada)
    before = browser.session.session_key
    browser.post("/profile/organisation/", {"organisation": str(other.pk)})
    assert browser.session.session_key != before


@pytest.mark.parametrize(
    ("referer", "page"),
    [
        ("http://testserver/profile/?tab=1", "/profile/?tab=1"),
        ("http://testserver/profile/sessions/end/", "/profile/"),
        ("https://elsewhere.example/people/", "/"),
        ("", "/profile/"),
    ],
)
def test_form_submitted_after_the_session_ended_returns_to_a_page(ada: Person, referer: str, page: str) -> None:
    browser = Client(headers={"Accept": "text/html"})
    response = browser.post("/profile/sessions/end/", headers={"Referer": referer} if referer else {})
    response = browser.post(response["Location"], {"login": ada.email, "password": PASSWORD}, follow=True)
    assert response.status_code == 200
    assert page in dict(response.redirect_chain)
