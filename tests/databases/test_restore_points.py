"""Restoring a Compose project's database with its release: which point, who approves, failures and Undo."""

from dataclasses import asdict, replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Role
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError
from apps.databases.models import PointCatalogue, SchemaSource
from apps.databases.restore_points import find_fitting_point
from apps.deployments.models import Environment
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.playbooks.library import get_definition
from apps.readiness.checks import backup
from apps.readiness.context import CheckContext
from apps.rollbacks import proposals
from apps.rollbacks.groups import proposals as group_proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import data_loss
from apps.rollbacks.planning import cache, predict_automatic_refusal, restore_steps
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.proposals.undo import withdraw_obsolete_undos
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.recovery_protocol import ENABLE_RESTORE_POINTS_COMMAND, TAKE_RESTORE_POINT_COMMAND
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.support.break_glass import enable_break_glass
from tests.client.support.command_line import run_cli
from tests.databases.compose_host import PLAYBOOK, connect_host, create_team, get_run, team, unconnected_team
from tests.databases.restore_requests import NAMED_RESTORE, NEW_DATA, get_error_code, get_page, list_actions
from tests.deployments.factories import EnvironmentFactory
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli", "team", "unconnected_team"]

OLD_DATA = {"orders": ["before"], "sessions": []}
FORWARD = PLAYBOOK.replace("only-hosting", "forward\nkind: forward").replace("hosting.rollback", "hosting.promote")


def get_form(team, version, **query):
    selection = {"incident": team.incident.pk, "playbook": "only-hosting", "target": team.get_release(version).pk}
    return get_page(team.commander, "/rollbacks/new/", **selection, **query)


def list_losses(run):
    return data_loss.get_losses(data_loss.prefetch_loss_data(Rollback.objects.filter(pk=run.pk)).get())


def fail_restore(team, failure):
    team.host.failure = failure
    run = team.approve_and_run(team.propose())
    assert run.state == "needs_operator"
    return run


def retry(team, run):
    assert team.post(f"/rollbacks/{run.pk}/steps/1/retry", reason="Try again").status_code == 202
    return team.advance(run)


def cancel(team, run):
    team.post(f"/rollbacks/{run.pk}/cancellation", reason="It does not work")
    run = team.advance(run)
    assert run.state == "cancelled"
    return run


def roll_back_and_make_worse(team):
    run = team.approve_and_run(team.propose(restore_database=False))
    outcome = RunOutcome(OutcomeVerdict.WORSE, "Every page failed.")
    Rollback.objects.filter(pk=run.pk).update(stored_outcome=asdict(outcome), is_being_assessed=True)
    return run


@pytest.mark.core
def test_one_plan_restores_code_and_data_and_undo_swaps_back(team):
    team.break_production()
    run = team.propose()
    plan = load_plan(run)
    binding = {"deployment": "v1", "point": "p1", "checksum": "sum1", "live_release": "v2", "previous_restore": ""}
    assert [step["parameters"] for step in plan["steps"]] == [binding]
    assert run.title.startswith("Return Shop production to v1 and its database to ")
    assert (len(plan["losses"]), plan["confirm"], plan["schema"]["met"]) == (1, "shop", True)
    assert "schema_risk" not in plan
    assert "sessions" in plan["avoided_schema_risk"]
    assert "Volumes and databases are not rolled back." not in plan["stays"]
    assert [row.get("code") for row in run.plan.findings].count(restore_steps.FINDING_CODE) == 2
    team.sync()
    assert (team.host.report.good_release, team.host.report.kept_points) == ("v1", ["p1"])

    run = team.approve_and_run(run)
    assert (run.state, team.host.tables, team.environment.live.version) == ("succeeded", OLD_DATA, "v1")
    assert team.get_release("v2").rolled_back_by
    assert [block.reference for block in team.environment.fix_blocks] == [run.reference]
    assert list_losses(run) == plan["losses"]
    assert "shop_before_p2" in run.steps.get().message
    assert team.host.report.kept_points == []
    source = SchemaSource.objects.get()
    assert (len(source.recent_changes), source.applied_repairs) == (1, [])  # only the migration
    page = get_page(team.commander, run.get_absolute_url())
    assert "data-safety-copy" in page
    assert f"/rollbacks/{run.pk}/undo" in page

    team.host.tables["orders"].append("meanwhile")
    undo = get_run(team.request_undo(run))
    assert list_actions(undo) == ["restore_release"]
    assert team.vote(undo, team.lead).json()["state"] == "awaiting_approval"
    assert withdraw_obsolete_undos() == 0
    undo = team.approve_and_run(undo)
    assert (undo.state, team.host.tables, team.environment.live.version) == ("succeeded", NEW_DATA, "v2")
    assert team.host.contents["p3"]["orders"] == ["before", "meanwhile"]
    assert team.environment.fix_blocks == []
    assert len(SchemaSource.objects.get().recent_changes) == 1
    assert get_error_code(team.request_undo(run)) == "undo_unavailable"
    team.mark_bad("v2")
    assert team.get_next_step().advice == "deploy_fix"

    assert team.approve_and_run(team.propose()).state == "succeeded"
    assert (team.host.tables, team.host.swap_count) == (OLD_DATA, 3)


def test_next_step_is_the_same_for_every_reader_and_the_form_selects_nothing(team, run_cli):
    team.break_production()
    step = team.get_next_step()
    assert (step.advice, step.title) == ("restore_database", "Restore the database with v1")
    assert "restore_database=on" in get_page(team.commander, team.incident.get_absolute_url())
    readiness = make_api_client(team.commander).get("/api/v1/services/shop/environments/production/readiness").json()
    assert (readiness["next_step"]["title"], readiness["next_step"]["target"]["version"]) == (step.title, "v1")
    assert "--restore-database" in run_cli(team.commander, "readiness", scopes=("read",))[1]

    assert 'name="restore_database">' in get_form(team, "v1")
    page = get_form(team, "v1", restore_database="on")
    assert 'name="restore_database" checked' in page
    assert not any(marker in page for marker in ("data-blocker", "data-schema-notice", "may fail against"))
    form = {"incident": team.incident.pk, "playbook": "only-hosting", "target": team.get_release("v1").pk}
    browser = sign_in(team.commander, force=True)
    browser.post("/rollbacks/new/", form)
    browser.post("/rollbacks/new/", {**form, "restore_database": "on"})
    arguments = ("--playbook", "only-hosting", "--target", "v1", "--restore-database")
    assert run_cli(team.commander, "propose", *arguments)[0] == 0
    runs = list(Rollback.objects.order_by("number"))
    assert [list_actions(run) for run in runs] == [["rollback"], ["restore_release"], ["restore_release"]]
    assert proposals.prepare_replan(runs[1], by=team.commander).draft.steps[0]["parameters"]["point"] == "p1"


def test_form_without_a_plan_states_no_risk_of_the_schema_that_a_restore_replaces(team, monkeypatch):
    def time_out(*args, **kwargs):
        raise TimeoutError

    team.break_production()
    monkeypatch.setattr("apps.rollbacks.advice.proposal_preview.build_plan", time_out)
    assert "may fail against" in get_form(team, "v1")
    page = get_form(team, "v1", restore_database="on")
    assert "replaces the database" in page
    assert "may fail against" not in page


def test_restore_keeps_the_playbooks_other_steps_and_is_never_compensated(team):
    team.break_production()
    drain = '  - {name: Drain, use: hosting.drain_release, with: {deployment: "%s"}, on_failure: %s}\n'
    steps = drain % ("{previous.reference}", "continue") + drain.replace("Drain", "Fail") % ("v1", "compensate")
    team.publish(PLAYBOOK.replace("only-hosting", "compensating") + steps)
    run = team.approve_and_run(team.propose(playbook="compensating"))
    assert list_actions(run) == ["restore_release", "drain_release"]
    assert (run.state, team.host.changes, team.host.tables) == ("failed", ["restore"], OLD_DATA)
    assert list_actions(get_run(team.request_undo(run))) == ["restore_release"]


def test_compatible_target_comes_before_a_restore(team):
    team.break_production(drops="")
    assert team.get_next_step().advice == "roll_back"
    findings = team.propose().plan.findings
    assert [row.get("code") for row in findings].count(restore_steps.FINDING_CODE) == 3


@pytest.mark.parametrize(
    ("has_points", "command"), [(False, ENABLE_RESTORE_POINTS_COMMAND), (True, TAKE_RESTORE_POINT_COMMAND)]
)
def test_team_without_a_point_cannot_restore_and_is_told_how_to_get_one(team, has_points, command):
    team.host.has_points = has_points
    team.break_production(takes_point=False)
    step = team.get_next_step()
    assert step.advice == "deploy_fix"
    assert command in step.note
    page = get_form(team, "v1")
    assert command in page
    assert 'name="restore_database"' not in page
    assert get_error_code(team.request_restore()) == "restore_unavailable"
    team.publish(NAMED_RESTORE)
    assert team.request_restore(playbook="named", restore_database=False).status_code == 422
    assert not Rollback.objects.exists()


def test_environment_without_points_costs_no_query(team, django_assert_num_queries):
    team.host.has_points = False
    team.deploy("v1")
    environment, target = team.environment, team.get_release("v1")
    with django_assert_num_queries(0):
        assert find_fitting_point(environment, target) is None
        assert list(backup._check_restore_points(CheckContext(environment, target, None, timezone.now()))) == []


@pytest.mark.parametrize("reads_schema", [True, False])
def test_point_from_after_a_failed_migration_is_not_offered(team, reads_schema):
    host = team.host
    host.reads_schema = reads_schema
    team.deploy("v1", is_good=True)
    host.take_point()
    newest_fitting = host.take_point()
    del host.tables["sessions"]
    host.take_point()
    team.deploy("v2")
    assert find_fitting_point(team.environment, team.get_release("v1")).id == newest_fitting.id

    host.report.points[:] = [replace(point, expires_at=timezone.now().isoformat()) for point in host.report.points]
    team.sync()
    assert find_fitting_point(team.environment, team.get_release("v1")) is None
    host.has_points = False
    team.sync()
    assert not PointCatalogue.objects.exists()


def test_live_release_is_restored_after_a_migration_without_its_release(team):
    team.deploy("v0", is_good=True)
    team.deploy("v1", is_good=True)
    team.host.tables["orders"].append("before")
    for swap_count in (1, 2):  # the second restore must not be mistaken for the first
        if swap_count == 1:
            team.host.take_point()
        del team.host.tables["sessions"]
        team.sync()
        if swap_count == 1:
            team.declare()
            team.sync()
            assert team.get_next_step().title == "Restore the database with v1"
            assert 'name="restore_database"' in get_form(team, "v1")
        run = team.approve_and_run(team.propose())
        assert (run.state, team.host.tables, team.host.swap_count) == ("succeeded", OLD_DATA, swap_count)
    assert [effect["operation"] for effect in run.effects] == ["restore_data"]
    assert team.approve_and_run(get_run(team.request_undo(run))).state == "succeeded"
    assert "sessions" not in team.host.tables


def test_without_schema_reading_a_failed_rollback_leads_to_the_restore(team):
    team.host.reads_schema = False
    team.break_production()
    assert team.get_next_step().advice == "roll_back"
    assert 'name="restore_database"' in get_form(team, "v1")
    rollback = roll_back_and_make_worse(team)
    assert team.approve_and_run(get_run(team.request_undo(rollback))).state == "succeeded"
    team.mark_bad("v2")
    assert team.get_next_step().advice == "restore_database"
    assert team.approve_and_run(team.propose()).state == "succeeded"
    assert team.host.tables == OLD_DATA


def test_playbook_that_names_the_action_has_the_same_safeguards(team):
    team.break_production()
    team.host.take_point()  # it has the schema of v2
    team.sync()
    revision = team.publish(NAMED_RESTORE)
    fitting, unfitting = (
        team.propose(playbook="named", restore_database=False, inputs={"point": point}) for point in ("p1", "p2")
    )
    assert "schema_risk" not in load_plan(fitting)
    assert "sessions" in load_plan(unfitting)["schema_risk"]
    assert team.vote(fitting, team.lead).json()["state"] == "awaiting_approval"

    assert predict_automatic_refusal(get_definition(revision), team.environment, None, None)
    request = {"by": team.commander, "revision": revision, "target": team.get_release("v1"), "inputs": {}}
    for option in ("automatic", "is_unattended_drill"):
        with pytest.raises(ApplicationError) as error:
            proposals.prepare(team.incident, environment=team.environment, **request, **{option: True})
        assert error.value.code == "needs_person"
    member = group_proposals.MemberRequest(team.environment, revision, "v1")
    staging = EnvironmentFactory(service=member.environment.service, name="staging", kind="staging")
    with pytest.raises(ApplicationError) as error:
        group_proposals.prepare(
            team.incident, by=team.commander, stages=[[member], [replace(member, environment=staging)]]
        )
    assert error.value.code == "restore_unavailable"

    second_switch = '  - {name: Again, use: hosting.rollback, with: {deployment: "{target.reference}"}}\n'
    team.publish(NAMED_RESTORE.replace("slug: named", "slug: twice") + second_switch)
    assert get_error_code(team.request_restore(playbook="twice", restore_database=False)) == "restore_unavailable"
    assert team.approve_and_run(fitting).state == "succeeded"
    assert list_actions(get_run(team.request_undo(fitting))) == ["restore_release"]


def test_only_the_restore_approver_completes_the_approval(team, run_cli):
    team.break_production()
    run = team.propose()
    assert team.vote(run, team.lead).status_code == 201
    organisation = team.runner.organisation
    ballot = {"decision": "approve", "plan_hash": run.plan_hash, "accepts": run.approval_request.losses}
    for slug in Role.objects.filter(organisation=organisation).exclude(slug="cto").values_list("slug", flat=True):
        person = PersonFactory(organisation=organisation, roles=[slug])
        assert team.vote(run, person).status_code >= 400, slug
        sign_in(person).post(f"/rollbacks/{run.pk}/approval/", {**ballot, "confirm": "shop"})
        assert run_cli(person, "approve", run.reference, "--accept", ballot["accepts"][0], "--confirm", "shop")[0] != 0
    assert (team.advance(run).state, team.host.changes) == ("awaiting_approval", [])
    sign_in(team.cto).post(f"/rollbacks/{run.pk}/approval/", {**ballot, "confirm": "shop"})
    assert team.advance(run).state == "succeeded"


def test_no_waiver_covers_a_restore_even_outside_production(team, monkeypatch):
    team.break_production()
    Environment.objects.update(kind="staging")
    monkeypatch.setattr(cache, "get_production_roles", lambda environment: frozenset())  # it was production before
    team.publish(PLAYBOOK.replace("only-hosting", "unapproved").replace("[technical-lead]", "[]"))
    Rule.objects.update(active=False)
    approve_configuration()
    create_rule(team.runner.organisation, by=SYSTEM, rule_input={"name": "P1 starts at once", "severities": ["P1"]})
    run = team.propose(playbook="unapproved")
    assert run.approval_request.rule["name"] == restore_steps.POLICY_NAME
    assert team.vote(run, team.commander).status_code >= 400
    assert team.approve_and_run(run).state == "succeeded"


def test_team_of_one_restores_and_undoes(transactional_db, fast_engine, monkeypatch):
    team = connect_host(create_team(is_alone=True), monkeypatch)
    team.break_production()
    assert get_error_code(team.request_restore()) == "nobody_can_approve"
    enable_break_glass(team.runner.organisation, by=team.commander, covers_fix=False, covers_data_loss=True)
    refusal = team.request_restore()
    assert refusal.status_code == 422
    run = get_run(team.request_restore(accepts=refusal.json()["losses"], confirm="shop"))
    assert team.advance(run).state == "succeeded"
    sign_in(team.commander, force=True).post(f"/rollbacks/{run.pk}/undo/")
    undo = Rollback.objects.get(undoes_id=run.pk)
    assert undo.state == "awaiting_approval"
    assert (team.approve_and_run(undo).state, team.host.tables) == ("succeeded", NEW_DATA)


@pytest.mark.parametrize("change", ["checksum", "release", "point"])
def test_approval_is_bound_to_the_point_and_the_live_release(team, change):
    team.break_production()
    run = team.propose()
    for person in (team.cto, team.lead):
        team.vote(run, person)
    points = team.host.report.points
    if change == "release":
        team.host.current = "v1"  # the target is live, but nothing was restored
    else:
        points[:] = [replace(points[0], checksum="other")] if change == "checksum" else []
    run = team.advance(run)
    assert (run.state, team.host.tables, list_losses(run)) == ("needs_operator", NEW_DATA, [])


@pytest.mark.parametrize("failure", ["staging", "swap", "swap_and_restart"])
def test_failure_before_the_swap_loses_nothing_and_is_retried(team, failure):
    team.break_production()
    team.host.failure = failure
    run = team.approve_and_run(team.propose())
    assert (run.state, list_losses(run)) == ("needs_operator", [])
    assert get_error_code(team.request_undo(run)) == "undo_unavailable"
    assert team.post(f"/rollbacks/{run.pk}/steps/1/retry", reason="Try again").status_code == 202
    assert (team.advance(run).state, team.host.swap_count) == ("succeeded", 1)


@pytest.mark.parametrize("remedy", ["retry", "undo", "cancel_and_undo"])
def test_failure_after_the_swap_is_retried_or_undone(team, remedy):
    team.break_production()
    team.host.failure = "start"
    run = team.approve_and_run(team.propose())
    assert (run.state, list_losses(run)) == ("needs_operator", load_plan(run)["losses"])
    assert f"/rollbacks/{run.pk}/undo" in get_page(team.commander, run.get_absolute_url())
    if remedy == "retry":
        assert team.post(f"/rollbacks/{run.pk}/steps/1/retry", reason="Try again").status_code == 202
        assert (team.advance(run).state, team.host.swap_count) == ("succeeded", 1)
        assert "first attempt: partially completed" in get_page(team.commander, run.get_absolute_url())
        return
    if remedy == "cancel_and_undo":
        team.post(f"/rollbacks/{run.pk}/cancellation", reason="It does not start")
        assert (team.advance(run).state, team.host.changes) == ("cancelled", ["restore"])
    undo = get_run(team.request_undo(run))
    for person in (team.cto, team.lead):
        team.vote(undo, person)
    assert team.advance(run).state == "cancelled"
    assert (team.advance(undo).state, team.host.tables, team.host.current) == ("succeeded", NEW_DATA, "v2")


def test_undo_of_a_continued_restore_returns_to_the_release_of_the_safety_copy(team):
    team.break_production()
    cancel(team, fail_restore(team, "start"))
    run = team.approve_and_run(team.propose())
    assert (run.state, run.previous.version, team.host.swap_count) == ("succeeded", "v1", 1)
    undo = get_run(team.request_undo(run))
    assert (undo.target.version, "schema_risk" in load_plan(undo)) == ("v2", False)
    assert (team.approve_and_run(undo).state, team.host.tables, team.host.current) == ("succeeded", NEW_DATA, "v2")


def test_undo_is_a_schema_risk_if_the_release_of_the_safety_copy_is_unknown(team):
    team.break_production()
    run = team.approve_and_run(team.propose())
    team.host.report.points[0] = replace(team.host.report.points[0], release="")
    undo = get_run(team.request_undo(run))
    assert (undo.target.version, "schema_risk" in load_plan(undo)) == ("v2", True)
    assert (team.approve_and_run(undo).state, team.host.tables) == ("succeeded", NEW_DATA)


def test_retry_does_not_swap_again_after_an_unfinished_undo_on_the_server(team):
    team.break_production()
    run = fail_restore(team, "start")
    team.host.failure = "start"
    team.host.restore_locally("v2", "p2")
    run = retry(team, run)
    assert (run.state, team.host.changes, team.host.tables) == ("needs_operator", ["restore"], NEW_DATA)
    cancel(team, run)
    assert (team.approve_and_run(team.propose()).state, team.host.tables) == ("succeeded", OLD_DATA)


def test_retry_starts_the_release_after_an_undo_that_did_not_swap(team):
    team.break_production()
    run = fail_restore(team, "start")
    team.host.failure = "staging"
    team.host.restore_locally("v2", "p2")
    assert (retry(team, run).state, team.host.swap_count) == ("succeeded", 1)


def test_point_is_restored_again_after_its_release_became_healthy_late(team):
    team.break_production()
    run = fail_restore(team, "start")
    team.host.problem = ""
    cancel(team, run)
    del team.host.tables["sessions"]
    team.host.problem = "Service web is unhealthy."
    run = team.approve_and_run(team.propose())
    assert (run.state, team.host.tables, team.host.swap_count) == ("succeeded", OLD_DATA, 2)


def test_later_swap_ends_the_undo_of_a_plain_rollback(team):
    team.break_production()
    rollback = roll_back_and_make_worse(team)
    run = fail_restore(team, "swap")
    get_run(team.request_undo(rollback))
    assert withdraw_obsolete_undos() == 0
    team.host.failure = "start"
    run = cancel(team, retry(team, run))
    assert withdraw_obsolete_undos() == 1
    assert get_error_code(team.request_undo(rollback)) == "undo_unavailable"
    assert (team.approve_and_run(get_run(team.request_undo(run))).state, team.host.tables) == ("succeeded", NEW_DATA)


def test_run_that_never_swapped_does_not_claim_a_later_safety_copy(team):
    team.break_production()
    interrupted = cancel(team, fail_restore(team, "recovery"))
    assert len(list_losses(interrupted)) == 1  # the runner could not tell whether it had swapped
    run = team.approve_and_run(team.propose())
    assert get_error_code(team.request_undo(interrupted)) == "undo_unavailable"
    assert list_actions(get_run(team.request_undo(run))) == ["restore_release"]


def test_lost_result_is_confirmed_by_the_server_and_can_be_undone(team):
    team.break_production()
    team.host.failure = "lost_result"
    run = team.approve_and_run(team.propose())
    if run.state == "needs_operator":
        team.post(f"/rollbacks/{run.pk}/steps/1/retry", reason="Try again")
        run = team.advance(run)
    assert (run.state, team.host.changes) == ("succeeded", ["restore"])
    assert load_plan(get_run(team.request_undo(run)))["steps"][0]["parameters"]["point"] == "p2"


@pytest.mark.parametrize("change", ["release", "deletion"])
def test_undo_ends_with_another_release_or_the_safety_copy(team, change):
    team.break_production()
    run = team.approve_and_run(team.propose())
    get_run(team.request_undo(run))
    if change == "release":
        team.deploy("v3")
    else:
        del team.host.report.points[0]
        team.sync()
    assert withdraw_obsolete_undos() == 1
    assert get_error_code(team.request_undo(run)) == "undo_unavailable"


def test_point_precedes_a_new_release_whatever_the_playbooks_kind(team):
    team.break_production()
    team.publish(FORWARD)
    team.host.build("v3")
    plain = {"restore_database": False}
    for playbook in ("only-hosting", "forward"):
        assert len(list_actions(team.propose(playbook=playbook, **plain))) == 1
        run = team.propose(playbook=playbook, target="v3", **plain)
        assert list_actions(run)[0] == "take_restore_point"
    assert team.approve_and_run(run).state == "succeeded"
    assert (team.host.changes, team.host.report.points[0].release) == (["take_restore_point", "rollback"], "v2")

    team.host.has_points = False
    team.host.build("v4")
    team.sync()
    assert list_actions(team.propose(playbook="forward", target="v4", **plain)) == ["promote"]


def test_person_may_deploy_without_a_point_that_failed(team):
    team.break_production()
    team.publish(FORWARD)
    team.host.build("v3")
    team.host.failure = "capture"
    run = team.approve_and_run(team.propose(playbook="forward", target="v3", restore_database=False))
    assert (run.state, team.host.current) == ("needs_operator", "v2")
    assert team.post(f"/rollbacks/{run.pk}/steps/1/skip", reason="The disk is full").status_code == 202
    request = ApprovalRequest.objects.get(state="open")
    assert team.post(f"/approvals/{request.pk}/votes", team.lead, decision="approve").status_code < 300
    assert (team.advance(run).state, team.host.current) == ("succeeded", "v3")


def test_readiness_names_the_point_and_an_old_safety_copy(team):
    team.break_production()
    team.host.take_point(is_safety_copy=True)
    team.sync()

    def check(version, days=0):
        context = CheckContext(team.environment, team.get_release(version), None, timezone.now() + timedelta(days))
        return [(result.state, result.value == "No restore point", result.fix) for result in backup.run(context)]

    assert check("v1", days=6) == [("ready", False, None)]
    assert check("v2") == [("ready", True, None)]
    state, _, fix = check("v1", days=8)[1]
    assert (state, fix.command.split()[-2:]) == ("at_risk", ["delete-safety-copy", "p2"])
