"""Dry runs of a draft playbook in an environment or on an incident. They report blockers and send nothing."""

from __future__ import annotations

import re
from typing import Any

import pytest

from apps.accounts import grants
from apps.accounts.permission_codes import EDIT_PLAYBOOKS, SEE, SEE_INTERNAL
from apps.approvals.models import ApprovalRequest
from apps.incidents.models import Incident
from apps.playbooks import lifecycle
from apps.providers.connections import lifecycle as connections
from apps.rollbacks.advice import dry_run
from apps.rollbacks.models import Attempt, Plan
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.accounts.support.scoped_permissions import grant
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.html import compact_html
from tests.rollbacks.conftest import PLAYBOOK
from tests.rollbacks.support.dry_run import create_draft, fetch_dry_run
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

DRAFT_PLAYBOOK = PLAYBOOK.replace(
    "steps:\n",
    "steps:\n  - {name: Look at the data, human: Count the rows., only_if: release.destructive_migrations}\n",
).replace("all_of: [founder, client-success-lead]", "all_of: [founder]")


@pytest.mark.usefixtures("transactional_db")
def test_dry_run_builds_plan_and_sends_nothing(scenario: Any) -> None:
    finished_run = scenario.run(scenario.approve(scenario.propose()))
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=DRAFT_PLAYBOOK)
    initial_counts = (Plan.objects.count(), ApprovalRequest.objects.count(), Attempt.objects.count())
    result = dry_run.simulate_playbook(draft, scenario.incident, by=author)
    assert result.error == ""
    assert [row["name"] for row in result.rows] == [step.name for step in finished_run.steps.all()]
    assert result.plan["left_out"][0]["name"] == "Look at the data"
    assert result.approvers == "Founder must approve"
    assert (result.actual_run, result.previous, result.target) == (
        finished_run,
        finished_run.previous,
        finished_run.target,
    )
    assert result.actual_duration == finished_run.finished_at - finished_run.approved_at
    # The API and the page show the same dry run.
    response = make_api_client(author).get(
        f"/api/v1/playbooks/{draft.playbook.slug}/revisions/{draft.number}/dry-run?incident={scenario.incident.pk}"
    )
    assert response.json()["approvers"] == "Founder must approve"
    page = compact_html(
        sign_in(author).get(f"/rollbacks/dry-runs/{draft.playbook.slug}/?incident={scenario.incident.pk}")
    )
    assert "Plan preview" in page
    assert f"{finished_run.reference}</dt><dd> Took " in page
    assert "Current state: " in page
    steps = {step["name"]: step for step in response.json()["steps"]}
    # The real run has already restored the target, so the hosting step has nothing to change.
    assert steps["Put the previous version back"]["expected_action"].startswith("No request would be sent")
    check_step = steps["The portal answers"]
    assert (check_step["position"], check_step["expected_action"]) == (4, "This check would pass now.")
    assert [observation["state"] for observation in check_step["observations"]] == ["passed"]
    assert steps["Tell the team"]["expected_action"] == "The message above would be sent to Slack."
    assert initial_counts == (Plan.objects.count(), ApprovalRequest.objects.count(), Attempt.objects.count())


def test_dry_run_reports_why_planning_fails(scenario: Any) -> None:
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    text = PLAYBOOK.replace('cache.delete_prefix, with: {prefix: "share:"}', "database.restore, with: {}")
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=text)
    assert "connection with the database role" in dry_run.simulate_playbook(draft, scenario.incident, by=author).error


def test_dry_run_reports_follow_up_check_without_a_connection(scenario: Any) -> None:
    stage = "{title: Later, from_minutes: 0, until_minutes: 5, checks: [{name: Rows, check: {use: errors.error_rate}}]}"
    author, draft = create_draft(scenario, f"{PLAYBOOK}verification: [{stage}]\n")
    response = fetch_dry_run(author, draft)
    assert list_blockers(response) == [("connection_missing", None)]
    assert [step["position"] for step in response.json()["steps"]] == [1, 2, 3, 4, 5]


def test_dry_run_reports_invalid_input_default(scenario: Any) -> None:
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    text = f"{PLAYBOOK}inputs: {{share: {{title: Share, kind: number, default: about 5}}}}\n"
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=text)
    assert "Enter a number" in dry_run.simulate_playbook(draft, scenario.incident, by=author).error


BLOCKED_PLAYBOOK = (
    PLAYBOOK
    + """\
  - {name: Back up, use: database.safety_copy}
  - {name: Clear a tenant, use: cache.delete_prefix, with: {prefix: "{inputs.tenant}"}}
  - {name: Tell support, manual: Call them., only_if: inputs.tenant}
inputs: {tenant: {title: Tenant, required: true}}
"""
)


def list_blockers(response: Any) -> list[tuple[str, int | None]]:
    return [(issue["code"], issue["position"]) for issue in response.json()["issues"] if issue["level"] == "blocker"]


def test_environment_dry_run_needs_no_incident_and_agrees_with_the_playbook_page(scenario: Any) -> None:
    author, draft = create_draft(scenario, f"{PLAYBOOK}  - {{name: Tell support, manual: Call them.}}\n")
    incident_count, client = Incident.objects.count(), sign_in(author)
    response = fetch_dry_run(author, draft)
    assert (list_blockers(response), response.json()["target"]) == ([], scenario.good.version)
    result = client.get(f"/rollbacks/dry-runs/{draft.playbook.slug}/").context["dry_run"]
    assert (result.incident.environment, result.blockers) == (scenario.environment, [])
    page_rows = client.get(f"/playbooks/{draft.playbook.slug}/revisions/{draft.number}/").context["steps"]
    planned = {row["name"]: (row["usual"], row["limit"] or None) for row in result.rows}
    for row in (page_rows[1], page_rows[-1]):
        assert planned[row.name] == (row.typical_seconds, row.timeout_seconds)
    assert (Incident.objects.count(), Plan.objects.count(), Attempt.objects.count()) == (incident_count, 0, 0)
    before, after = (
        [
            (step["expected_action"], [observation["state"] for observation in step["observations"]])
            for step in dry_run.json()["steps"]
        ]
        for dry_run in (response, fetch_dry_run(author, draft))
    )
    assert after == before  # the providers are unchanged


def test_dry_run_offers_the_releases_of_its_environment(scenario: Any) -> None:
    author, draft = create_draft(scenario, PLAYBOOK)
    client, url = sign_in(author), f"/rollbacks/dry-runs/{draft.playbook.slug}/"
    response = client.get(url, {"target": scenario.bad.pk, "target_environment": scenario.environment.pk})
    assert f'<option value="{scenario.good.pk}">' in response.text
    assert f'<option value="{scenario.bad.pk}" selected>' in response.text
    assert response.context["dry_run"].target is None  # it is already live
    for override in ({"target_environment": "another"}, {"unlisted_target": scenario.good.version}):
        assert client.get(url, {"target": scenario.bad.pk, **override}).context["dry_run"].target == scenario.good


def test_dry_run_reports_every_blocker_and_resolves_the_other_steps(scenario: Any) -> None:
    author, draft = create_draft(scenario, BLOCKED_PLAYBOOK)
    scenario.environment.deployments.update(good=False)
    response = fetch_dry_run(author, draft)
    assert list_blockers(response) == [("no_target", None), ("input_required", None), ("connection_missing", 6)]
    assert (response.json()["plan"], response.json()["target"]) == (None, None)
    states = [step["observations"][0]["state"] if step["observations"] else "" for step in response.json()["steps"]]
    assert (states[0], states[1], states[5], states[6], len(states)) == ("pending", "unknown", "failed", "unknown", 8)
    response = fetch_dry_run(author, draft, target=scenario.good.version, input="tenant=acme:")
    assert list_blockers(response) == [("connection_missing", 6)]
    html = compact_html(sign_in(author).get(f"/rollbacks/dry-runs/{draft.playbook.slug}/"))
    assert re.findall(r'data-issue="(\w+)"', html)[:3] == ["no_target", "input_required", "connection_missing"]
    assert "Review and publish" in html
    for query in ({"input": "other=1"}, {"environment": "nowhere"}, {"environment": ""}, {"severity": "P9"}):
        assert fetch_dry_run(author, draft, **query).status_code == 422


def test_dry_run_reports_rejected_credentials(scenario: Any) -> None:
    author, draft = create_draft(scenario, PLAYBOOK)
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    for role, name in (("hosting", "token"), ("chat", "bot_token")):
        connection = scenario.environment.connections.get(role=role).connection
        connections.replace_credentials(connection, by=admin, credentials={name: "xoxb-revoked"})
    response = fetch_dry_run(admin, draft)
    assert list_blockers(response) == [("credentials_rejected", 2)]
    assert "connection_check_failed" in {issue["code"] for issue in response.json()["issues"]}
    assert b"xoxb-revoked" not in response.content
    assert list_blockers(fetch_dry_run(author, draft)) == [("credentials_rejected", 2)]


def test_dry_run_button_saves_unsaved_changes_only(scenario: Any) -> None:
    playbook, environment = scenario.publish().playbook, scenario.environment
    client = sign_in(PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"]))
    editor_url, query = f"/playbooks/{playbook.slug}/draft/", f"?environment={environment.pk}"
    for path in ("", "steps/1/", "sections/about/"):
        assert 'name="operation" value="dry_run"' in compact_html(client.get(editor_url + path))
    dry_run_url = f"/rollbacks/dry-runs/{playbook.slug}/{query}"
    assert f"{dry_run_url}&amp;revision=1" in compact_html(client.get(f"/playbooks/{playbook.slug}/revisions/1/"))
    for text, draft_count in ((PLAYBOOK, 0), (PLAYBOOK.replace("share:", "links:"), 1)):
        response = client.post(editor_url + query, {"operation": "dry_run", "base": PLAYBOOK, "content": text})
        assert response.headers["Location"] == dry_run_url
        assert playbook.revisions.filter(state="draft").count() == draft_count
    assert "prefix links:" in compact_html(client.get(dry_run_url))


def test_dry_run_is_limited_to_environments_with_internal_access(scenario: Any) -> None:
    _, draft = create_draft(scenario, PLAYBOOK)
    own = EnvironmentFactory(service=ServiceFactory(organisation=scenario.organisation, slug="shop"))
    role = RoleFactory(organisation=scenario.organisation, slug="crew", name="Crew", permission_codes=[EDIT_PLAYBOOKS])
    role.group = grants.create_group(role)
    role.save()
    grant(role, SEE, SEE_INTERNAL, environment=own)
    editor = PersonFactory(organisation=scenario.organisation, roles=["crew"])
    assert dry_run.list_likely_environments(None, editor) == [own]
    assert fetch_dry_run(editor, draft, service="shop").status_code == 200
    assert fetch_dry_run(editor, draft).json()["code"] == "unknown_reference"
    page_url = f"/rollbacks/dry-runs/{draft.playbook.slug}/?environment={scenario.environment.pk}"
    assert sign_in(editor).get(page_url).context["dry_run"] is None
    grant(role, SEE, environment=scenario.environment)
    assert fetch_dry_run(editor, draft).status_code == 403
    assert sign_in(editor).get(page_url).context["dry_run"] is None
    assert fetch_dry_run(scenario.rae, draft).status_code == 403  # may propose, but not edit playbooks


OPTIONAL_SWITCH_PLAYBOOK = (
    PLAYBOOK.replace('"{target.reference}"}}', '"{target.reference}"}, only_if: inputs.still_live}')
    + "inputs: {still_live: {title: Still live, kind: yes_no, required: true}}\n"
)


@pytest.mark.parametrize(("still_live", "switches"), [("yes", True), ("no", False)])
def test_plan_describes_its_target_only_if_it_switches_to_it(scenario: Any, still_live: str, switches: bool) -> None:
    scenario.environment.deployments.filter(pk=scenario.bad.pk).update(
        migrations=[{"id": "0042_drop_email", "kind": "destructive", "reversible": False}], env_changes=["API_URL"]
    )
    author, draft = create_draft(scenario, OPTIONAL_SWITCH_PLAYBOOK)
    body = fetch_dry_run(author, draft, input=f"still_live={still_live}").json()
    plan = body["plan"]
    claims = {
        "effect": "release" in [effect["kind"] for effect in body["planned_effects"]],
        "schema": "schema" in plan,
        "schema_risk": "schema_risk" in plan,
        "not_reverted": any("0042_drop_email" in note or "API_URL" in note for note in plan["stays"]),
        "target_finding": any(scenario.good.version in finding["text"] for finding in body["findings"]),
    }
    assert claims == dict.fromkeys(claims, switches)
    url = f"/rollbacks/dry-runs/{draft.playbook.slug}/?input-still_live={still_live}"
    page_without_forms = re.sub(r"(?s)<form.*?</form>", "", sign_in(author).get(url).text)  # they list all releases
    assert (scenario.good.version in page_without_forms) is switches
    assert plan.get("keeps_release", False) is not switches
