"""Compatibility of old code with the current schema, across all reverted releases. Risks must be accepted."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.requests.ballot import Ballot
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import EnvironmentConnection
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.planning.database_steps import find_database_steps
from apps.rollbacks.planning.schema_compatibility import (
    AppliedMigration,
    SchemaVerdict,
    assess_target,
    assess_targets,
)
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING

pytestmark = pytest.mark.core

ADDITIVE = AppliedMigration("0041", "v3", "additive", reversible=False)
REVERSIBLE_DESTRUCTIVE = AppliedMigration("0042", "v3", "destructive", reversible=True, down="migrate 0041")
IRREVERSIBLE_DESTRUCTIVE = AppliedMigration("0043", "v2", "destructive", reversible=False)


@pytest.mark.parametrize(
    ("migrations", "steps", "fit", "is_met", "expected_reason"),
    [
        ((), (), "safe", True, "v1 is compatible with the current database. No migrations have run"),
        (
            (ADDITIVE,),
            (),
            "safe",
            True,
            "v1 is compatible with the current database. The only newer migration is additive.",
        ),
        (
            (ADDITIVE, REVERSIBLE_DESTRUCTIVE),
            (),
            "needs_database_step",
            False,
            "v1 is incompatible with migration 0042. The schema change is reversible",
        ),
        (
            (ADDITIVE, REVERSIBLE_DESTRUCTIVE),
            (3,),
            "needs_database_step",
            False,
            "v1 is incompatible with migration 0042. No step is known to reverse migration 0042.",
        ),
        (
            (ADDITIVE, REVERSIBLE_DESTRUCTIVE, IRREVERSIBLE_DESTRUCTIVE),
            (),
            "blocked",
            False,
            "v1 is incompatible with migrations 0042 and 0043. The schema change is irreversible.",
        ),
    ],
)
def test_worst_migration_decides(migrations, steps, fit, is_met, expected_reason):
    verdict = SchemaVerdict("v1", migrations, steps)
    assert (verdict.compatibility, verdict.is_satisfied, bool(verdict.loss)) == (fit, is_met, not is_met)
    assert verdict.because.startswith(expected_reason)


def test_migrations_of_all_releases_since_target_count(db: None) -> None:
    environment = EnvironmentFactory()

    def create_release(version: str, hours_ago: int, *ids: str, **overrides: Any) -> Any:
        migrations = [{"id": migration_id, "kind": "destructive", "reversible": True} for migration_id in ids]
        return DeploymentFactory(
            environment=environment, version=version, hours_ago=hours_ago, migrations=migrations, **overrides
        )

    oldest, target = create_release("v0", 9, "1"), create_release("v1", 8, "1", "2")
    create_release("v2", 7, "2", "3")
    live = create_release("v3", 6)
    unreleased = create_release("v4", 5, "4")
    type(unreleased).objects.filter(pk=unreleased.pk).update(served_at=None)  # built but never live
    # Migration 2 is already part of the target, and migration 4 has never run.
    assert [migration.id for migration in assess_target(target, live).migrations] == ["3"]
    assert {
        pk: [migration.id for migration in verdict.migrations]
        for pk, verdict in assess_targets([oldest, target], live).items()
    } == {oldest.pk: ["3", "2"], target.pk: ["3"]}
    # Once v4 has been live, its migration counts too.
    type(unreleased).objects.filter(pk=unreleased.pk).update(served_at=unreleased.deployed_at + timedelta(minutes=1))
    assert [(migration.id, migration.version) for migration in assess_target(target, live).migrations] == [
        ("4", "v4"),
        ("3", "v2"),
    ]


def test_plan_includes_losses_of_intermediate_releases(scenario: Any) -> None:
    DeploymentFactory(
        environment=scenario.environment,
        version="v2.30.5",
        hours_ago=50,
        good=False,
        flags=["notification-digests"],
        env_changes=[{"name": "SHARE_SIGNING_KEY_ID"}],
        losses=["Comments on milestones are hidden"],
    )
    DeploymentFactory(environment=scenario.environment, version="v2.30.3", hours_ago=99, losses=["Long gone"])
    rollback = scenario.propose()
    plan = json.loads(bytes(rollback.plan.canonical))
    assert plan["steps"][0]["parts"] == ["new-share-links", "share-signing-v2"], (
        "only the live release's flags are turned off"
    )
    assert plan["losses"] == ["Comments on milestones are hidden"] == rollback.approval_request.losses
    assert any("SHARE_SIGNING_KEY_ID is reverted only until the next build" in line for line in plan["stays"])


def test_restoring_a_flag_is_not_a_database_step() -> None:
    steps: Any = [
        {"position": 1, "kind": "action", "role": "flags", "action": "restore_targeting", "risk": "disruptive"},
        {"position": 2, "kind": "action", "role": "database", "action": "restore", "risk": "destructive"},
        {"position": 3, "kind": "action", "role": "backend", "action": "import_snapshot", "risk": "destructive"},
    ]
    assert find_database_steps(steps) == (2, 3)


@pytest.mark.parametrize("action", ["pause", "unpause"])
def test_pausing_the_database_reverses_no_migration(action):
    steps = [{"position": 1, "kind": "action", "role": "database", "action": action, "risk": "disruptive"}]
    assert find_database_steps(steps) == ()


def test_incompatible_rollback_requires_explicit_loss_acceptance(scenario: Any) -> None:
    type(scenario.bad).objects.filter(pk=scenario.bad.pk).update(
        migrations=[{"id": "0042", "kind": "destructive", "reversible": False, "down": ""}]
    )
    rollback = scenario.propose(ONLY_HOSTING)
    plan = json.loads(bytes(rollback.plan.canonical))
    loss = "v2.30.4 may fail against the current database, which still has migration 0042 applied"
    assert (plan["schema"]["fit"], plan["schema"]["met"], plan["losses"], plan["confirm"]) == (
        "blocked",
        False,
        [loss],
        "portal",
    )
    # Approvers must accept the risk.
    with pytest.raises(ApplicationError):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash, confirm="portal"), by=scenario.ava)
    assert scenario.approve(rollback).state == "queued"

    # If no approval is required, the requester must accept it instead.
    no_approval_playbook = ONLY_HOSTING.replace("only-hosting", "alone").replace("[founder, client-success-lead]", "[]")
    revision = scenario.publish(no_approval_playbook)
    no_approval_rule = {"name": "No approval", "kinds": ["rollback.start"], "playbooks": ["alone"]}
    create_rule(scenario.organisation, by=SYSTEM, rule_input=no_approval_rule)
    lifecycle.cancel(rollback, by=scenario.rae, reason="The other way")
    scenario.run(rollback)
    prepared = proposals.prepare(scenario.incident, by=scenario.rae, revision=revision, target=scenario.good, inputs={})
    self_started = proposals.propose(*prepared)
    with pytest.raises(InvalidInputError, match="Accept this first"):
        lifecycle.vote_on_run(
            self_started, Ballot("approve", self_started.plan_hash, confirm="portal"), by=scenario.rae
        )
    assert scenario.start(self_started).state == "queued"
    assert Event.objects.get(kind="rollback.risk_accepted").text == f"Rae accepted a risk: {loss}"


def test_compensating_migration_is_tracked_when_tracker_is_connected(scenario: Any) -> None:
    type(scenario.bad).objects.filter(pk=scenario.bad.pk).update(
        # The braces check that the ID is not treated as a placeholder.
        migrations=[{"id": "0042_{x}", "kind": "destructive", "reversible": False, "down": ""}]
    )
    assert len(json.loads(bytes(scenario.propose(ONLY_HOSTING).plan.canonical))["steps"]) == 1
    connection = ConnectionFactory(organisation=scenario.organisation, provider="linear", simulators=scenario.outside)
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="tracker", connection=connection
    )
    scenario.incident.refresh_from_db()
    rollback = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING.replace("only-hosting", "again"))))
    assert rollback.state == "succeeded"
    assert rollback.steps.get(position=2).name == "Create an issue for the compensating migration"
    assert [effect["kind"] for effect in scenario.outside.effects("linear")] == ["issue"]
    assert "0042_{x} from v2.31.0 is a breaking change for older code" in json.dumps(scenario.outside.state("linear"))


def test_plan_without_evidence_omits_schema_key_to_keep_hash_stable(scenario: Any) -> None:
    assert "schema" not in json.loads(bytes(scenario.propose(ONLY_HOSTING).plan.canonical))
