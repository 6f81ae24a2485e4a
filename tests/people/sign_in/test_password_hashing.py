"""Passwords are hashed outside transactions, and links stay single-use. `tests/password_hashing.py` is the guard."""

from urllib.parse import urlsplit

import pytest
from django.contrib.auth.hashers import MD5PasswordHasher, make_password
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, User
from apps.core.exceptions import NotFoundError
from apps.people.sign_in.first_administrator import create_link
from apps.people.users import invitations, invite_links
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.accounts.support.set_up import FORM
from tests.support.clients import sign_in

WINNER, LOSER = "the faster request's choice", "the slower request's choice"


@pytest.fixture
def during_next_hash(monkeypatch):
    """Return a function that schedules an action for the moment at which the next new password is hashed."""
    actions, create_salt = [], MD5PasswordHasher.salt

    def run_action(hasher):
        if actions:
            actions.pop()()
        return create_salt(hasher)

    monkeypatch.setattr(MD5PasswordHasher, "salt", run_action)
    return actions.append


def test_guard_detects_a_password_check_inside_a_transaction(ada, monkeypatch):
    monkeypatch.setattr(lifecycle, "record_event", lambda *args, **kwargs: ada.user.check_password(PASSWORD))
    with pytest.raises(pytest.fail.Exception, match=r"apps\.accounts\.lifecycle"):
        PersonFactory(organisation=ada.organisation)


def test_sign_in_upgrades_an_outdated_hash(ada):
    outdated_hash = make_password(PASSWORD, salt="short")
    User.objects.filter(pk=ada.user_id).update(password=outdated_hash)
    sign_in(ada)
    assert User.objects.get(pk=ada.user_id).password != outdated_hash


def test_invitation_that_is_accepted_during_hashing_is_not_accepted_again(ada, during_next_hash):
    kim = lifecycle.add_person(ada.organisation, email="kim@harbour.example", by=ada)
    secret = invite_links.build_url(kim).split("/")[-2]
    during_next_hash(lambda: invite_links.redeem(secret, password=WINNER))

    with pytest.raises(NotFoundError):
        invite_links.redeem(secret, password=LOSER)

    assert User.objects.get(pk=kim.user_id).check_password(WINNER)


def test_reset_link_that_is_used_during_hashing_does_not_work_again(ada, during_next_hash):
    path = urlsplit(invitations.build_password_link(ada)).path

    def reset(password):
        browser = Client()
        return browser.post(browser.get(path)["Location"], {"password1": password, "password2": password})

    during_next_hash(lambda: reset(WINNER))

    assert reset(LOSER).status_code == 409
    assert User.objects.get(pk=ada.user_id).check_password(WINNER)


def test_setup_link_that_is_replaced_during_hashing_is_refused(db, during_next_hash):
    path = urlsplit(create_link()).path
    during_next_hash(create_link)

    assert Client().post(path, FORM).status_code == 404
    assert not Organisation.objects.exists()
