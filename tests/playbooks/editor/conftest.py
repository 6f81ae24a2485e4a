"""A published playbook with comments, and two people who edit it."""

from __future__ import annotations

import pytest

from apps.playbooks import library
from apps.playbooks.editor import drafts
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook
from tests.accounts.factories import PersonFactory
from tests.editor_pages import EditorPage
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

DRAFT_URL = "/playbooks/flush/draft/"
CONTENT = """\
# Owned by the platform team.
version: 1
slug: flush
name: Cache flush
steps:
  # Support must know first.
  - name: Warn support
    manual: Post in the support channel.
  - name: Delete keys
    use: cache.delete_prefix
    with: {prefix: "share:"}  # not the sessions
  - name: Check the site
    check: {path: /, status: 200}
messages:
  - name: Started
    text: We are clearing a cache.
checklists:
  - title: Manual verification
    items:
      - Sign in
      - {id: share, text: Open a share link, role: technical-lead}
      - Upload a file
"""


@pytest.fixture
def playbook(mavericks):
    return RevisionFactory(organisation=mavericks, content=CONTENT, published=True).playbook


@pytest.fixture
def kim(mavericks):
    return PersonFactory(organisation=mavericks, name="Kim", roles=["reliability-partner"])


def open_page(person, path=""):
    return EditorPage(sign_in(person, force=True), DRAFT_URL + path)


def read_content():
    return drafts.get_content(Playbook.objects.get(slug="flush"))


def read_draft():
    return parse(read_content())


def has_draft():
    return library.find_latest_draft(Playbook.objects.get(slug="flush")) is not None
