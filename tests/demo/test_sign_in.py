"""One-click sign-in works only in a running demo, for its seeded accounts, from the machine that runs it."""

import re
from io import StringIO
from typing import Any

import pytest
from django.contrib.auth.hashers import make_password
from django.core.management import call_command
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Person
from apps.timeline.audit_log import SYSTEM
from rollback_portal.instance import demo_progress

LOGIN, SIGN_IN_AS = "/accounts/login/", "/demo/sign-in/"
OTHER_ACCOUNTS = "/demo/accounts/"
COMMANDER = "incident-commander@motion-mavericks.example"

pytestmark = pytest.mark.usefixtures("demo_people")


def make_client(**options: Any) -> Client:
    return Client(**{"HTTP_HOST": "localhost:8000", **options})


def assert_refused(client: Client, email: str = COMMANDER, status: int = 404) -> None:
    assert client.post(SIGN_IN_AS, {"account": email}).status_code == status
    assert "_auth_user_id" not in client.session


def assert_unavailable(client: Client, password: str) -> None:
    html = client.get(LOGIN).text
    assert SIGN_IN_AS not in html
    assert password not in html
    assert client.get(OTHER_ACCOUNTS).status_code == 404
    assert_refused(client)


def test_incomplete_demo_shows_progress_and_is_ready_only_for_the_launcher(settings: Any) -> None:
    client = make_client()
    (settings.DATA_DIR / "run").mkdir()
    demo_progress.save(settings.DATA_DIR, demo_progress.DemoProgress("PartPulse", 2, 4))
    assert OTHER_ACCOUNTS in client.get(LOGIN).text
    assert "PartPulse" in client.get(OTHER_ACCOUNTS).text
    assert client.get("/readyz?for=launcher").status_code == 200
    for url in ("/readyz", "/readyz?for=pages", "/readyz?for=rollbacks"):
        response = client.get(url)
        assert response.status_code == 503
        assert "demo_preparing" in response.json()["blockers"]

    demo_progress.clear(settings.DATA_DIR)
    assert OTHER_ACCOUNTS not in client.get(OTHER_ACCOUNTS).text
    assert client.get("/readyz?for=pages").status_code == 200


def test_every_button_signs_in_its_account(demo_people: dict[str, Person]) -> None:
    emails = re.findall(r'name="account"\s+value="([^"]+)"', make_client().get(LOGIN).text)
    assert emails == [person.email for person in demo_people.values()]
    for person in demo_people.values():
        client = make_client()
        response = client.post(SIGN_IN_AS, {"account": person.email, "next": "/profile/"})
        assert response["Location"] == "/profile/"
        assert client.session["_auth_user_id"] == str(person.user_id)


def test_only_one_button_is_named_sign_in() -> None:
    names = re.findall(r"<button[^>]*>(.*?)</button>", make_client().get(LOGIN).text, flags=re.DOTALL)
    assert [name for name in names if "sign in" in name.lower()] == ["Sign in"]


def test_sign_in_requires_post_with_csrf_token() -> None:
    assert make_client().get(SIGN_IN_AS, {"account": COMMANDER}).status_code == 404
    assert_refused(make_client(enforce_csrf_checks=True), status=403)


@pytest.mark.parametrize("urlconf", ["apps.portal.urls", "tests.demo.urls"])
def test_unavailable_in_an_installation(settings: Any, demo_password: str, urlconf: str) -> None:
    settings.MODE, settings.ROOT_URLCONF = "up", urlconf
    assert_unavailable(make_client(), demo_password)


def test_unavailable_once_the_demo_is_retired(demo_password: str) -> None:
    call_command("retire-demo", stdout=StringIO())
    assert_unavailable(make_client(), demo_password)


@pytest.mark.parametrize(
    "options",
    [{"REMOTE_ADDR": "192.0.2.7"}, {"HTTP_HOST": "demo.example"}, {"HTTP_X_FORWARDED_FOR": "127.0.0.1"}],
    ids=["another machine", "tunnel", "proxy"],
)
def test_remote_visitor_needs_the_password(demo_password: str, options: dict[str, str]) -> None:
    client = make_client(**options)
    assert_unavailable(client, demo_password)
    assert client.post(LOGIN, {"login": COMMANDER, "password": demo_password}).status_code == 302


@pytest.mark.parametrize("email", ["ada@harbour.example", "admin@motion-mavericks.example"])
def test_account_that_was_not_seeded_is_refused(demo_people: dict[str, Person], demo_password: str, email: str) -> None:
    organisation = demo_people["founder"].organisation
    lifecycle.add_person(
        organisation, email=email, name="Ada", roles=["admin"], password_hash=make_password(demo_password), by=SYSTEM
    )
    assert_refused(make_client(), email)


def test_account_with_a_changed_password_is_refused(demo_people: dict[str, Person]) -> None:
    user = demo_people["incident-commander"].user
    user.set_password("no longer the shared one")
    user.save()
    client = make_client()
    assert client.post(SIGN_IN_AS, {"account": COMMANDER}).context["form"].errors
    assert "_auth_user_id" not in client.session
