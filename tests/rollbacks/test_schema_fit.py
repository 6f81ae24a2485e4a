"""Can the old code run on today's database? Judged over every release that goes back, and accepted by name if not."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.rule_lifecycle import make_rule
from apps.deployments.models import EnvironmentConnection
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.planning.schema_fit import Migrated, Verdict, migrated_since, migrated_since_each
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused, Unacceptable
from apps.timeline.models import Event
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import ONLY_HOSTING

ADDS = Migrated("0041", "v3", "additive", reversible=False)
CHANGES = Migrated("0042", "v3", "destructive", reversible=True, down="migrate 0041")
DESTROYS = Migrated("0043", "v2", "destructive", reversible=False)


@pytest.mark.parametrize(
    ("migrations", "steps", "fit", "met", "because"),
    [
        ((), (), "safe", True, "No migration has run since v1"),
        ((ADDS,), (), "safe", True, "v1 fits today's database. The migration since then only adds."),
        ((ADDS, CHANGES), (), "needs_database_step", False, "v1 does not fit migration 0042. It can be undone"),
        (
            (ADDS, CHANGES),
            (3,),
            "needs_database_step",
            True,
            "v1 does not fit migration 0042; step 3 of this plan changes",
        ),
        ((ADDS, CHANGES, DESTROYS), (), "blocked", False, "v1 does not fit migrations 0042 and 0043, and that cannot"),
        ((DESTROYS,), (1, 2), "blocked", True, "v1 does not fit migration 0043; steps 1 and 2 of this plan change"),
    ],
)
def test_the_worst_migration_decides_and_a_database_step_answers_it(migrations, steps, fit, met, because):
    verdict = Verdict("v1", migrations, steps)
    assert (verdict.fit, verdict.is_met, bool(verdict.loss)) == (fit, met, not met)
    assert verdict.because.startswith(because)


def test_every_release_since_the_target_counts_and_not_only_the_last(db: None) -> None:
    place = EnvironmentFactory()

    def release(version: str, hours_ago: int, *ids: str, **more: Any) -> Any:
        found = [{"id": one, "kind": "destructive", "reversible": True} for one in ids]
        return DeploymentFactory(environment=place, version=version, hours_ago=hours_ago, migrations=found, **more)

    old, target = release("v0", 9, "1"), release("v1", 8, "1", "2")
    release("v2", 7, "2", "3")
    live = release("v3", 6)
    built = release("v4", 5, "4")
    type(built).objects.filter(pk=built.pk).update(served_at=None)  # built, and never live
    assert [one.id for one in migrated_since(target, live)] == ["3"]
    assert {pk: [one.id for one in found] for pk, found in migrated_since_each([old, target], live).items()} == {
        old.pk: ["3", "2"], target.pk: ["3"]
    }  # fmt: skip
    type(built).objects.filter(pk=built.pk).update(served_at=built.deployed_at + timedelta(minutes=1))
    assert [(one.id, one.version) for one in migrated_since(target, live)] == [("4", "v4"), ("3", "v2")]


def test_what_the_releases_in_between_brought_goes_back_too(stage: Any) -> None:
    DeploymentFactory(
        environment=stage.environment, version="v2.30.5", hours_ago=50, good=False, flags=["notification-digests"],
        env_changes=[{"name": "SHARE_SIGNING_KEY_ID"}], losses=["Comments on milestones are hidden"],
    )  # fmt: skip
    DeploymentFactory(environment=stage.environment, version="v2.30.3", hours_ago=99, losses=["Long gone"])
    rollback = stage.propose()
    plan = json.loads(bytes(rollback.plan.canonical))
    assert plan["steps"][0]["parts"] == ["new-share-links", "share-signing-v2"], "an older one's may be gone by now"
    assert plan["losses"] == ["Comments on milestones are hidden"] == rollback.question.losses
    assert any("SHARE_SIGNING_KEY_ID stays as it is now" in line for line in plan["stays"])


def test_old_code_that_may_fail_starts_only_when_somebody_accepts_that_by_name(stage: Any) -> None:
    type(stage.bad).objects.filter(pk=stage.bad.pk).update(
        migrations=[{"id": "0042", "kind": "destructive", "reversible": False, "down": ""}]
    )
    rollback = stage.propose(ONLY_HOSTING)
    plan = json.loads(bytes(rollback.plan.canonical))
    loss = "v2.30.4 may fail on today's database, which stays on migration 0042"
    assert (plan["schema"]["fit"], plan["schema"]["met"], plan["losses"], plan["confirm"]) == (
        "blocked", False, [loss], "portal"
    )  # fmt: skip
    with pytest.raises(Refused):
        lifecycle.vote(rollback, by=stage.ava, decision="approve", plan_hash=rollback.plan_hash, confirm="portal")
    assert stage.approve(rollback).state == "queued"

    alone = ONLY_HOSTING.replace("only-hosting", "alone").replace("[founder, client-success-lead]", "[]")
    revision = stage.publish(alone)
    nobody = {"name": "Nobody is asked", "kinds": ["rollback.start"], "procedures": ["alone"]}
    make_rule(stage.organisation, by=SYSTEM, said=nobody)
    lifecycle.cancel(rollback, by=stage.rae, reason="The other way")
    stage.run(rollback)
    wish = proposals.prepare(stage.incident, by=stage.rae, revision=revision, target=stage.good, inputs={})
    own = proposals.propose(*wish)
    with pytest.raises(Unacceptable, match="First accept this loss"):
        lifecycle.vote(own, by=stage.rae, decision="approve", plan_hash=own.plan_hash, confirm="portal")
    assert stage.start(own).state == "queued"
    assert Event.objects.get(kind="rollback.loss_accepted").text == f"Rae accepted by name: {loss}"


def test_the_step_forward_that_the_database_needs_is_tracked_by_itself_where_a_tracker_is_connected(stage: Any) -> None:
    type(stage.bad).objects.filter(pk=stage.bad.pk).update(
        migrations=[{"id": "0042_{x}", "kind": "destructive", "reversible": False, "down": ""}]
    )
    assert len(json.loads(bytes(stage.propose(ONLY_HOSTING).plan.canonical))["steps"]) == 1
    connection = ConnectionFactory(organisation=stage.organisation, provider="linear", simulators=stage.outside)
    EnvironmentConnection.objects.create(
        organisation=stage.organisation, environment=stage.environment, role="tracker", connection=connection
    )
    stage.incident.refresh_from_db()
    rollback = stage.run(stage.approve(stage.propose(ONLY_HOSTING.replace("only-hosting", "again"))))
    assert rollback.state == "succeeded"
    assert rollback.steps.get(position=2).name == "Track the compensating migration"
    assert [effect["kind"] for effect in stage.outside.effects("linear")] == ["issue"]
    assert "0042_{x} of v2.31.0 removes or changes what older code reads" in json.dumps(stage.outside.state("linear"))


def test_a_plan_without_migrations_says_nothing_of_them_so_its_hash_stays(stage: Any) -> None:
    assert "schema" not in json.loads(bytes(stage.propose(ONLY_HOSTING).plan.canonical))
