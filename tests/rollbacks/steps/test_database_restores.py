"""End-to-end database restores, with a preview or safety copy and explicit approval of the data loss."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from apps.accounts.models import Person
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.providers.registry import get_provider
from apps.rollbacks import lifecycle
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import load_plan
from apps.status_pages.updates.data_loss import draft_data_loss_update
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core

NEON_PLAYBOOK = """
version: 1
slug: neon-restore
name: Restore the database
approvals: {all_of: [cto]}
steps:
  - {name: Preview it, use: database.preview_restore, with: {name: preview-inc-1, lsn: 2/F49F000}}
  - name: It holds the old schema
    check: {use: database.preview, with: {name: preview-inc-1, lacks: v2_31_0}, within_seconds: 30}
  - {name: Restore the database, use: database.restore, with: {lsn: 2/F49F000}}
  - {name: Delete the preview, use: database.delete_preview, with: {name: preview-inc-1}}
"""
SUPABASE_PLAYBOOK = """
version: 1
slug: supabase-restore
name: Restore the project
approvals: {all_of: [cto]}
steps:
  - {name: Keep a restore point, use: database.create_restore_point, with: {name: before-inc-1}}
  - name: Restore the database
    use: database.restore_to_time
    with: {time: "TIME", restore_point: before-inc-1}
  - name: Its services are healthy
    check: {use: database.health, with: {services: [db, rest]}, within_seconds: 30}
"""


def connect_database(scenario: Scenario, slug: str) -> None:
    connection = ConnectionFactory(organisation=scenario.organisation, provider=slug, simulators=scenario.outside)
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="database", connection=connection
    )


@pytest.fixture
@shared_setup
def theo(scenario: Scenario) -> Person:
    """The CTO, who may approve a restore in production."""
    return PersonFactory(organisation=scenario.organisation, name="Theo", roles=["cto"])


def approve_with_losses(rollback: Rollback, person: Person) -> Rollback:
    """Approve the plan, accepting all losses."""
    approval_request = rollback.approval_request
    lifecycle.vote_on_run(
        rollback,
        Ballot(
            "approve",
            rollback.plan_hash,
            accepts=[*approval_request.losses, *approval_request.risks],
            confirm=approval_request.confirmation_text,
        ),
        by=person,
    )
    rollback.refresh_from_db()
    return rollback


def format_hour_ago() -> str:
    """Return the time one hour ago in the ISO format used in plans."""
    return (datetime.now(UTC) - timedelta(hours=1)).isoformat(timespec="seconds")


def test_neon_branch_is_previewed_backed_up_and_restored(scenario: Scenario, theo: Person) -> None:
    scenario.outside.update_settings("neon", operation_seconds=0.2)
    connect_database(scenario, "neon")
    rollback = scenario.propose(NEON_PLAYBOOK)
    plan = json.loads(bytes(rollback.plan.canonical))
    assert "main-before-" in plan["steps"][2]["airlock"][""]["safety_copy"]
    rollback = scenario.run(approve_with_losses(rollback, theo))
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    database_state = scenario.outside.run_action("neon", "look", organisation="motion-mavericks")
    assert "v2_31_0" not in database_state["schema"]
    assert "preview-inc-1" not in database_state["branches"]
    assert len([name for name in database_state["branches"] if name.startswith("main-before-")]) == 2
    assert [effect["kind"] for effect in scenario.outside.effects("neon")] == [
        "create_branch",
        "restore",
        "delete_branch",
    ]
    assert "between the backup and" in draft_data_loss_update(scenario.incident)  # an LSN has no known time


def test_restore_outside_retention_window_is_rejected_at_proposal(scenario: Scenario) -> None:
    connect_database(scenario, "neon")
    playbook_text = NEON_PLAYBOOK.replace("lsn: 2/F49F000", 'time: "2020-01-01T00:00:00Z"')
    with pytest.raises(InvalidInputError, match="outside the restore window"):
        scenario.propose(playbook_text)


def test_supabase_project_is_backed_up_restored_and_healthy(scenario: Scenario, theo: Person) -> None:
    scenario.outside.update_settings(
        "supabase", restore_seconds=1, restore_points=True, point_seconds=0.2, begins_after_seconds=0.5
    )
    connect_database(scenario, "supabase")
    rollback = scenario.run(
        approve_with_losses(scenario.propose(SUPABASE_PLAYBOOK.replace("TIME", format_hour_ago())), theo)
    )
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    database_state = scenario.outside.run_action("supabase", "look", organisation="motion-mavericks")
    assert "v2.31.0" not in database_state["holds"]
    assert database_state["restores"] == 1
    window = r"We restored data from a backup\. Changes made between \d.+ and \d.+ are missing\."
    assert re.fullmatch(window, draft_data_loss_update(scenario.incident))


@pytest.mark.parametrize(
    ("account", "instructions", "effects"),
    [
        ({}, ["--data-only"], ["restore"]),
        ({"pitr": False}, ["--data-only", "restore the backup of"], []),
        ({"plan": "free"}, ["--data-only", "Find your newest dump"], []),
    ],
    ids=["point-in-time", "daily", "free"],
)
def test_restore_point_playbook_finishes_on_ordinary_account(scenario, theo, account, instructions, effects):
    scenario.outside.update_settings("supabase", restore_seconds=1, **account)
    connect_database(scenario, "supabase")
    rollback = scenario.propose(SUPABASE_PLAYBOOK.replace("TIME", format_hour_ago()))
    steps = load_plan(rollback)["steps"]
    assert steps[0]["required_by"] == 2
    assert steps[1]["airlock"][""]["safety_copy"].startswith("None created by the portal")
    assert rollback.approval_request.required_permission == "approve_restores"

    rollback = scenario.run(approve_with_losses(rollback, theo))
    for position, instruction in enumerate(instructions, start=1):
        assert instruction in steps[position - 1]["instructions"]
        assert (rollback.state, scenario.outside.effects("supabase")) == ("needs_operator", [])
        requests.request_adoption(rollback, position, by=rollback.requester, reason="Done", evidence="In the vault")
        rollback = scenario.run(rollback)
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert [effect["kind"] for effect in scenario.outside.effects("supabase")] == effects


def test_neon_restore_is_manual_without_a_free_root_branch(scenario: Scenario, theo: Person) -> None:
    scenario.outside.run_action("neon", "restored", organisation="motion-mavericks", seconds_ago=60)
    connect_database(scenario, "neon")
    steps = load_plan(scenario.propose(NEON_PLAYBOOK))["steps"]
    assert [step["kind"] for step in steps] == ["action", "check", "human", "action"]
    assert "3 of 3 root branches" in steps[2]["unavailable_reason"]


def test_stuck_supabase_restore_needs_operator_and_shows_vendor_support(scenario: Scenario, theo: Person) -> None:
    scenario.outside.update_settings("supabase", restore_ends="never", restore_points=True, point_seconds=0.2)
    connect_database(scenario, "supabase")
    text = SUPABASE_PLAYBOOK.replace("TIME", format_hour_ago()).replace(
        "    use: database.restore_to_time", "    use: database.restore_to_time\n    gives_up_seconds: 2"
    )
    rollback = scenario.run(approve_with_losses(scenario.propose(text), theo))
    assert rollback.state == "needs_operator"
    assert get_provider("supabase").support in rollback.reason
    assert scenario.outside.run_action("supabase", "look", organisation="motion-mavericks")["restores"] == 1


def test_second_restore_creates_separate_restore_point(scenario: Scenario, theo: Person) -> None:
    scenario.outside.update_settings(
        "supabase", restore_seconds=0.5, restore_points=True, point_seconds=0.2, begins_after_seconds=0.2
    )
    connect_database(scenario, "supabase")
    for _ in range(2):
        rollback = scenario.run(
            approve_with_losses(scenario.propose(SUPABASE_PLAYBOOK.replace("TIME", format_hour_ago())), theo)
        )
        assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    restore_points = [
        effect["name"] for effect in scenario.outside.effects("supabase") if effect["kind"] == "create_restore_point"
    ]
    assert len(set(restore_points)) == 2
    assert {name[:-6] for name in restore_points} == {"before-inc-1-"}  # without the unique suffix


def test_api_lists_backups_for_playbook(scenario: Scenario) -> None:
    scenario.outside.update_settings("supabase", pitr=False)
    connect_database(scenario, "supabase")
    backup_playbook = SUPABASE_PLAYBOOK.replace("restore_to_time", "restore_backup").replace(
        'time: "TIME"', 'backup: "{inputs.backup}"'
    )
    text = backup_playbook.replace("steps:", "inputs: {backup: {title: Backup, kind: number}}\nsteps:", 1)
    slug = scenario.publish(text).playbook.slug
    payload = (
        make_api_client(scenario.rae)
        .get(f"/api/v1/incidents/{scenario.incident.pk}/backups", {"playbook": slug})
        .json()
    )
    # The simulator's two newest backups.
    assert [backup["reference"] for backup in payload["inputs"]["backup"]][:2] == ["4007", "4006"]
    assert payload["inputs"]["backup"][0]["created_at"].endswith("Z")
