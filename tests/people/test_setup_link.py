"""The one-time setup link of a new installation."""

from __future__ import annotations

from datetime import timedelta
from io import StringIO
from typing import Any

import pytest
import time_machine
from django.core.management import call_command
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Organisation, Person, SetUpLink
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from tests.accounts.support.set_up import FORM, create_setup_path

pytestmark = pytest.mark.django_db


def test_setup_link_includes_the_base_path(settings: Any) -> None:
    settings.BASE_PATH = "/portal"
    assert create_setup_path().startswith("/portal/set-up/")


def test_setup_link_creates_and_signs_in_first_admin() -> None:
    browser, path = Client(), create_setup_path()
    assert browser.get(path).status_code == 200
    response = browser.post(path, FORM)
    assert response.status_code == 302
    ada = Person.objects.get()
    assert may(ada, ADMINISTER)
    assert Organisation.objects.get().time_zone == "Australia/Melbourne"
    assert browser.get("/people/new/").status_code == 200
    assert browser.post("/profile/tokens/", {"name": "x", "scopes": ["read"], "days": ""}).status_code == 201


def test_setup_link_is_single_use() -> None:
    path = create_setup_path()
    Client().post(path, FORM)
    assert Client().get(path).status_code == 404
    response = Client().post(path, {**FORM, "slug": "other", "email": "mallory@elsewhere.example"})
    assert response.status_code == 404
    assert Organisation.objects.count() == Person.objects.count() == 1


def test_unknown_setup_link_returns_404() -> None:
    create_setup_path()
    assert Client().get("/set-up/guess/").status_code == 404


def test_setup_link_expires_after_30_minutes() -> None:
    path = create_setup_path()
    with time_machine.travel(timezone.now() + timedelta(minutes=31)):
        assert Client().get(path).status_code == 404


def test_new_link_invalidates_previous_link() -> None:
    older, newer = create_setup_path(), create_setup_path()
    assert Client().get(older).status_code == 404
    assert Client().get(newer).status_code == 200


def test_setup_link_secret_is_not_stored_in_plaintext() -> None:
    secret = create_setup_path().strip("/").rpartition("/")[2]
    assert secret not in str(SetUpLink.objects.values().get())


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("slug", "a b"),
        ("email", "nobody"),
        ("password", "short"),
        ("password", "ada@harbour.example"),
        ("time_zone", "Mars/Base"),
        ("organisation", ""),
        ("name", "a\x00b"),
    ],
)
def test_invalid_field_shows_error_and_creates_nothing(field: str, value: str) -> None:
    path = create_setup_path()
    response = Client().post(path, {**FORM, field: value})
    assert response.status_code == 400
    assert field in response.context["form"].errors
    assert not Organisation.objects.exists()
    assert Client().post(path, FORM).status_code == 302


def test_no_link_is_printed_when_organisation_exists() -> None:
    Client().post(create_setup_path(), FORM)
    stdout, stderr = StringIO(), StringIO()
    call_command("setup-link", stdout=stdout, stderr=stderr)
    assert stdout.getvalue() == ""
    assert "an organisation already exists" in stderr.getvalue()
    quiet = StringIO()
    call_command("setup-link", if_empty=True, stdout=StringIO(), stderr=quiet)
    assert quiet.getvalue() == ""
