"""A published playbook with two message templates, and a user who may edit it."""

from __future__ import annotations

import pytest

from apps.playbooks import lifecycle
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import shared_rows

EDITOR_URL = "/message-templates/?playbook=back"
CONTENT = """\
version: 1
slug: back
name: Back
steps:
  - {name: Check the site, check: {path: /, status: 200}}
messages:
  - name: Started
    text: Starting now
  - name: Notice  # reviewed by the legal team
    audience: public
    subject: "Update: {incident.title}"
    text: |
      Some <b>links</b> fail.
"""


@pytest.fixture
@shared_rows()
def author(environment):
    return PersonFactory(organisation=environment.organisation, roles=["reliability-partner"])


@pytest.fixture
def published(environment):
    draft = lifecycle.create_draft(environment.organisation, by=SYSTEM, content=CONTENT)
    return lifecycle.publish(draft, by=SYSTEM, comment="First")
