"""The editor shows each step's result from the user's own last dry run."""

from __future__ import annotations

import html
import re
from typing import Any

import pytest
from django.core.cache import cache

from apps.accounts import grants
from apps.accounts.models import Grant
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, SEE, SEE_INTERNAL
from apps.playbooks.editor import drafts
from apps.rollbacks.advice import last_dry_run
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.editor_pages import EditorPage
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import PLAYBOOK
from tests.rollbacks.support.dry_run import create_draft
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import sign_in

__all__ = ["scenario"]

DRY_RUN_URL = "/rollbacks/dry-runs/portal-release-rollback/"
STEPS_URL = "/playbooks/portal-release-rollback/draft/steps/"
HOSTING_SUMMARY = "Would roll back production with Vercel"


def read_result(client: Any, position: int) -> str:
    """Return the text of the step's result, without the dialog that lists all steps."""
    section = re.search(r'(?s)id="step-dry-run">(.*?)(<dialog|</section>)', client.get(f"{STEPS_URL}{position}/").text)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", section[1])).split())


def test_result_is_shown_to_its_user_only_and_calls_no_provider(scenario: Any, monkeypatch: Any) -> None:
    author, _ = create_draft(scenario, PLAYBOOK)
    client = sign_in(author)
    assert "Start a dry run" in read_result(client, 2)
    client.post(DRY_RUN_URL, {"environment": scenario.environment.pk})

    monkeypatch.setattr("httpx.Client.send", lambda *args, **kwargs: pytest.fail("The editor called a provider."))
    result = read_result(client, 2)
    for fact in (
        HOSTING_SUMMARY,
        "production",
        "v2.31.0 to v2.30.4",
        f"{{target.reference}} {scenario.good.reference}",
    ):
        assert fact in result
    assert "Would turn off 2 flags in LaunchDarkly" in read_result(client, 1)
    assert "{release.flags} 2 flags new-share-links On → Off" in read_result(client, 1)
    assert "{incident.title} Set by the incident" in read_result(client, 5)
    assert f"due to {scenario.incident.title}" in client.get(f"{STEPS_URL}5/").text
    colleague = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    assert "Start a dry run" in read_result(sign_in(colleague), 2)
    last_dry_run.delete_for_person(author)
    assert "Start a dry run" in read_result(client, 2)


def test_result_follows_its_step_and_is_outdated_by_an_edit(scenario: Any) -> None:
    author, _ = create_draft(scenario, PLAYBOOK)
    client = sign_in(author)
    client.get(DRY_RUN_URL, {"environment": scenario.environment.pk, "severity": "P2"})
    page = EditorPage(client, f"{STEPS_URL}1/")
    page.press("copy/")
    assert "This step was not in the dry run." in read_result(client, 2)
    page = EditorPage(client, f"{STEPS_URL}3/")
    page.press("move/?destination=1")
    assert read_result(client, 1).partition("View all steps ")[2].startswith(HOSTING_SUMMARY)

    page.fill({"name": "Switch back"}).press("move/?destination=4")
    assert f"Out of date This step was edited. Run again {HOSTING_SUMMARY}" in read_result(client, 4)
    run_again_url = html.unescape(re.search(r'formaction="([^"]*)">Run again', page.response.text)[1])
    assert "severity=P2" in run_again_url
    page.press(run_again_url, operation="dry_run")
    assert page.url == f"{STEPS_URL}4/"
    assert read_result(client, 4).partition("View all steps ")[2].startswith(HOSTING_SUMMARY)


def test_changed_input_default_outdates_the_result(scenario: Any) -> None:
    content = PLAYBOOK + "inputs: {impact: {title: Impact, default: low}}\n"
    author, draft = create_draft(scenario, content)
    client = sign_in(author)
    client.get(DRY_RUN_URL)
    drafts.save(draft.playbook, by=author, base=draft.content, content=content.replace("low", "high"))
    assert "Out of date The playbook’s settings were edited." in read_result(client, 2)


def test_skipped_and_blocked_steps_with_one_name_keep_their_own_results(scenario: Any) -> None:
    steps = """steps:
  - {name: Same, manual: Count the rows., only_if: release.destructive_migrations}
  - {name: Same, manual: Warn support.}
  - {name: Same, use: tracker.create_issue, with: {title: Fix it}}
"""
    author, _ = create_draft(scenario, PLAYBOOK.replace("steps:\n", steps))
    client = sign_in(author)
    client.get(DRY_RUN_URL)
    assert "Would be skipped" in read_result(client, 1)
    assert "Would wait for someone" in read_result(client, 2)
    assert "This step requires a connection with the tracker role" in read_result(client, 3)
    assert HOSTING_SUMMARY in read_result(client, 5)


def test_stored_result_holds_no_secret(scenario: Any) -> None:
    steps = """steps:
  - {name: Purge, use: cache.delete_prefix, with: {prefix: "{inputs.key}"}}
  - {name: Ping, check: {path: "/api/health?token=literal-9f8e7d6c"}}
"""
    author, draft = create_draft(scenario, PLAYBOOK.replace("steps:\n", steps) + "inputs: {key: {title: Key}}\n")
    client = sign_in(author)
    response = client.post(DRY_RUN_URL, {"environment": scenario.environment.pk, "input-key": "correct-horse"})
    assert "correct-horse" in str(response.context["dry_run"].rows)
    stored = cache.get(f"last-dry-run:{author.pk}:{draft.playbook_id}")
    assert b"correct-horse" not in stored
    assert b"literal-9f8e7d6c" not in stored
    assert "{inputs.key} Entered, not stored" in read_result(client, 1)


@pytest.mark.parametrize("lost_scope", ["environment", "incident"])
def test_result_is_hidden_once_access_is_lost(scenario: Any, lost_scope: str) -> None:
    create_draft(scenario, PLAYBOOK)
    other = EnvironmentFactory(service=ServiceFactory(organisation=scenario.organisation, slug="shop"))
    incident = IncidentFactory(environment=other, title="Carts are empty")
    role = RoleFactory(organisation=scenario.organisation, slug="crew", name="Crew", permission_codes=[EDIT_PLAYBOOKS])
    role.group = grants.create_group(role)
    role.save()
    for environment in (scenario.environment, other):
        grant(role, SEE, SEE_INTERNAL, environment=environment)
    client = sign_in(PersonFactory(organisation=scenario.organisation, roles=["crew"]))
    client.get(DRY_RUN_URL, {"incident": incident.pk, "environment": scenario.environment.pk})
    assert incident.title in read_result(client, 2)

    lost_environment = scenario.environment if lost_scope == "environment" else other
    Grant.objects.filter(role=role, environment=lost_environment).delete()
    grant(role, SEE, environment=lost_environment)
    assert "Start a dry run" in read_result(client, 2)
