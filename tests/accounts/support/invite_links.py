"""Helpers shared by `test_invite_links.py` and related tests."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from django.core import mail
from django.test import Client

from apps.accounts.models import Person
from apps.people.users import invitations, invite_links
from tests.accounts.factories import PASSWORD


def copy_path(person: Person, by: Person) -> str:
    url = invite_links.copy_link(person, by=by)
    assert isinstance(url, str)
    return urlsplit(url).path


def get_emailed_path(person: Person) -> str:
    invitations.send_invitation(Person.objects.get(pk=person.pk))
    return str(re.findall(r"/accounts/welcome/\S+", str(mail.outbox[-1].body))[0])


def join(path: str, password: str = PASSWORD) -> Client:
    browser = Client()
    assert browser.post(path, {"password": password}).status_code == 302
    return browser
