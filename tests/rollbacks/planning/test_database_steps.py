"""A step clears a migration's risk only if it is known to reverse that migration."""

import json
from datetime import UTC, datetime, timedelta

import pytest

from apps.deployments.models import EnvironmentConnection
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.schema_compatibility import AppliedMigration, SchemaVerdict
from apps.rollbacks.planning.steps import sketch_steps
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.schema_conflicts import RISK, choose, migrate_with_live_release, publish_restore_playbook

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
VERDICT = SchemaVerdict(
    "v1",
    (
        AppliedMigration("0043_b", "v3", "destructive", reversible=True, released_at=NOON),
        AppliedMigration("0042_a", "v2", "destructive", reversible=False, released_at=NOON - timedelta(hours=3)),
    ),
)
HEADER = """\
version: 1
slug: revert
name: Revert
approvals: {any_of: [founder]}
inputs: {value: {title: Value, required: true}}
"""
SWITCH = "use: hosting.rollback, with: {deployment: x}"
SCRIPT = "use: database.run_script, with: {script: ANALYZE}"
WORKFLOW = "use: code.dispatch_workflow, with: {workflow: database.yml}"
CHECK = "check: {use: data.migration_reverted, with: {migration: 0043_b}}"
BOTH = ["0043_b", "0042_a"]


def build_playbook(*steps):
    return HEADER + "steps:\n" + "".join(f"  - {{name: Step {index}, {step}}}\n" for index, step in enumerate(steps))


def restore(time):
    return f"use: database.restore, with: {{time: '{time}'}}"


def assess(*steps, **inputs):
    values = {f"inputs.{name}": value for name, value in inputs.items()}
    return VERDICT.with_steps(sketch_steps(parse(build_playbook(*steps)), values))


@pytest.mark.parametrize(
    ("steps", "remaining"),
    [
        ([SCRIPT], BOTH),
        ([f"{SCRIPT}, reverses_migrations: [0043_b]"], ["0042_a"]),
        ([f"{WORKFLOW}, reverses_migrations: ['42', 0043_b.sql]"], []),
        (["manual: Migrate., reverses_migrations: [0042_a, 0043_b]"], []),
        ([f"{SCRIPT}, reverses_migrations: [0044_c]"], BOTH),
        ([f"{SCRIPT}, reverses_migrations: [0043_b], on_failure: continue"], BOTH),
        ([SWITCH, WORKFLOW, CHECK], ["0042_a"]),
        ([SWITCH, WORKFLOW, CHECK.replace("reverted", "taken_back")], ["0042_a"]),
        ([SWITCH, WORKFLOW, CHECK.replace("reverted", "applied")], BOTH),
        ([SWITCH, WORKFLOW, f"{CHECK}, on_failure: continue"], BOTH),
        ([CHECK, SWITCH], ["0042_a"]),
        ([SWITCH, CHECK], BOTH),
        ([restore("2026-03-01T08:00:00Z")], []),
        ([restore("2026-03-01T11:30:00Z")], ["0042_a"]),
        ([restore("2026-03-01T11:59:00Z")], BOTH),
        ([restore("2026-03-01T08:00:00-05:00")], BOTH),
        (["use: database.restore, with: {lsn: 2/F49F000}"], BOTH),
        (["use: database.preview_restore, with: {time: '2026-03-01T08:00:00Z'}"], BOTH),
        ([restore("2026-03-01T08:00:00Z"), restore("2026-03-01T13:00:00Z")], BOTH),
        ([f"{SCRIPT}, reverses_migrations: [0043_b]", "manual: Restore., restores_database: true"], BOTH),
    ],
)
def test_risk_names_the_migrations_that_no_step_reverses(steps, remaining):
    verdict = assess(*steps)
    assert verdict.incompatible_names == remaining
    assert verdict.is_satisfied == verdict.may_be_resolved == (not remaining)
    assert [name for name in BOTH if name in verdict.loss] == remaining


def test_ambiguous_prefix_reverses_nothing():
    migrations = tuple(AppliedMigration(name, "v2", "destructive", reversible=True) for name in ("0042_a", "0042_b"))
    steps = sketch_steps(parse(build_playbook(f"{SCRIPT}, reverses_migrations: ['0042']")), {})
    assert SchemaVerdict("v1", migrations).with_steps(steps).incompatible_names == ["0042_a", "0042_b"]


@pytest.mark.parametrize(("action", "remaining"), [("restore_snapshot", ["0042_a"]), ("restore_preserved", BOTH)])
def test_backup_is_dated_by_its_provider(action, remaining):
    [step] = sketch_steps(parse(build_playbook(f"use: database.{action}")), {})
    step["airlock"] = {"": {"lost_from": "2026-03-01T10:00:00+00:00"}}
    assert VERDICT.with_steps([step]).incompatible_names == remaining


@pytest.mark.parametrize(
    "step",
    [
        f"{SCRIPT}, reverses_migrations: ['{{inputs.value}}']",
        CHECK.replace("0043_b", "'{inputs.value}'"),
        restore("{inputs.value}"),
    ],
)
def test_missing_input_keeps_the_risk_but_may_resolve_it(step):
    assert (assess(step).is_satisfied, assess(step).may_be_resolved) == (False, True)
    assert not assess(step, value="2026-03-01T13:00:00Z").may_be_resolved


def test_list_input_names_several_migrations():
    assert assess(f"{SCRIPT}, reverses_migrations: ['{{inputs.value}}']", value=BOTH).is_satisfied


def test_declaration_is_content_only_if_it_is_set():
    steps = to_document(parse(build_playbook(SCRIPT, f"{SCRIPT}, reverses_migrations: [0043_b]")))["steps"]
    assert ["reverses_migrations" in step for step in steps] == [False, True]


@pytest.mark.parametrize("step", [CHECK, "use: chat.post, with: {text: Done}"])
def test_step_that_changes_nothing_cannot_declare_a_reversal(step):
    with pytest.raises(InvalidPlaybookError, match="reverses_migrations"):
        parse(build_playbook(f"{step}, reverses_migrations: [0043_b]"))


def connect_tracker(scenario):
    connection = ConnectionFactory(organisation=scenario.organisation, provider="linear", simulators=scenario.outside)
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="tracker", connection=connection
    )
    scenario.incident.refresh_from_db()


def test_restore_that_may_follow_the_migration_is_not_recommended_but_stays_usable(scenario):
    migrate_with_live_release(scenario)
    PersonFactory(organisation=scenario.organisation, roles=["cto"])
    revision = publish_restore_playbook(scenario, offset=-timedelta(minutes=10))
    connect_tracker(scenario)
    assert choose(scenario).recommended is None
    plan = load_plan(scenario.propose(revision.content.replace("slug: restore", "slug: again")))
    assert plan["schema_risk"] == RISK.removesuffix(".").replace("still has", "may still have")
    assert "0042_drop_note" in json.dumps(plan["steps"][-1]["parameters"])
    assert plan["steps"][-1]["action"] == "create_issue"


@pytest.mark.parametrize(("name", "is_reversed"), [("0042_drop_note", True), ("0041_other", False)])
def test_down_migration_is_recommended_and_its_input_decides_the_risk(scenario, name, is_reversed):
    migrate_with_live_release(scenario)
    connect_tracker(scenario)
    text = ONLY_HOSTING.replace("steps:", "inputs: {migration: {title: Migration, required: true}}\nsteps:")
    text += "  - {name: Revert, manual: 'Revert {inputs.migration}.', reverses_migrations: ['{inputs.migration}']}\n"
    scenario.publish(text.replace("only-hosting", "revert"))
    assert choose(scenario).recommended.playbook == "revert"

    plan = load_plan(scenario.propose(text, migration=name))
    assert plan["schema"]["met"] is is_reversed
    assert ("schema_risk" in plan, plan["steps"][-1].get("action") == "create_issue") == (not is_reversed,) * 2
    assert ("Step 2 declares that it reverses 0042_drop_note." in plan["schema"]["because"]) is is_reversed
