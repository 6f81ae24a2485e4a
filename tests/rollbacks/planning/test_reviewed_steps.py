"""Waivers and gates apply to the resolved steps, and an edit that changes none of them costs nothing."""

import json

import pytest

from apps.accounts.models import Person, RoleAssignment
from apps.approvals.baseline.review import approve_as_operator, build_summary
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rule_lifecycle import create_rule
from apps.dashboard.unconfirmed_change import find_unconfirmed_change
from apps.deployments.services.description import change_service
from apps.deployments.services.lifecycle import change_environment
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import reassessments
from apps.incidents.lifecycle import corrections
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.playbooks.models import Playbook
from apps.rollbacks import proposals
from apps.rollbacks.planning import predict_run
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.uncommitted import scenario

__all__ = ["scenario"]

FOUNDER = {"all_of": ["founder"]}
IS_SEVERE = "incident.severity in [P0, P1]"


def purge(prefix="share", **fields):
    return {"name": f"Purge {prefix}", "use": "cache.delete_prefix", "with": {"prefix": f"{prefix}:"}, **fields}


def gate(**fields):
    return {"name": "Founder decides", "approvals": FOUNDER, **fields}


@pytest.fixture
def team(scenario):
    """An open, customer-facing P1, and a waiver for every start."""
    scenario.admin = create_team_rows(scenario)
    return scenario


@shared_setup
def create_team_rows(scenario):
    admin = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": "Waiver", "kinds": ["rollback.start"]})
    Incident.objects.update(severity="P1", externally_visible=True)
    return admin


def publish(team, *steps, by=SYSTEM):
    content = json.dumps({"version": 1, "slug": "purge", "name": "Purge", "steps": steps})
    playbooks.publish(playbooks.create_draft(team.organisation, by=by, content=content), by=by, comment="Edited")


def prepare(team, by=None):
    revision = Playbook.objects.get(slug="purge").published
    incident = Incident.objects.get(pk=team.incident.pk)
    return proposals.prepare(incident, by=by or team.rae, revision=revision, target=team.good, inputs={})


def is_waived(team):
    """Also checks the prediction that readiness and the proposal form use."""
    proposal, draft = prepare(team)
    predicted = predict_run(proposal).start_policy
    assert predicted.needs_no_approval == draft.policy_decision.needs_no_approval
    return draft.policy_decision.needs_no_approval


def list_step_approvers(team):
    return [step.get("approvals", {}).get("all_of") for step in prepare(team).draft.steps]


def rename_everything(team):
    change_service(team.environment.service, by=team.admin, name="other", slug="other")
    change_environment(team.environment, by=team.admin, name="other", public_url=f"{team.environment.public_url}/x")


def lower_severity(team):
    incidents.change_severity(team.incident, by=team.rae, severity="P3")


def declare_minor_incident(team):
    team.incident = IncidentFactory(environment=team.environment, severity="P3")


def clear_visibility(team):
    corrections.correct(team.incident, by=team.rae, externally_visible=False)


@pytest.mark.parametrize(
    "placeholder", ["service.name", "service.slug", "environment.name", "environment.url", "incident.affected"]
)
def test_waiver_covers_a_renamed_target_only_after_review(team, placeholder):
    publish(team, purge(f"{{{placeholder}}}"))
    assert is_waived(team)

    rename_everything(team)
    assert not is_waived(team)
    [item] = build_summary(team.organisation).items
    assert item.effect
    assert "to “other”" in item.group.description

    approve_as_operator(team.organisation)
    assert is_waived(team)


def test_rename_that_alters_only_messages_and_checks_costs_nothing(team):
    message = {"name": "Announce", "use": "chat.post", "with": {"text": "{service.name} {environment.name}"}}
    publish(team, message, purge(), {"name": "Verify", "check": {"path": "/?service={service.slug}"}})
    rename_everything(team)
    assert is_waived(team)
    assert build_summary(team.organisation).items == []


def test_team_of_one_is_unaffected(team):
    publish(team, gate(only_if=IS_SEVERE), purge("{service.name}"))
    declare_minor_incident(team)
    RoleAssignment.objects.exclude(person=team.admin).delete()
    rename_everything(team)

    draft = prepare(team, by=Person.objects.get(pk=team.admin.pk)).draft

    assert draft.policy_decision.needs_no_approval
    assert [step["kind"] for step in draft.steps] == ["action"]
    assert build_summary(team.organisation).items == []


@pytest.mark.parametrize(
    ("condition", "edit"),
    [(IS_SEVERE, lower_severity), ("incident.externally_visible", clear_visibility)],
)
def test_gate_stays_in_place_until_the_change_is_confirmed(team, condition, edit):
    publish(team, purge("pages"), gate(only_if=condition), purge())
    edit(team)
    assert list_step_approvers(team) == [None, ["founder"], None]
    assert is_waived(team)
    assert find_unconfirmed_change(Incident.objects.get(), team.ava).may_confirm

    reassessments.confirm(team.incident, by=team.ava)
    assert list_step_approvers(team) == [None, None]


def test_action_keeps_the_approval_that_it_has_in_another_open_incident(team):
    severe = purge(name="Purge with approval", only_if=IS_SEVERE, approvals=FOUNDER)
    publish(team, severe, purge(only_if=f"not {IS_SEVERE}"))
    declare_minor_incident(team)
    assert list_step_approvers(team) == [["founder"], None]


def test_refusal_names_the_cause_of_a_retained_gate(team):
    publish(team, gate(only_if=IS_SEVERE), purge())
    lower_severity(team)
    RoleAssignment.objects.filter(role__slug="founder").delete()
    with raises_code("nobody_can_approve") as refusal:
        prepare(team)
    assert "until another user confirms the change" in refusal.value.message


@pytest.mark.parametrize(
    ("steps", "keeps_waiver"),
    [
        pytest.param([purge(), purge("all", only_if="incident.severity is P3")], False, id="adds an action"),
        pytest.param([purge("pages-{incident.severity}")], False, id="alters a parameter"),
        pytest.param(
            [{"name": "Verify", "check": {"path": "/"}, "only_if": IS_SEVERE}, purge()], False, id="skips a check"
        ),
        pytest.param([purge(), purge("all", only_if=IS_SEVERE)], True, id="ends earlier"),
    ],
)
def test_waiver_does_not_cover_steps_that_a_lower_severity_alters(team, steps, keeps_waiver):
    publish(team, *steps)
    lower_severity(team)
    assert is_waived(team) is keeps_waiver


@pytest.mark.parametrize(("is_visible", "other_severity"), [(False, "P3"), (True, "P3"), (True, "P1")])
def test_unrelated_incident_alters_no_step(team, is_visible, other_severity):
    publish(
        team, gate(only_if="incident.severity is P3"), purge("pages", only_if="incident.externally_visible"), purge()
    )
    Incident.objects.update(externally_visible=is_visible)
    IncidentFactory(environment=team.environment, severity=other_severity, externally_visible=not is_visible)
    assert is_waived(team)
    assert not any(list_step_approvers(team))


@pytest.mark.usefixtures("transactional_db")
def test_pending_plan_is_stale_once_a_gate_applies(team):
    publish(team, gate(only_if="incident.severity is P0"), purge())
    rollback = proposals.propose(*prepare(team))
    incidents.change_severity(team.incident, by=team.rae, severity="P0")
    rollback.refresh_from_db()
    with raises_code("stale_plan"):
        team.start(rollback)


@pytest.mark.core
def test_gate_outlasts_the_unreviewed_removal_of_a_connection(team):
    code = ConnectionFactory(organisation=team.organisation, provider="github", simulators=team.outside)
    change_environment(team.environment, by=SYSTEM, connections={"code": code})
    publish(team, gate(only_if="connected.code"), purge())
    change_environment(team.environment, by=team.admin, connections={"code": None})
    assert list_step_approvers(team) == [["founder"], None]
    assert [bool(item.effect) for item in build_summary(team.organisation).items] == [True]

    approve_as_operator(team.organisation)
    assert list_step_approvers(team) == [None]


def test_action_keeps_the_gate_of_the_reviewed_revision_however_it_is_written(team):
    guarded = [gate(), purge(team.environment.name)]
    publish(team, *guarded)
    publish(team, purge("{environment.name}"), *guarded, by=team.admin)
    assert list_step_approvers(team) == [["founder"], None, ["founder"], None]


@pytest.mark.usefixtures("transactional_db")
def test_moving_a_gate_in_two_revisions_needs_one_approval(team):
    publish(team, gate(), purge())
    publish(team, purge("pages"), gate(), purge(), by=team.admin)
    publish(team, purge("pages"), gate(), by=team.admin)
    review = ApprovalRequest.objects.get(kind="playbook.publish")

    cast_vote(review, Ballot("approve", review.content_hash), by=team.ava)

    assert list_step_approvers(team) == [None, ["founder"]]
