"""Dry runs of a draft playbook on an incident: its plan is compared with the real run, and nothing is sent."""

from __future__ import annotations

from typing import Any

from apps.approvals.models import ApprovalRequest
from apps.playbooks import lifecycle
from apps.rollbacks.advice import dry_run
from apps.rollbacks.models import Attempt, Plan
from tests.accounts.conftest import make_api_client, sign_in
from tests.accounts.factories import PersonFactory
from tests.html import compact_html
from tests.rollbacks.conftest import PLAYBOOK

DRAFT_PLAYBOOK = PLAYBOOK.replace(
    "steps:\n",
    "steps:\n  - {name: Look at the data, human: Count the rows., only_if: release.destructive_migrations}\n",
).replace("all_of: [founder, client-success-lead]", "all_of: [founder]")


def test_dry_run_builds_plan_and_sends_nothing(scenario: Any) -> None:
    finished_run = scenario.run(scenario.approve(scenario.propose()))
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=DRAFT_PLAYBOOK)
    initial_counts = (Plan.objects.count(), ApprovalRequest.objects.count(), Attempt.objects.count())
    result = dry_run.simulate(draft, scenario.incident, by=author)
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
    assert response.json()["who_must_agree"] == "Founder must approve"
    page = compact_html(
        sign_in(author).get(f"/rollbacks/dry-runs/{draft.playbook.slug}/?incident={scenario.incident.pk}")
    )
    assert "Plan preview" in page
    assert f"{finished_run.reference}</dt><dd> Took " in page
    assert "Current state: " in page
    steps = {step["name"]: step for step in response.json()["steps"]}
    # The real run has already restored the target, so the hosting step has nothing to change.
    assert steps["Put the previous version back"]["would"].startswith("No request would be sent")
    assert steps["The portal answers"] == {
        "position": 4,
        "name": "The portal answers",
        "would": "This check would pass now.",
        "now": [{"state": "passed", "text": steps["The portal answers"]["now"][0]["text"]}],
    }
    assert steps["Tell the team"]["would"] == "The message above would be sent to Slack."
    assert initial_counts == (Plan.objects.count(), ApprovalRequest.objects.count(), Attempt.objects.count())


def test_dry_run_reports_why_planning_fails(scenario: Any) -> None:
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    text = PLAYBOOK.replace('cache.delete_prefix, with: {prefix: "share:"}', "database.restore, with: {}")
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=text)
    assert "connection with the database role" in dry_run.simulate(draft, scenario.incident, by=author).error


def test_dry_run_reports_invalid_input_default(scenario: Any) -> None:
    author = PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"])
    text = f"{PLAYBOOK}inputs: {{share: {{title: Share, kind: number, default: about 5}}}}\n"
    draft = lifecycle.create_draft(scenario.organisation, by=author, content=text)
    assert "Enter a number" in dry_run.simulate(draft, scenario.incident, by=author).error
