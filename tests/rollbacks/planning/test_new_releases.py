"""A plan that ships a new release asks the deploy gate. A rollback to an earlier release does not."""

from datetime import timedelta

import pytest

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Organisation
from apps.approvals import rule_lifecycle
from apps.approvals.requests import Ballot
from apps.approvals.rules import expand_slots
from apps.communications.runs.run_messages import describe_deploy_block
from apps.core.clock import database_now
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Freeze
from apps.incidents import lifecycle as incidents
from apps.releases.targets.hosted_releases import import_releases
from apps.releases.tracking import fetch_host_report, poll_host_now
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks import lifecycle
from apps.rollbacks.interventions.requests import retry
from apps.rollbacks.planning import list_remarks, load_plan
from apps.rollbacks.planning.new_releases import find_new_release
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.db_snapshots import shared_rows
from tests.db_triggers import constraints_disabled
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.errors import raises_code
from tests.releases.support.redeploy import cast_vote, request_redeploy
from tests.releases.support.release_verdicts import check_gate
from tests.rollbacks.support.shared_setup import finish_hosting_rollback, shared_setup
from tests.support.clients import sign_in

ROLLBACK = """
version: 1
slug: back
name: Back
steps:
  - {name: Switch, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
PROMOTION = ROLLBACK.replace("slug: back", "slug: promote").replace("hosting.rollback", "hosting.promote")
FORWARD = PROMOTION + "kind: forward\n"


def add_rule(scenario, name, kind, **fields):
    rule_lifecycle.create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": name, "kinds": [kind], **fields})


def freeze(scenario, by=None):
    author = by or PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
    start_freeze(scenario.organisation, by=author, stops="deployments", scope="organisation", reason="Sale weekend")


def list_slots(run):
    return expand_slots(run.approval_request.rule)


def approve(run, by):
    lifecycle.vote_on_run(run, Ballot("approve", run.plan_hash), by=by)


@shared_setup
def start_waived_rollback(scenario):
    add_rule(scenario, "Waiver", "rollback.start")
    return scenario.start(scenario.propose(ROLLBACK))


@pytest.fixture
def fix(scenario):
    """A build that the host holds back after a waived rollback."""
    finish_hosting_rollback(scenario, start_waived_rollback(scenario))
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="v3", deployment="dpl_fix")
    poll_host_now(scenario.environment)
    report = fetch_host_report(scenario.environment, refresh=True)
    deployment = DeploymentFactory(environment=scenario.environment, reference="dpl_fix", version="v3", report=report)
    scenario.environment.refresh_from_db()
    scenario.incident.refresh_from_db()
    return deployment


@pytest.fixture
def open_gate(scenario):
    Organisation.objects.filter(pk=scenario.organisation.pk).update(requires_redeployment_approval=False)


@pytest.mark.parametrize("playbook", [FORWARD, PROMOTION], ids=["forward", "rollback"])
def test_waiver_does_not_carry_a_new_release_through_a_freeze(scenario, fix, open_gate, playbook):
    freeze(scenario)
    run = scenario.propose(playbook, fix)
    assert len(list_slots(run)) == 1
    assert run.title.endswith("forward to v3")
    assert "Sale weekend" in " ".join(list_remarks(run.approval_request))
    assert "Sale weekend" in sign_in(scenario.ava).get(run.get_absolute_url()).text
    approve(run, scenario.ava)
    assert scenario.run(run).state == "succeeded"


def test_freeze_and_redeployment_rule_do_not_hold_an_honest_rollback(scenario):
    add_rule(scenario, "Waiver", "rollback.start")
    add_rule(scenario, "Fixes", "deployment.redeploy", all_of=["founder"])
    freeze(scenario)
    run = scenario.start(scenario.propose(ROLLBACK))
    assert "new_release" not in load_plan(run)
    assert scenario.run(run).state == "succeeded"


def test_plans_approval_is_the_redeployment_approval(scenario, fix):
    add_rule(scenario, "Fixes", "deployment.redeploy", all_of=["founder"])
    run = scenario.propose(FORWARD, fix)
    assert list_slots(run) == [["founder"]]
    assert check_gate(scenario.environment, "v3")
    approve(run, scenario.ava)
    assert check_gate(scenario.environment, "v3") == ""
    assert "/redeployments/" in check_gate(scenario.environment, "v4")
    lifecycle.cancel(run, by=scenario.rae, reason="Wrong build")
    assert "/redeployments/" in check_gate(scenario.environment, "v3")


def test_existing_redeployment_approval_is_not_demanded_again(scenario, fix):
    cast_vote(request_redeploy(scenario.environment, scenario.rae), scenario.ava)
    assert scenario.start(scenario.propose(FORWARD, fix)).state == "queued"


def test_roll_forward_that_only_opens_the_gate_needs_approval(scenario, fix):
    playbook = "version: 1\nslug: open\nname: Open\nkind: forward\nsteps: [{name: Look, check: {path: /, status: 200}}]"
    assert len(list_slots(scenario.propose(playbook))) == 1


@pytest.mark.parametrize("change", ["freeze", "rule"])
def test_block_after_the_proposal_prevents_a_waived_start(scenario, fix, open_gate, change):
    run = scenario.propose(FORWARD, fix)
    assert list_slots(run) == []
    if change == "freeze":
        freeze(scenario)
    else:
        add_rule(scenario, "Fixes", "deployment.redeploy", all_of=["founder"])
    with raises_code("stale_plan"):
        scenario.start(run)


@pytest.mark.core
def test_freeze_after_a_waived_start_stops_the_run_until_it_is_lifted(scenario, fix, open_gate):
    run = scenario.start(scenario.propose(FORWARD, fix))
    freeze(scenario)
    assert (scenario.run(run).state, run.first_call_at) == ("needs_operator", None)
    with constraints_disabled():
        Freeze.objects.update(lifted_at=database_now())
    retry(run, 1, by=scenario.rae, reason="The freeze is over")
    assert scenario.run(run).state == "succeeded"


def test_break_glass_needs_the_fix_option_and_overrides_only_its_users_freeze(scenario, fix):
    enable_break_glass(scenario.organisation, covers_fix=False)
    run = scenario.propose(PROMOTION, fix)
    with raises_code("break_glass_refused"):
        use_break_glass(run.approval_request, scenario.rae)
    enable_break_glass(scenario.organisation)
    colleague = PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
    freeze(scenario, colleague)
    with raises_code("break_glass_refused"):
        use_break_glass(run.approval_request, scenario.rae)
    use_break_glass(run.approval_request, colleague)
    assert scenario.run(run).state == "succeeded"


@pytest.mark.core
def test_new_build_registered_under_an_earlier_name_is_still_new(scenario, fix):
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="v4", deployment="dpl_new")
    report = fetch_host_report(scenario.environment, refresh=True)
    names = {"version": scenario.good.version, "commit": report.find(scenario.good).commit}
    DeploymentFactory(environment=scenario.environment, reference=scenario.good.reference, report=report, **names)
    scenario.good.refresh_from_db()
    build = DeploymentFactory(environment=scenario.environment, reference="dpl_new", report=report, **names)
    build.refresh_from_db()
    assert "new_release" in load_plan(scenario.propose(PROMOTION, build))


def test_break_glass_grants_a_redeployment_after_the_incident_is_resolved(scenario, fix):
    enable_break_glass(scenario.organisation)
    incidents.resolve(scenario.incident, by=scenario.rae)
    session = use_break_glass(request_redeploy(scenario.environment, scenario.rae), scenario.rae)
    assert (session.incident_id, check_gate(scenario.environment, "v3")) == (scenario.incident.pk, "")


def test_self_approval_does_not_override_the_operators_freeze(scenario, fix):
    enable_break_glass(scenario.organisation)
    for person in (scenario.ava, scenario.cleo):
        deactivate_person(person, by=SYSTEM)
    freeze(scenario, SYSTEM)
    with raises_code("frozen"):
        scenario.propose(FORWARD, fix)


def test_outcome_asks_for_no_approval_where_fixes_need_none(scenario, fix, open_gate):
    run = scenario.environment.rollbacks.get()
    fix_line, host_line = describe_deploy_block(run)
    assert fix_line.endswith("/production/fix/")
    assert "until someone rolls forward" in host_line
    scenario.environment.pins.update(is_enforced_by_provider=False)
    assert "/production/fix/" in sign_in(scenario.rae).get(run.get_absolute_url()).text


def build_step(action, **parameters):
    fields = {"serves_traffic": action == "promote", "changes_release": action != "build", "risk": "disruptive"}
    return {"kind": "action", "role": "hosting", "action": action, "parameters": parameters, **fields}


MERGE_BRANCH = build_step("merge_pull_request", branch="back")
SHIP_BRANCH = [build_step("build", branch="main"), build_step("promote_build")]


@pytest.fixture
@shared_rows()
def releases(db):
    """The old and the live release of an environment in which two others were never seen serving."""
    environment = EnvironmentFactory()
    old, unobserved, live, staged = (
        DeploymentFactory(environment=environment, reference=reference, hours_ago=4 - index)
        for index, reference in enumerate(["old", "unobserved", "live", "staged"])
    )
    Deployment.objects.filter(pk__in=[unobserved.pk, staged.pk]).update(served_at=None)
    return old, live


@pytest.mark.parametrize(
    ("kind", "steps", "is_new"),
    [
        ("rollback", [build_step("promote", deployment="old")], False),
        ("rollback", [build_step("promote", deployment="unobserved")], False),
        ("rollback", [build_step("promote", deployment="staged")], True),
        ("rollback", [build_step("promote", deployment="unknown")], True),
        ("rollback", [build_step("redeploy", deployment="live"), build_step("promote_build")], False),
        ("rollback", [build_step("build", branch="hotfix"), build_step("promote_build")], True),
        ("rollback", [build_step("merge_pull_request", pull_request=7)], True),
        ("rollback", [build_step("merge_pull_request", reverts=7)], False),
        ("rollback", [build_step("resume_gitops")], True),
        ("rollback", [build_step("reset_branch", commit="old")], False),
        ("rollback", [build_step("reset_branch", commit="staged")], True),
        ("rollback", [build_step("restore_branch", branch="back", commit="old"), MERGE_BRANCH], False),
        ("rollback", [build_step("restore_branch", branch="back", commit="unknown"), MERGE_BRANCH], True),
        ("rollback", [build_step("restore_branch", branch="other", commit="old"), MERGE_BRANCH], True),
        ("rollback", [build_step("merge_pull_request", reverts=7), MERGE_BRANCH], True),
        ("rollback", [build_step("merge_pull_request", reverts=7), *SHIP_BRANCH], True),
        ("rollback", [build_step("reset_branch", branch="main", commit="old"), *SHIP_BRANCH], False),
        ("rollback", [build_step("reset_branch", branch="other", commit="old"), *SHIP_BRANCH], True),
        ("rollback", [build_step("revert_pull_request", pull_request=7), *SHIP_BRANCH], True),
        ("forward", [build_step("promote", deployment="old")], False),
        ("forward", [build_step("dispatch_workflow")], True),
    ],
)
def test_steps_decide_whether_a_release_is_new(releases, kind, steps, is_new):
    old, live = releases
    target, previous = ({"reference": row.reference, "version": row.version, "commit": ""} for row in (old, live))
    header = {"kind": kind, "target": target, "previous": previous, "requester": ""}
    assert (find_new_release(old.environment, old, header, steps) is not None) is is_new


@pytest.mark.parametrize(
    ("case", "is_new"),
    [
        ("backdated", True),
        ("entered at set-up", False),
        ("entered by a colleague", False),
        ("found at the host", False),
        ("confirmed by the host", False),
        ("known before the live release", False),
    ],
)
def test_earlier_date_alone_does_not_make_history(releases, case, is_new):
    environment = releases[0].environment
    user_count = 1 if case == "entered at set-up" else 2
    people = PersonFactory.create_batch(user_count, organisation=environment.organisation, roles=["admin"])
    requester = people[1] if case == "entered by a colleague" else people[0]
    last_year = database_now() - timedelta(days=365)
    build = register_deployment(environment, by=people[0], reference="build", version="v0.1", deployed_at=last_year)
    build.discovered, build.confirmed = case == "found at the host", case == "confirmed by the host"
    if case == "known before the live release":
        DeploymentFactory(environment=environment)
    target = {"reference": build.reference, "version": build.version, "commit": ""}
    header = {"kind": "rollback", "target": target, "previous": None, "requester": str(requester.pk)}
    steps = [build_step("promote", deployment=build.reference)]
    assert (find_new_release(environment, build, header, steps) is not None) is is_new


def test_importing_a_held_build_as_good_does_not_make_history(scenario, fix):
    [build] = import_releases(scenario.environment, [fix.reference], by=scenario.rae)
    assert build.served_at is None
