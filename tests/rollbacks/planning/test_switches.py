"""A plan's target and safeguards come from the releases that its steps send."""

from datetime import timedelta

import pytest
from django.urls import reverse

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, RunPurpose
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.releases.tracking import poll_host_now, record_went_live
from apps.rollbacks import proposals
from apps.rollbacks.advice.dry_run import simulate_playbook
from apps.rollbacks.groups import proposals as groups
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effectiveness import find_effectiveness_event
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.planning import formatting, load_plan, switches
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.proposals.proposing import prepare_replan
from apps.rollbacks.proposals.undo import prepare_undo, propose_undo
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import DeploymentFactory
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP
from tests.rollbacks.support.code_connections import connect_providers
from tests.rollbacks.support.outcomes import DOWN, HEALTHY, assess_at, make_worse, store_rounds
from tests.rollbacks.time_travel import backdate_rows
from tests.support.clients import sign_in

DROP_TABLE = {"id": "drop_sessions", "kind": "destructive", "reversible": False}


def publish(scenario, *releases, kind="rollback", use="hosting.promote", parameter="deployment"):
    steps = ", ".join(
        f'{{name: Switch {number}, use: {use}, with: {{{parameter}: "{release}"}}}}'
        for number, release in enumerate(releases)
    )
    inputs = "inputs: {build: {title: Build}}\n" if "{inputs.build}" in releases else ""
    approvals = "approvals: {all_of: [founder, client-success-lead]}"
    return scenario.publish(
        f"version: 1\nslug: switch\nname: Switch\nkind: {kind}\n{approvals}\n{inputs}steps: [{steps}]"
    )


def prepare(scenario, revision, target="", inputs=None, **options):
    selected = proposals.select_target(scenario.incident, revision, target)
    return proposals.prepare(
        scenario.incident, by=scenario.rae, revision=revision, target=selected, inputs=inputs or {}, **options
    )


def propose(scenario, *args, **options):
    return proposals.propose(*prepare(scenario, *args, **options))


def simulate(scenario, revision, **options):
    editor = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    return simulate_playbook(revision, scenario.incident, by=editor, **options)


def list_blockers(dry_run):
    return [issue.code for issue in dry_run.issues if issue.level == "blocker"]


def get_form_url(scenario, kind="rollback", **query):
    query |= {"incident": scenario.incident.pk, "environment": scenario.environment.pk, "kind": kind}
    return reverse("rollbacks:new", query={**query, "playbook": "switch"})


@pytest.fixture
def other(scenario):
    """A second earlier release, which is not the default target."""
    hosted = scenario.outside.account("vercel")["objects"]["deployments"]
    reference = next(row["id"] for row in hosted if row["version"] == "v2.29.1")
    return DeploymentFactory(environment=scenario.environment, reference=reference, version="v2.29.1", hours_ago=500)


@pytest.mark.parametrize("source", ["literal", "input"])
def test_plan_and_dry_run_concern_the_release_that_the_step_sends(scenario, other, source):
    inputs = {"build": other.reference} if source == "input" else {}
    revision = publish(scenario, "{inputs.build}" if inputs else other.reference)
    run = propose(scenario, revision, inputs=inputs)
    assert (run.target, run.previous) == (other, scenario.bad)
    assert run.title.endswith("to v2.29.1")
    assert simulate(scenario, revision, inputs=inputs).target == other
    assert prepare_replan(run, by=scenario.rae).proposal_input.target == other


def test_named_release_goes_live_and_is_recorded(scenario):
    run = scenario.run(scenario.approve(propose(scenario, publish(scenario, scenario.good.reference))))
    scenario.environment.refresh_from_db()
    assert (run.state, run.target, scenario.environment.live) == ("succeeded", scenario.good, scenario.good)


def test_selected_target_must_be_the_named_release(scenario, other):
    revision = publish(scenario, other.reference)
    with raises_code("target_differs"):
        prepare(scenario, revision, scenario.good.reference)
    assert prepare(scenario, revision, other.reference).proposal_input.target == other


@pytest.mark.parametrize("is_drill", [False, True])
def test_unattended_run_sends_only_the_target_that_the_portal_chose(scenario, other, is_drill):
    revision = publish(scenario, "{target.reference}", other.reference)
    with raises_code("target_differs"):
        prepare(scenario, revision, scenario.good.reference, automatic=True, is_unattended_drill=is_drill)


def test_form_asks_for_a_reason_for_a_named_release_that_is_known_bad(scenario):
    Deployment.objects.filter(pk=scenario.good.pk).update(good=False)
    revision = publish(scenario, scenario.good.reference)
    with raises_code("known_bad"):
        prepare(scenario, revision)
    client, url = sign_in(scenario.rae), get_form_url(scenario)
    page = client.get(url)
    assert 'name="reason"' in page.text
    assert 'id="target-menu"' not in page.text
    client.post(url, {"playbook": "switch", "reason": "It is the lesser fault"})
    assert scenario.environment.rollbacks.get().target == scenario.good


def test_release_that_does_not_exist_blocks_the_dry_run_and_the_proposal(scenario):
    revision = publish(scenario, "dpl_missing")
    dry_run = simulate(scenario, revision)
    assert (dry_run.target, list_blockers(dry_run)[0]) == (None, "no_target")
    with raises_code("unknown_reference"):
        prepare(scenario, revision)


@pytest.mark.parametrize("first", ["{target.reference}", "literal"])
def test_switches_that_disagree_leave_the_plan_without_a_target(scenario, other, first):
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_TABLE])
    revision = publish(scenario, other.reference if first == "literal" else first, scenario.good.reference)
    run = propose(scenario, revision, other.reference)
    plan = load_plan(run)
    assert [step["parameters"]["deployment"] for step in plan["steps"][:2]] == [
        other.reference,
        scenario.good.reference,
    ]
    assert (run.target, get_planned_effects(run).release) == (scenario.bad, None)
    assert f"no target: it switches to v2.29.1 and {scenario.good.version}" in plan["risks"][0]
    assert "drop_sessions" in plan["schema_risk"]
    assert formatting.describe_database_impact(plan) == formatting.DATABASE_AT_RISK
    page = sign_in(scenario.ava).get(run.get_absolute_url()).text
    assert "This plan has no target" in page
    assert prepare_replan(run, by=scenario.rae).draft.risks == plan["risks"]


def test_roll_forward_to_an_earlier_release_is_a_rollback(scenario):
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_TABLE], losses=["New orders"])
    scenario.incident.refresh_from_db()
    revision = publish(scenario, "{target.reference}", kind="forward")
    page = sign_in(scenario.rae).get(get_form_url(scenario, "forward"))
    [option] = page.context["target_options"]
    assert option.risk.code == "schema_incompatible"
    assert option.risk.label in page.text

    run = propose(scenario, revision, scenario.good.reference)
    plan = load_plan(run)
    assert (run.purpose, run.title.startswith("Roll back")) == (RunPurpose.ROLL_BACK, True)
    assert "drop_sessions" in plan["schema_risk"]
    assert "New orders" in plan["losses"]
    assert scenario.run(scenario.approve(run)).state == "succeeded"
    assert Deployment.objects.get(pk=scenario.bad.pk).rolled_back_by


def test_roll_forward_cannot_go_back_under_a_resolved_incident(scenario):
    revision = publish(scenario, "{target.reference}", kind="forward")
    incidents.resolve(scenario.incident, by=scenario.rae)
    scenario.incident.refresh_from_db()
    with pytest.raises(ApplicationError) as error:
        prepare(scenario, revision, scenario.good.reference)
    assert error.value.extra["state"] == "resolved"


def test_roll_forward_to_a_later_release_that_has_run_is_checked_against_the_schema(scenario):
    DeploymentFactory(environment=scenario.environment, migrations=[DROP_TABLE])
    record_went_live(scenario.environment, scenario.good, by=SYSTEM, pinned=True)
    scenario.incident.refresh_from_db()
    run = propose(scenario, publish(scenario, "{target.reference}", kind="forward"), scenario.bad.reference)
    assert run.purpose is RunPurpose.DEPLOY_FIX
    assert "drop_sessions" in load_plan(run)["schema_risk"]


def test_rebuild_after_the_switch_leaves_the_plan_without_a_target(scenario, other):
    rebuild = f"  - {{name: Rebuild, use: hosting.redeploy, with: {{deployment: {other.reference}}}}}\n"
    run = scenario.propose(ONLY_HOSTING + rebuild)
    assert get_planned_effects(run).release is None
    assert "v2.30.4 and v2.29.1" in load_plan(run)["risks"][0]


@pytest.mark.parametrize("kind", ["rollback", "forward"])
@pytest.mark.parametrize(("use", "parameter"), [("hosting.redeploy", "deployment"), ("code.reset_branch", "commit")])
def test_rebuild_is_assessed_for_the_release_that_it_names(scenario, other, use, parameter, kind):
    connect_providers(scenario, "github", "linear")
    Deployment.objects.filter(pk=other.pk).update(served_at=other.deployed_at)
    Deployment.objects.filter(pk=scenario.good.pk).update(migrations=[DROP_TABLE], losses=["New orders"])
    revision = publish(scenario, "{inputs.build}", kind=kind, use=use, parameter=parameter)
    run = propose(scenario, revision, inputs={"build": other.version if parameter == "commit" else other.reference})
    plan = load_plan(run)
    assert (run.target, run.purpose) == (other, RunPurpose.ROLL_BACK)
    assert "drop_sessions" in plan["schema_risk"]
    assert "New orders" in plan["losses"]
    assert prepare_replan(run, by=scenario.rae).proposal_input.target == other


def test_rebuild_of_the_live_release_needs_no_target(scenario):
    run = propose(scenario, publish(scenario, scenario.bad.reference, use="hosting.redeploy"))
    assert (run.target, load_plan(run).get("risks")) == (scenario.bad, None)


def test_commit_that_matches_no_deployment_is_a_risk(scenario):
    connect_providers(scenario, "github", "linear")
    revision = publish(scenario, "v2.29.1", use="code.reset_branch", parameter="commit")
    assert "no_target" not in list_blockers(simulate(scenario, revision))
    assert "unidentified release “v2.29.1”" in prepare(scenario, revision).draft.risks[0]


@pytest.fixture
def roll_forward(scenario):
    """A finished roll-forward from a healthy release to a later one that has run before."""
    Deployment.objects.filter(pk=scenario.bad.pk).update(losses=["New orders"])
    first = scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    backdate_rows(Rollback.objects.filter(pk=first.pk), timedelta(days=2))
    # Fast-forwarding backdates a run's approval, so in one incident it would take the first run's events for its own.
    incidents.resolve(scenario.incident, by=scenario.rae)
    scenario.environment.refresh_from_db()
    scenario.incident = IncidentFactory(environment=scenario.environment)
    revision = publish(scenario, "{target.reference}", kind="forward")
    return scenario.run(scenario.approve(propose(scenario, revision, scenario.bad.reference, reason="Try again")))


def test_roll_forward_that_makes_things_worse_can_be_undone(scenario, roll_forward):
    store_rounds(roll_forward, -120, 0, HEALTHY)
    store_rounds(roll_forward, 20, 400, DOWN)
    run = assess_at(roll_forward, 400)
    assert (run.purpose, run.is_still_worse, run.previous.rolled_back_by) == (RunPurpose.DEPLOY_FIX, True, "")
    client = sign_in(scenario.rae)
    for subject in (run, scenario.incident):
        page = client.get(subject.get_absolute_url()).text
        assert reverse("rollbacks:create_undo", args=[run.pk]) in page
        assert "known fault" not in page

    undo = propose_undo(run, prepare_undo(run, by=scenario.rae))
    assert "New orders" in load_plan(undo)["losses"]
    undo = scenario.run(scenario.approve(undo))
    scenario.environment.refresh_from_db()
    assert (undo.state, scenario.environment.live) == ("succeeded", scenario.good)
    assert "known fault" not in client.get(undo.get_absolute_url()).text


def test_healthy_roll_forward_offers_no_undo(scenario, roll_forward):
    store_rounds(roll_forward, -120, 0, HEALTHY)
    store_rounds(roll_forward, 20, 400, HEALTHY)
    run = assess_at(roll_forward, 400)
    assert find_effectiveness_event(run).kind == "rollback.roll_forward_assessed"
    with raises_code("undo_unavailable"):
        prepare_undo(run, by=scenario.rae)


def test_rollback_made_by_a_roll_forward_playbook_can_be_undone(scenario):
    run = propose(scenario, publish(scenario, scenario.good.reference, kind="forward"))
    run = scenario.run(scenario.approve(run))
    make_worse(run)
    undo = prepare_undo(Rollback.objects.get(pk=run.pk), by=scenario.rae).proposal_input
    assert (undo.purpose, undo.target, undo.previous) == (RunPurpose.UNDO, scenario.bad, scenario.good)


def test_roll_forward_opens_under_the_open_incident_or_else_the_last_rollbacks(scenario):
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    incidents.resolve(Incident.objects.get(), by=scenario.rae)
    client, url = sign_in(scenario.rae), reverse("rollbacks:roll_forward", args=[scenario.environment.pk])
    assert client.get(url, follow=True).context["incident"] == scenario.incident
    present = IncidentFactory(environment=scenario.environment)
    assert client.get(url, follow=True).context["incident"] == present


def test_roll_forward_is_not_filed_under_a_resolved_incident_after_another_release(scenario):
    scenario.run(scenario.approve(scenario.propose(ONLY_HOSTING)))
    incidents.resolve(Incident.objects.get(), by=scenario.rae)
    deploy_externally(scenario, "v2.29.1")
    assert poll_host_now(scenario.environment).live.version == "v2.29.1"
    response = sign_in(scenario.rae).get(reverse("rollbacks:roll_forward", args=[scenario.environment.pk]), follow=True)
    assert response.status_code == 200
    assert scenario.incident.title not in response.text


def test_coordinated_rollback_plans_each_member_for_the_release_that_it_sends(fleet):
    releases = {environment: environment.deployments.earliest("deployed_at") for environment in (fleet.eu, fleet.web)}
    step = ROLLBACK_STEP.replace("{target.reference}", "{inputs.build}")
    revision = fleet.publish("by-input", f"{BOTH_APPROVERS}\ninputs: {{build: {{title: Build}}}}", step)
    members = [
        groups.MemberRequest(place, revision, inputs={"build": row.reference}) for place, row in releases.items()
    ]
    drafts = groups.prepare(fleet.incident, by=fleet.rae, stages=[members])
    assert [draft.proposal_input.target for draft in drafts] == list(releases.values())


def test_release_that_no_host_can_confirm_is_a_risk_and_blocks_the_dry_run(scenario, monkeypatch):
    monkeypatch.setattr(switches, "fetch_host_report", lambda environment: None)
    revision = publish(scenario, "dpl_unlisted")
    assert "no_target" in list_blockers(simulate(scenario, revision))
    draft = prepare(scenario, revision).draft
    assert (draft.effects.release, draft.assessment.ships_new_release) == (None, True)
    assert "dpl_unlisted" in draft.risks[0]


@pytest.mark.parametrize(
    ("kind", "releases"),
    [
        ("rollback", ["dpl_unlisted"]),
        ("forward", ["dpl_unlisted"]),
        ("rollback", ["{target.reference}", "dpl_unlisted"]),
    ],
)
def test_unidentified_release_has_unknown_migrations_and_needs_a_person(scenario, monkeypatch, kind, releases):
    monkeypatch.setattr(switches, "fetch_host_report", lambda environment: None)
    scenario.environment.deployments.update(migrations_reported=True)
    revision = publish(scenario, *releases, kind=kind)
    with raises_code("target_differs"):
        prepare(scenario, revision, automatic=True)
    proposal = prepare(scenario, revision)
    [warning] = [row["text"] for row in proposal.draft.findings if row["code"] == "migrations_unknown"]
    assert "dpl_unlisted" in warning
    run = proposals.propose(*proposal)
    assert formatting.describe_database_impact(load_plan(run)).label == "Migrations unknown"
    assert warning in sign_in(scenario.ava).get(run.get_absolute_url()).text


def test_condition_on_migrations_is_not_evaluated_for_an_unidentified_release(scenario, monkeypatch):
    monkeypatch.setattr(switches, "fetch_host_report", lambda environment: None)
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_TABLE])
    scenario.incident.refresh_from_db()
    step = "  - {name: Restore sessions, only_if: release.destructive_migrations, manual: Restore the table.}\n"
    with pytest.raises(InvalidInputError) as refusal:
        scenario.propose(ONLY_HOSTING.replace("{target.reference}", "dpl_unlisted") + step, target=scenario.bad)
    assert refusal.value.extra["field"] == "playbook"


@pytest.mark.parametrize("report", [{"migrations": [DROP_TABLE]}, {"losses": ["New orders"]}])
def test_later_report_outdates_a_plan_whose_switches_disagree(scenario, other, report):
    run = propose(scenario, publish(scenario, other.reference, scenario.good.reference))
    assert describe_new_risk(run) == ""
    Deployment.objects.filter(pk=scenario.good.pk).update(**report)
    assert "after planning" in describe_new_risk(run)


def test_plan_can_be_approved_if_a_destructive_migration_omits_its_switch(scenario):
    Deployment.objects.filter(pk=scenario.bad.pk).update(migrations=[DROP_TABLE])
    scenario.incident.refresh_from_db()
    revision = scenario.publish("""
version: 1
slug: switch
name: Switch
kind: rollback
approvals: {all_of: [founder, client-success-lead]}
steps:
  - name: Switch
    only_if: not release.destructive_migrations
    use: hosting.promote
    with: {deployment: "{target.reference}"}
  - {name: Hold releases, use: hosting.hold_releases}
""")
    run = propose(scenario, revision, scenario.good.reference)
    assert [step["name"] for step in load_plan(run)["left_out"]] == ["Switch"]
    assert scenario.approve(run).approved_at
