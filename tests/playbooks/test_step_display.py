"""Steps are shown whole and rendered, with the durations that a plan gives them."""

from __future__ import annotations

from typing import Any

import pytest

from apps.playbooks import library
from apps.playbooks.definition.catalogue import get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.times import estimate_run_minutes
from apps.playbooks.views.presenters import build_step_rows
from apps.providers.models import Connection
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.html import compact_html
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

PLAYBOOK = f"""\
version: 1
slug: shop
name: Shop rollback
steps:
  - name: Drain the queue
    manual: |
      {"Wait for the workers. " * 20}The end.

      - Read the [guide](https://docs.example.com/queue) <script>alert(1)</script>
      - Not [this](javascript:alert(1))

      | Queue | Command |
      |---|---|
      | mail | `drain mail` |

      ```sh
      curl "https://${{{{API_HOST}}}}/{{{{queue.name}}}}?version={{target.version}}"
      ```
  - {{name: Roll back, use: hosting.rollback, with: {{deployment: "{{target.reference}}"}}, expected_seconds: 20}}
  - {{name: Verify, check: {{path: /}}}}
"""
HOSTING_PLAYBOOK = """\
version: 1
slug: shop
name: Shop rollback
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


@pytest.mark.parametrize("path", ["", "revisions/1/", "draft/"])
def test_instructions_are_rendered_whole(mavericks: Any, rae: Any, path: str) -> None:
    RevisionFactory(organisation=mavericks, content=PLAYBOOK, published=True)
    html = compact_html(sign_in(rae, force=True).get(f"/playbooks/shop/{path}"))
    assert "The end. </p>" in html
    assert '<a href="https://docs.example.com/queue"' in html
    assert "<code>drain mail</code>" in html
    assert '<copy-button text="curl &quot;https://${API_HOST}/{queue.name}?version={target.version}&quot;"' in html
    assert "<script>alert" not in html
    assert 'href="javascript:' not in html


def test_total_duration_includes_manual_steps(mavericks: Any, rae: Any) -> None:
    RevisionFactory(organisation=mavericks, content=PLAYBOOK, published=True)
    context = sign_in(rae, force=True).get("/playbooks/shop/").context
    assert [(row.typical_seconds, row.is_duration_assumed) for row in context["steps"]] == [
        (300, True),
        (20, False),
        (10, False),
    ]
    assert context["typical_seconds"] == 330


def test_timings_come_from_the_hosts_of_the_services_that_the_playbook_applies_to(mavericks: Any) -> None:
    actions = {action.provider: action.action for action in get_installed_catalogue().get_actions("hosting.rollback")}
    slowest = max(actions, key=lambda provider: actions[provider].usual_seconds)
    for slug, provider in (("shop", "vercel"), ("api", slowest)):
        connection = Connection.objects.create(organisation=mavericks, name=slug, provider=provider)
        EnvironmentFactory(
            service=ServiceFactory(organisation=mavericks, slug=slug), connections={"hosting": connection}
        )
    catalogue = library.build_catalogue(mavericks.pk)
    for applies_to, provider in (("applies_to: {services: [shop]}", "vercel"), ("", slowest)):
        definition, action = parse(HOSTING_PLAYBOOK + applies_to), actions[provider]
        [row] = build_step_rows(definition, catalogue=catalogue)
        assert (row.typical_seconds, row.timeout_seconds) == (action.usual_seconds, action.timeout_seconds)
        assert estimate_run_minutes(definition, catalogue) == action.usual_seconds / 60
