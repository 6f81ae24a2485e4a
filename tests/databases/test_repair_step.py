"""A schema repair as a step of a plan: who may start it, what it does to a real database, and how it fails."""

from dataclasses import replace

import psycopg
import pytest

from apps.accounts.models import Role
from apps.approvals.models import Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import list_statements
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError
from apps.databases import reading
from apps.databases.schedule import get_due_sources
from apps.deployments.models import Environment
from apps.releases.targets import list_targets
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import data_loss
from apps.rollbacks.outcomes.step_outcomes import summarise_outcomes
from apps.rollbacks.planning import SchemaConflict, cache, repair_step
from apps.rollbacks.planning.plan_types import load_plan, parse_plan
from apps.rollbacks.planning.schema_compatibility import assess_target
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.adapters.support import databases
from tests.approvals.baseline import approve_configuration
from tests.client.support.command_line import run_cli
from tests.databases.conftest import DATABASE_NAME, DROP_NOTE, REQUIRE_CURRENCY
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli", "scenario"]

OLD_INSERT = "INSERT INTO orders (id, state) VALUES (6, 'open')"
SQL = 'ALTER TABLE "public"."orders" ALTER COLUMN "currency" DROP NOT NULL;'
EFFECT = "Rows that v2.31.0 writes can have NULL in orders.currency, which newer code may not expect"
NO_APPROVAL_PLAYBOOK = ONLY_HOSTING.replace("[founder, client-success-lead]", "[]")


@pytest.fixture(autouse=True)
def cto(scenario, monkeypatch):
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    return PersonFactory(organisation=scenario.organisation, roles=["cto"])


def prepare(scenario, playbook=NO_APPROVAL_PLAYBOOK, **options):
    revision = scenario.publish(playbook)
    return proposals.prepare(
        scenario.incident,
        by=scenario.rae,
        revision=revision,
        target=scenario.bad,
        inputs={},
        reason="Chosen by the test",
        **{"repair_schema": True, **options},
    )


def approve(rollback, person):
    request = rollback.approval_request
    ballot = Ballot("approve", rollback.plan_hash, accepts=list_statements(request), confirm=request.confirmation_text)
    lifecycle.vote_on_run(rollback, ballot, by=person)
    rollback.refresh_from_db()
    return rollback


def waive_approval(scenario):
    Rule.objects.filter(organisation=scenario.organisation).update(active=False)
    approve_configuration()
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": "P1 starts at once", "severities": ["P1"]})


def post_proposal(scenario, person, **fields):
    body = {"playbook": "only-hosting", "target": "v2.31.0", "reason": "Test", "repair_schema": True, **fields}
    url = f"/api/v1/incidents/{scenario.incident.pk}/rollbacks"
    return make_api_client(person).post(url, body, content_type="application/json")


def test_approved_step_lets_the_old_code_insert(scenario, release_with, postgres, cto, run_cli):
    release_with(REQUIRE_CURRENCY, role="database")
    replaced = Environment.objects.get(pk=scenario.environment.pk).live
    rollback = proposals.propose(*prepare(scenario))
    plan = load_plan(rollback)
    assert [step["action"] for step in plan["steps"]] == ["run_verified_script", "rollback"]
    assert plan["steps"][0]["parameters"]["script"] == SQL
    assert (plan["schema"]["met"], plan["schema"]["repair"]["step"], plan["risks"]) == (True, 1, [EFFECT])
    assert plan["losses"] == []
    assert rollback.title == "Roll back portal production to v2.31.0"
    assert proposals.prepare_replan(rollback, by=scenario.rae).draft.steps == plan["steps"]
    with pytest.raises(psycopg.errors.NotNullViolation):
        postgres.migrate(OLD_INSERT)

    rollback = approve(rollback, cto)
    scenario.run(rollback, until=lambda run: run.steps.get(position=1).state == "succeeded")
    assert get_due_sources().exists()
    assert scenario.run(rollback).state == "succeeded"
    postgres.migrate(OLD_INSERT)
    reading.read_due()
    assert not assess_target(scenario.bad, replaced).changes
    assert not assess_target(replaced, scenario.bad).breaking_changes
    page = sign_in(scenario.rae).get(rollback.get_absolute_url()).content.decode()
    assert "data-schema-repaired" in page
    assert "SET NOT NULL" in page
    assert "#schema" in run_cli(scenario.rae, "watch", rollback.reference)[1]


def test_held_lock_stops_the_run_before_the_switch(scenario, release_with, postgres, cto, monkeypatch):
    monkeypatch.setattr(repair_step, "LOCK_TIMEOUT_SECONDS", 0.01)
    release_with(REQUIRE_CURRENCY, role="database")
    rollback = approve(proposals.propose(*prepare(scenario)), cto)
    with databases.connect_to(DATABASE_NAME) as session, session.transaction():
        session.execute("SELECT FROM orders")
        scenario.run(rollback)
    repair, switch = rollback.steps.all()
    assert (rollback.state, switch.state, switch.attempts.count()) == ("needs_operator", "pending", 0)
    assert "lock timeout" in repair.message
    assert summarise_outcomes([repair, switch]).not_applied == [1, 2]
    with pytest.raises(psycopg.errors.NotNullViolation):
        postgres.migrate(OLD_INSERT)


@pytest.mark.core
def test_remaining_change_must_still_be_accepted(scenario, release_with):
    release_with(
        f'{REQUIRE_CURRENCY}; {DROP_NOTE}; ALTER TABLE orders RENAME currency TO "{{target.version}}"', "database"
    )
    plan = parse_plan(prepare(scenario).draft.canonical)
    assert plan["steps"][0]["parameters"]["script"] == SQL.replace("currency", "{target.version}")
    assert (plan["schema"]["met"], plan["schema"]["repair"]["is_complete"]) == (False, False)
    assert "v2.31.0 may fail against the current database, which has changes to orders.note" in plan["losses"]


def test_accepted_schema_risk_is_not_reported_as_lost_data(scenario, release_with):
    release_with(DROP_NOTE, role="database")
    rollback = proposals.propose(*prepare(scenario, ONLY_HOSTING, repair_schema=False))
    assert rollback.approval_request.losses
    approve(rollback, scenario.ava)
    approve(rollback, scenario.cleo)
    assert scenario.run(rollback).state == "succeeded"
    assert data_loss.get_losses(data_loss.prefetch_loss_data(Rollback.objects.all()).get()) == []
    assert not data_loss.alias_lost_data(Rollback.objects.all()).filter(lost_data=True).exists()
    assert data_loss.list_loss_statuses(rollback.steps.all(), load_plan(rollback)) == []


def test_approvers_of_the_repair_are_predicted_when_planning_times_out(scenario, release_with):
    release_with(REQUIRE_CURRENCY, role="database")
    preview = ProposalPreview.from_draft(*prepare(scenario))
    assert replace(preview, draft=None).policy.required_approvers == preview.policy.required_approvers


def test_plan_without_the_step_says_that_it_runs_no_sql(scenario, release_with):
    release_with(REQUIRE_CURRENCY, role="database")
    rollback = proposals.propose(*prepare(scenario, repair_schema=False))
    assert "data-repair-omitted" in sign_in(scenario.rae).get(rollback.get_absolute_url()).content.decode()


def test_repair_never_runs_without_a_second_person(scenario, release_with):
    release_with(REQUIRE_CURRENCY, role="database")
    waive_approval(scenario)
    for option in ("automatic", "is_unattended_drill"):
        with pytest.raises(ApplicationError) as error:
            prepare(scenario, **{option: True})
        assert error.value.code == "repair_unavailable"

    for slug in Role.objects.filter(organisation=scenario.organisation).values_list("slug", flat=True):
        person = PersonFactory(organisation=scenario.organisation, roles=[slug])
        response = post_proposal(scenario, person, accepts=[EFFECT], confirm="portal")
        if response.status_code == 201:
            with pytest.raises(ApplicationError):
                approve(Rollback.objects.get(pk=response.json()["id"]), person)
    assert set(Rollback.objects.values_list("state", flat=True)) == {"awaiting_approval"}


def test_repair_needs_a_vote_outside_production(scenario, release_with, monkeypatch):
    release_with(REQUIRE_CURRENCY, role="database")
    Environment.objects.filter(pk=scenario.environment.pk).update(kind="staging")
    scenario.incident.environment.refresh_from_db()
    monkeypatch.setattr(cache, "get_production_roles", lambda environment: frozenset())  # it was production before
    waive_approval(scenario)
    assert prepare(scenario, repair_schema=False).draft.policy_decision.needs_no_approval
    assert prepare(scenario).draft.policy_decision.name == repair_step.POLICY_NAME


@pytest.mark.parametrize(("role", "scripts"), [("database", "off"), ("data", "on")])
def test_sql_is_only_shown_where_scripts_are_not_allowed(scenario, release_with, monkeypatch, role, scripts):
    monkeypatch.setenv("SQL_SCRIPTS", scripts)
    release_with(REQUIRE_CURRENCY, role)
    scenario.publish(NO_APPROVAL_PLAYBOOK)
    response = post_proposal(scenario, scenario.rae)
    assert (response.status_code, response.json()["code"]) == (422, "repair_unavailable")
    path = "services/portal/environments/production/schema"
    report = make_api_client(scenario.rae).get(f"/api/v1/{path}?target=v2.31.0").json()
    assert SQL in report["schema"]["repair"]["sql"]
    assert report["repair_blocker"]
    browser = sign_in(scenario.rae)
    for url in (report["html_url"], f"/rollbacks/new/?incident={scenario.incident.pk}"):
        page = browser.get(url, {"incident": scenario.incident.pk, "target": scenario.bad.pk}).content.decode()
        assert "data-repair-blocker" in page
        assert "DROP NOT NULL" in page


def test_form_and_command_line_add_the_step(scenario, release_with, run_cli):
    release_with(REQUIRE_CURRENCY, role="database")
    scenario.publish(NO_APPROVAL_PLAYBOOK)
    browser = sign_in(scenario.rae)
    data = {"incident": scenario.incident.pk, "playbook": "only-hosting", "target": scenario.bad.pk, "reason": "Test"}
    assert 'name="repair_schema"' in browser.get("/rollbacks/new/", data).content.decode()
    browser.post("/rollbacks/new/", data)
    browser.post("/rollbacks/new/", {**data, "repair_schema": "on"})
    arguments = ("--playbook", "only-hosting", "--target", "v2.31.0", "--reason", "Test", "--repair-schema")
    assert SQL in run_cli(scenario.rae, "propose", *arguments)[1]
    runs = Rollback.objects.order_by("number")
    assert [load_plan(run)["schema"]["repair"]["step"] for run in runs] == [None, 1, 1]


@pytest.mark.parametrize("sql", [REQUIRE_CURRENCY, f"{REQUIRE_CURRENCY}; {DROP_NOTE}"], ids=["complete", "partial"])
def test_rollback_with_a_repair_is_recommended_only_if_no_risk_remains(scenario, release_with, sql):
    release_with(sql, "database")
    environment = scenario.incident.environment
    target = next(row for row in list_targets(environment, query_host=False) if row.deployment == scenario.bad)
    conflict = SchemaConflict(environment, target, assess_target(scenario.bad, environment.live))
    if DROP_NOTE in sql:
        assert conflict.recommended is None
    else:
        params = {"target": str(scenario.bad.pk), "playbook": "quick-rollback", "repair_schema": "on"}
        assert conflict.recommended.form_params == params
