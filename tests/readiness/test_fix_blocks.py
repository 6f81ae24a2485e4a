"""After a rollback, the deploy gate blocks new releases to production until someone names the fix."""

from dataclasses import asdict

import pytest
from django.db import transaction

from apps.accounts.models import Organisation, Person
from apps.approvals.rules import GateApproval
from apps.communications.runs.run_messages import describe_deploy_block
from apps.deployments.models import Deployment, Environment, EnvironmentConnection
from apps.drills.models import Drill
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.incidents import lifecycle as incidents
from apps.incidents.lifecycle.merging import merge
from apps.readiness.deploy_gate import evaluate_gate
from apps.readiness.fix_naming import name_fix
from apps.releases.marking import mark_good
from apps.releases.tracking import host, poll_host_now
from apps.releases.tracking.fix_blocks import start_fix_block
from apps.releases.tracking.live_release import record_went_live, withdraw_rollback_marks
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks import proposals
from apps.rollbacks.engine.run_end import apply_follow_up
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effectiveness import assess_due
from apps.rollbacks.planning import load_plan
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory
from tests.releases.support.gate_names import ask
from tests.releases.support.release_verdicts import _every_release_has_a_plan, create_scoped_user
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally, fleet, scenario
from tests.rollbacks.fleet import get_member
from tests.rollbacks.support.outcomes import make_worse
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback
from tests.support.clients import make_api_client, sign_in

__all__ = ["_every_release_has_a_plan", "fleet", "scenario"]

PAGE = "/services/portal/production/fix/"
FIXES = "/api/v1/services/portal/environments/production/fixes"
MANUAL_HOTFIX = """
version: 1
slug: manual-hotfix
name: Manual hotfix
kind: forward
keeps_release: true
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Deploy, manual: Deploy the fix.}
"""
REBUILD = ONLY_HOSTING.replace("only-hosting", "rebuild").replace("hosting.rollback", "hosting.redeploy")
REBUILD_LIVE = REBUILD.replace("target.reference", "previous.reference") + "keeps_release: true"


@pytest.fixture
def run(scenario):
    Organisation.objects.update(requires_redeployment_approval=False)
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


@pytest.fixture
def shop(db):
    """A production environment whose releases are known only from its pipeline."""
    environment = EnvironmentFactory(service__slug="portal")
    Organisation.objects.update(requires_redeployment_approval=False)
    return environment


def check(environment, version="v9", commit=""):
    environment = Environment.objects.get(pk=environment.pk)
    return evaluate_gate(environment.service, environment, version, commit)


def get_awaited(environment, version="v9"):
    block = check(environment, version).fix_block
    return block.reference if block else None


def deploy(environment, *versions, **fields):
    for version in versions:
        reference = f"job-{Deployment.objects.count()}"
        register_deployment(environment, by=SYSTEM, version=version, reference=reference, **fields)


def list_lifts():
    return list(Event.objects.filter(kind="environment.fix_block_lifted").order_by("seq"))


def test_queued_run_is_a_warning_except_for_its_own_target(scenario):
    run = create_approved_run(scenario)

    def is_named(version):
        return any(warning.endswith(run.get_absolute_url()) for warning in check(run.environment, version).warnings)

    assert [is_named(version) for version in ("v9", scenario.bad.version, scenario.good.version)] == [True, True, False]
    assert get_awaited(run.environment) is None


def test_one_click_on_the_linked_page_lifts_the_block(scenario, run):
    environment, browser = run.environment, sign_in(scenario.rae)
    [reason] = check(environment).reasons
    assert reason.endswith(PAGE)
    assert check(environment, scenario.good.version).passes
    assert any(line.endswith(PAGE) for line in describe_deploy_block(Environment.objects.get().rollbacks.get()))
    assert PAGE in browser.get("/services/portal/").text
    assert f'name="rollback" value="{run.reference}"' in browser.get(PAGE).text
    assert 'name="rollback"' not in sign_in(scenario.ava).get(PAGE).text
    assert sign_in(scenario.ava).post(PAGE, {"rollback": run.reference}).status_code == 403
    assert not check(environment).passes

    assert 'name="rollback"' not in browser.post(PAGE, {"rollback": run.reference}, follow=True).text

    assert check(environment).passes
    assert not check(environment, scenario.bad.version).passes
    [event] = list_lifts()
    assert (event.actor_id, event.incident_id) == (scenario.rae.pk, run.incident_id)
    record_went_live(environment, scenario.good, by=SYSTEM, pinned=True, rollback=run)  # a late report of the switch
    assert check(environment).passes


def test_only_a_new_release_can_be_named_and_only_with_the_write_scope(scenario, run):
    def post(*scopes, **body):
        client = make_api_client(scenario.rae, *scopes)
        return client.post(FIXES, {"rollback": run.reference, **body}, content_type="application/json")

    assert post("read", version="v9").status_code == 403
    for version in (scenario.bad.version, scenario.good.version):
        assert post("write", version=version).json()["lifted"] is False
    for reference in ("RB-2", "CR-1", "true", "", "RB-1\x00"):  # a number must not be named before it exists
        assert post("write", rollback=reference).status_code == 422, reference
    assert ask(scenario.rae, run.environment, "v9")["awaits_fix_for"] == run.reference
    assert post("write", version="v9", rollback=run.reference.lower()).json()["lifted"] is True


def test_naming_the_fix_does_not_replace_a_redeployment_approval(scenario, run):
    Organisation.objects.update(requires_redeployment_approval=True)
    [reason] = check(run.environment).reasons
    assert "/redeployments/" in reason
    assert "/redeployments/" in sign_in(scenario.rae).get(PAGE).text

    name_fix(run.environment, by=scenario.rae, rollback=run.reference)

    assert check(run.environment).reasons == (reason,)


def test_lift_appears_on_the_timeline_of_the_surviving_incident(scenario, run):
    fields = {"title": "Links fail", "severity": "P1", "service": run.service, "environment": run.environment}
    survivor = incidents.declare(scenario.organisation, by=scenario.rae, **fields)
    merge(run.incident, survivor, by=scenario.rae)
    name_fix(run.environment, by=scenario.rae, rollback=run.reference)
    assert [event.incident_id for event in list_lifts()] == [survivor.pk]


def test_rollback_that_did_not_help_blocks_nothing(run):
    with transaction.atomic():
        withdraw_rollback_marks(run.environment, run)
    assert check(run.environment).passes


def test_rollback_that_made_things_worse_blocks_nothing_and_nor_does_its_undo(scenario, run):
    run = make_worse(run)
    assert check(run.environment).passes
    undo = proposals.propose_undo(run, proposals.prepare_undo(run, by=scenario.rae))
    assert scenario.run(scenario.approve(undo)).state == "succeeded"
    assert check(run.environment).passes


def test_block_ends_when_the_replaced_release_is_live_again(scenario, run):
    record_went_live(run.environment, scenario.bad, by=SYSTEM, pinned=False, rollback=run)  # as when it is compensated
    assert check(run.environment).passes


def test_drill_blocks_nothing(scenario):
    Organisation.objects.update(requires_redeployment_approval=False)
    run = create_approved_run(scenario)
    with triggers_disabled("drills_drill"):
        Drill.objects.create(
            organisation=run.organisation, playbook=run.revision.playbook, day="2027-01-04", incident=run.incident
        )
    record_went_live(run.environment, run.target, by=SYSTEM, pinned=True, rollback=run)
    assert check(run.environment).passes


def poll(scenario):
    host.clear_cache()
    return poll_host_now(Environment.objects.get(pk=scenario.environment.pk))


def run_rebuild(scenario, playbook):
    Organisation.objects.update(requires_redeployment_approval=False)
    scenario.outside.update_settings("vercel", build_seconds=1)
    poll(scenario)
    run = scenario.run(create_approved_run(scenario, playbook), seconds=300)
    assert run.state == "succeeded"
    return run


def test_rollback_that_builds_its_target_blocks_new_releases(scenario):
    run = run_rebuild(scenario, REBUILD)
    assert poll(scenario).live not in (scenario.good, scenario.bad)
    assert get_awaited(run.environment) == run.reference
    assert check(run.environment, scenario.good.version).passes


def test_rollback_at_the_host_blocks_after_a_run_that_rebuilt_the_live_release(scenario):
    run = run_rebuild(scenario, REBUILD_LIVE)
    assert get_awaited(poll(scenario)) is None

    deploy_externally(scenario, scenario.good.version)

    assert poll(scenario).live == scenario.good
    assert get_awaited(run.environment)


def test_plan_that_ships_the_fix_needs_no_further_approver_and_lifts_the_block(scenario, run):
    scenario.outside.run_action("vercel", "push", project="prj_portal", version="v3", deployment="dpl_fix")
    poll_host_now(run.environment)
    fix = DeploymentFactory(environment=run.environment, reference="dpl_fix", version="v3")
    scenario.incident.refresh_from_db()
    playbook = ONLY_HOSTING.replace("only-hosting", "forward").replace(".rollback", ".promote") + "kind: forward"
    forward = scenario.propose(playbook, fix)
    assert load_plan(forward)["new_release"]["approval"] == GateApproval.NONE
    assert not check(run.environment, "v3").passes

    scenario.approve(forward)
    assert check(run.environment, "v3").passes
    assert scenario.run(forward).state == "succeeded"
    assert check(run.environment).passes

    worse = asdict(RunOutcome(OutcomeVerdict.WORSE, "Every page failed."))
    Rollback.objects.filter(pk=forward.pk).update(stored_outcome=worse, is_being_assessed=True)
    forward.refresh_from_db()
    record_went_live(run.environment, scenario.good, by=SYSTEM, pinned=True, rollback=forward)  # it is switched back
    assess_due()
    assert [get_awaited(run.environment, version) for version in ("v3", "v9")] == [forward.reference] * 2


def test_hotfix_that_the_portal_does_not_see_going_live_lifts_the_block(scenario, run):
    scenario.incident.refresh_from_db()
    hotfix = scenario.run(scenario.approve(scenario.propose(MANUAL_HOTFIX)))
    assert Environment.objects.get().fix_blocks
    with triggers_disabled("rollbacks_step"):
        hotfix.steps.update(state="succeeded")
    with transaction.atomic():
        apply_follow_up(hotfix)
    assert Environment.objects.get().fix_blocks == []


def test_each_member_of_a_coordinated_rollback_blocks_its_own_environment(fleet):
    Organisation.objects.update(requires_redeployment_approval=False)
    group = fleet.approve(fleet.propose([fleet.eu], [fleet.us]))
    fleet.run(group)
    eu, us = get_member(group, fleet.eu), get_member(group, fleet.us)
    responder = PersonFactory(organisation=group.organisation, roles=["incident-commander"])

    assert not name_fix(fleet.us, by=responder, rollback=eu.reference).lifted
    assert name_fix(fleet.eu, by=responder, rollback=group.reference).lifted

    assert [get_awaited(environment) for environment in (fleet.eu, fleet.us, fleet.web)] == [None, us.reference, None]


@pytest.mark.parametrize("slug", ["github", "gitlab"])
def test_revert_passes_unless_the_code_host_fails(shop, provider_simulators, slug):
    repository = {"repository": "motion-mavericks/portal", "project": "motion-mavericks/web/portal"}
    connection = ConnectionFactory(organisation=shop.organisation, simulators=provider_simulators, provider=slug)
    EnvironmentConnection.objects.create(
        organisation=shop.organisation, environment=shop, role="code", connection=connection
    )

    def push(message):
        return provider_simulators.run_action(slug, "commit", **repository, message=message)["sha"]

    good, bad = push("Add a cart"), push("Break the cart")
    for version, commit in (("1.0", good), ("2.0", bad), ("1.0", good)):
        deploy(shop, version, commit=commit)
    assert not check(shop, "3.0", push("Fix a typo")).passes
    revert = push(f'Revert "Break the cart"\n\nThis reverts commit {bad}.')
    assert check(shop, "3.0", revert).passes

    provider_simulators.inject_fault("status", slug=slug, reads=True, status=403, times=9)
    [reason] = check(shop, "3.0", revert).reasons
    assert "could not be checked" in reason
    assert reason.endswith(PAGE)


def test_name_of_an_earlier_rollback_does_not_lift_a_later_block(shop):
    responder = create_scoped_user(shop)
    deploy(shop, "1.0", "2.0", "1.0")
    first = get_awaited(shop)
    assert name_fix(shop, by=responder, rollback=first, version="3.0").lifted
    deploy(shop, "3.0", "1.0")

    assert not name_fix(shop, by=responder, rollback=first, version="4.0").lifted
    assert get_awaited(shop) not in (first, None)


def test_later_rollback_passes_and_its_fix_lifts_both_blocks(shop):
    deploy(shop, "1.0", "2.0", "3.0", "2.0")
    first = get_awaited(shop)
    assert check(shop, "1.0").passes
    deploy(shop, "1.0")

    assert not name_fix(shop, by=create_scoped_user(shop), rollback=first).lifted
    assert name_fix(shop, by=Person.objects.get(), rollback=get_awaited(shop)).lifted
    assert (len(list_lifts()), check(shop).passes) == (2, True)


def test_release_that_skips_the_gate_ends_the_block_but_a_restart_does_not(shop):
    deploy(shop, "1.0", "2.0", "1.0", "1.0")
    assert not check(shop).passes
    deploy(shop, "3.0")
    assert (len(list_lifts()), check(shop).passes) == (1, True)


def test_marking_the_release_as_known_good_ends_the_block(shop):
    deploy(shop, "1.0", "2.0", "1.0")
    mark_good(Deployment.objects.get(version="2.0"), by=create_scoped_user(shop), reason="The fault was in DNS")
    assert check(shop).passes


def test_restored_configuration_blocks_nothing(shop):
    deploy(shop, "1.0", commit="a" * 40)
    deploy(shop, "1.0", commit="a" * 40, env_changes=["SECRET_KEY"])
    restored, changed = Deployment.objects.order_by("deployed_at")
    with transaction.atomic():
        start_fix_block(shop, changed, restored)
    assert check(shop).passes


def test_other_environments_are_not_blocked_and_only_production_is_warned(shop):
    eu = EnvironmentFactory(service=shop.service, name="eu")
    staging = EnvironmentFactory(service=shop.service, name="staging", kind="staging")
    deploy(shop, "1.0", "2.0", "1.0")
    deploy(staging, "1.0", "2.5", "1.0")

    assert (check(eu).passes, check(staging).passes) == (True, True)
    assert any("2.0 was rolled back in production" in warning for warning in check(eu).warnings)
    assert not any("rolled back in" in warning for warning in check(staging).warnings)
    [warning] = [text for text in ask(create_scoped_user(eu), eu, "v9")["warnings"] if "named the fix" in text]
    assert not any(text in warning for text in ("2.0", shop.name))


def test_block_of_an_archived_environment_cannot_be_lifted(shop):
    responder = PersonFactory(organisation=shop.organisation, roles=["admin"])
    deploy(shop, "1.0", "2.0", "1.0")
    reference = get_awaited(shop)
    Environment.objects.update(archived_at=shop.created_at)
    with raises_code("archived"):
        name_fix(shop, by=responder, rollback=reference)
