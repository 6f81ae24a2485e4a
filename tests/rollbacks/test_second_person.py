"""One person alone never changes production, whatever a playbook says or an environment is called."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from django.db import DatabaseError

from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import vote
from apps.approvals.rule_lifecycle import make_rule
from apps.deployments import lifecycle as services
from apps.deployments.models import Environment
from apps.deployments.production.account_history import release_place
from apps.drills import lifecycle as drills
from apps.incidents import lifecycle
from apps.providers.connections.target_accounts import accounts_of
from apps.providers.models import Connection
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import approval_rules
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from apps.timeline.ids import new_id
from rollback_portal.sdk.account_identity.account import any_same
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Stage

BACK = '{name: Put it back, use: hosting.rollback, with: {deployment: "{target.reference}"}}'
ALONE = f"""
version: 1
slug: alone
name: Alone
approvals: {{all_of: []}}
steps:
  - {BACK}
"""
WAYS = {
    "nobody": ALONE,
    "nobody at this severity": ALONE.replace("{all_of: []}", "{any_of: [cto], by_severity: {P1: {all_of: []}}}"),
    "forward": ALONE.replace("name: Alone", "name: Alone\nkind: forward").replace(
        "hosting.rollback", "hosting.promote"
    ),
    "a redeployment": ALONE.replace("hosting.rollback", "hosting.redeploy"),
    "flags": ALONE.replace(BACK, "{name: Off, use: flags.flags_off, with: {flags: [new-share-links]}}"),
    "a gate that is left out": ALONE.replace(
        f"  - {BACK}",
        f"  - {{name: Agree, approvals: {{all_of: [cto]}}, only_if: incident.severity is P0}}\n  - {BACK}",
    ),
}
TELLS = ALONE.replace(BACK, "{name: Tell the team, use: chat.post, with: {text: We look at it.}}")


def rule(stage: Stage, **said: Any) -> None:
    """Let the organisation have a rule about starts, and somebody in each role that it names."""
    for role in said.get("all_of", []):
        PersonFactory(organisation=stage.organisation, roles=[role])
    make_rule(stage.organisation, by=SYSTEM, said={"kinds": ["rollback.start"], **said})


def elsewhere(stage: Stage, connection: Connection, *, kind: str = "staging", service: Any = None) -> Environment:
    """Return another environment with a release to go back to, which reaches what the connection does."""
    place = EnvironmentFactory(
        service=service or stage.environment.service, name="twin", kind=kind, connections={"hosting": connection}
    )
    for hours, release in ((9, stage.good), (1, stage.bad)):
        DeploymentFactory(
            environment=place, reference=release.reference, version=release.version, hours_ago=hours, good=hours == 9
        )
    place.refresh_from_db()
    return place


def propose_in(stage: Stage, place: Environment, text: str = ALONE) -> Rollback:
    """Propose a rollback there, as rae."""
    incident = lifecycle.declare(
        stage.organisation, by=stage.rae, title="Twin", severity="P1", service=place.service, environment=place
    )
    target = place.deployments.get(good=True)
    wish, draft = proposals.prepare(incident, by=stage.rae, revision=stage.publish(text), target=target, inputs={})
    return proposals.propose(wish, draft)


def production(stage: Stage) -> Connection:
    """Return the connection to production's hosting."""
    return stage.environment.connections.get(role="hosting").connection


@pytest.mark.parametrize("way", WAYS)
def test_a_playbook_cannot_let_one_person_change_production(stage: Stage, way: str) -> None:
    rollback = stage.propose(WAYS[way])
    assert rollback.state == "awaiting_approval"
    said = json.loads(bytes(rollback.plan.canonical))["approvals"]
    assert "founder" in said["any_of"], "whoever may approve there is asked"
    assert "“What changes production needs a second person” asks for it" in said["because"]
    assert approval_rules.why_outdated(rollback) == ""


def test_it_is_told_before_the_plan_is_made(stage: Stage) -> None:
    revision = stage.publish(ALONE)
    definition = proposals.definition_of(revision)
    assert not approval_rules.expected(stage.incident, definition, revision.number, {}).nobody


def test_a_rule_of_the_organisation_may_say_that_nobody_is_asked(stage: Stage) -> None:
    rule(stage, name="P1 starts at once", severities=["P1"])
    assert stage.start(stage.propose(ALONE)).state == "queued"


def test_whom_the_organisation_names_is_asked_where_the_playbook_asks_nobody(stage: Stage) -> None:
    rule(stage, name="The CTO", all_of=["cto"])
    rollback = stage.propose(ALONE)
    assert (rollback.state, rollback.question.rule["all_of"]) == ("awaiting_approval", ["cto"])


def test_what_only_tells_needs_nobody(stage: Stage) -> None:
    assert stage.propose(TELLS).state == "queued"


@pytest.mark.parametrize("way", ["its connection", "another connection", "another service"])
def test_production_under_another_name_is_production(stage: Stage, way: str) -> None:
    rule(stage, name="Staging is free", environment_kinds=["staging"])
    rule(stage, name="Production has its people", environment_kinds=["production"], all_of=["cto"])
    known = production(stage)
    second = way == "another connection"
    connection = ConnectionFactory(organisation=stage.organisation, simulators=stage.outside) if second else known
    service = ServiceFactory(organisation=stage.organisation) if way == "another service" else None
    rollback = propose_in(stage, elsewhere(stage, connection, service=service))
    assert (rollback.state, rollback.question.rule["all_of"]) == ("awaiting_approval", ["cto"])
    [why] = [one["text"] for one in rollback.plan.findings if "counts as a change to production" in one["text"]]
    assert why.startswith("Step 1 in portal twin changes what portal production uses.") or service


@pytest.mark.parametrize("kind", ["Prod", "live", "PRODUCTION"])
def test_a_kind_that_nobody_knows_is_production(stage: Stage, kind: str) -> None:
    own = ConnectionFactory(
        organisation=stage.organisation, base_url=production(stage).base_url, settings={"project_id": "prj_other"}
    )
    assert not any_same(accounts_of(own), accounts_of(production(stage)))
    place = elsewhere(stage, own, kind="staging")
    Environment.objects.filter(pk=place.pk).update(kind=kind)  # an earlier version took any word
    place.refresh_from_db()
    assert propose_in(stage, place).state == "awaiting_approval"


def test_what_production_reached_once_stays_production_until_two_people_release_it(stage: Stage) -> None:
    known = production(stage)
    place = elsewhere(stage, known)
    services.change_environment(stage.environment, by=SYSTEM, connections={"hosting": None})
    assert propose_in(stage, place).state == "awaiting_approval"
    admin = PersonFactory(organisation=stage.organisation, name="Adi", roles=["admin"])
    assert not release_place(known, by=admin)
    assert propose_in(stage, place).state == "awaiting_approval"
    question = Question.objects.get(kind="control.change")
    vote(question, by=stage.ava, decision="approve", content_hash=question.content_hash)
    assert propose_in(stage, place).state == "queued", "staging on an account of its own begins at once"


def test_a_drill_does_not_reach_production_by_a_second_connection(stage: Stage) -> None:
    second = ConnectionFactory(organisation=stage.organisation, simulators=stage.outside)
    place = elsewhere(stage, second)
    with pytest.raises(Refused, match="would change production"):
        drills.start(stage.publish(ALONE).playbook, by=stage.rae, environment=place)


def test_postgres_lets_nobody_begin_alone_either(stage: Stage) -> None:
    rule(stage, name="P1 starts at once", severities=["P1"])
    wish, draft = proposals.prepare(
        stage.incident, by=stage.rae, revision=stage.publish(ALONE), target=stage.good, inputs={}
    )
    excused = json.loads(draft.canonical)["production"]["excused_by"]
    forged = replace(draft, canonical=draft.canonical.replace(excused.encode(), b"no-rule"))
    with pytest.raises(DatabaseError, match="Nobody else has agreed to change production"):
        stage.start(proposals.propose(wish, forged))
    assert stage.start(proposals.propose(replace(wish, rollback_id=new_id()), draft)).state == "queued"
