"""A requester cannot remove an approver by choosing, reassessing, moving or resolving an incident."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import DECLARE
from apps.accounts.permissions import ServiceAccount
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import StaleRequestError
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.core.exceptions import ForbiddenError
from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import reassessments, scope_changes
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.models import Incident, RetainedAssessment
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.planning.approval_rules import evaluate_for_run, withdraw_outdated
from apps.rollbacks.planning.incident_assessments import list_assessments
from apps.status_pages.updates.approval import get_required_approval
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

PLAYBOOK = """
version: 1
slug: switch
name: Switch
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
SPECIALIST = "security-specialist"


@pytest.fixture
def team(scenario):
    """An open P1. P0 starts immediately, P1 needs the CTO, and personal data the specialist."""
    scenario.revision, scenario.peer = create_team_rows(scenario)
    return scenario


@shared_setup
def create_team_rows(scenario):
    for role in ("cto", SPECIALIST, "technical-lead"):
        PersonFactory(organisation=scenario.organisation, name=role, roles=[role])
    create_missing_rules(scenario.organisation)
    add_rule(scenario, name="P0 starts immediately", severities=["P0"])
    add_rule(scenario, name="P1 needs the CTO", severities=["P1"], all_of=["cto"])
    revision = scenario.publish(PLAYBOOK)
    peer = PersonFactory(organisation=scenario.organisation, name="Pia", roles=["on-call-engineer"])
    Incident.objects.update(severity="P1", privacy_at_risk=True)
    return revision, peer


def add_rule(team, **rule_input):
    create_rule(team.organisation, by=SYSTEM, rule_input={"kinds": ["rollback.start"], **rule_input})


def declare(team, severity, **fields):
    where = {"service": team.environment.service, "environment": team.environment}
    return incidents.declare(team.organisation, by=team.rae, title="More errors", severity=severity, **where, **fields)


def prepare(team, incident, by=None):
    incident = Incident.objects.get(pk=incident.pk)
    return proposals.prepare(incident, by=by or team.rae, revision=team.revision, target=team.good, inputs={})


def get_named_roles(team, incident, by=None):
    return set(prepare(team, incident, by).draft.policy_decision.required_approvers["all_of"])


def has_banner(person, incident):
    return "data-unconfirmed-change" in sign_in(person).get(incident.get_absolute_url()).text


def test_second_incident_needs_the_approvers_of_the_first(team):
    add_rule(team, name="Skips", kinds=["rollback.skip"], severities=["P1"], all_of=["founder"])
    rollback = proposals.propose(*prepare(team, declare(team, "P2")))
    assert set(rollback.approval_request.rule["all_of"]) == {"cto", SPECIALIST}
    assert "INC-1, which is also open" in rollback.approval_request.rule["because"]
    assert evaluate_for_run(rollback, "rollback.skip").required_approvers["all_of"] == ["founder"]


def test_less_severe_incident_adds_only_its_impacts(team):
    incident = declare(team, "P0")
    assert get_named_roles(team, incident) == {SPECIALIST}
    Incident.objects.update(privacy_at_risk=False)
    assert prepare(team, incident).draft.policy_decision.needs_no_approval


def test_less_severe_incident_does_not_cancel_a_waiver_for_an_impact(team):
    Incident.objects.update(severity="P3", privacy_at_risk=False, externally_visible=False)
    add_rule(team, name="Outages start immediately", impacts=["externally_visible"])
    assert prepare(team, declare(team, "P2", externally_visible=True)).draft.policy_decision.needs_no_approval


@pytest.mark.parametrize("change", ["lower", "clear", "move"])
def test_customer_message_keeps_its_approvers_until_a_second_user_confirms(team, change):
    where = {"service": team.environment.service.slug, "environment": team.environment.name}
    conditions = {"kinds": ["message.external"], "severities": ["P1"], "impacts": ["privacy"], **where}
    add_rule(team, name="Messages", all_of=["cto"], **conditions)
    if change == "lower":
        incidents.change_severity(team.incident, by=team.rae, severity="P3")
    elif change == "clear":
        incidents.set_privacy_risk(team.incident, by=team.rae, at_risk=False)
    else:
        scope_changes.move(team.incident, EnvironmentFactory(service=team.environment.service, name="eu"), by=team.rae)
    assert get_required_approval(Incident.objects.get(), "public").required_approvers["all_of"] == ["cto"]

    reassessments.confirm(team.incident, by=team.peer)
    assert get_required_approval(Incident.objects.get(), "public") is None


def test_lowered_incident_keeps_its_approvers_until_a_second_user_confirms(team):
    incidents.change_severity(team.incident, by=team.rae, severity="P3")
    incidents.set_privacy_risk(team.incident, by=team.rae, at_risk=False)
    assert (
        get_named_roles(team, team.incident) == get_named_roles(team, team.incident, team.peer) == {"cto", SPECIALIST}
    )
    assert has_banner(team.peer, team.incident)

    duplicate_account = PersonFactory(organisation=team.organisation, name=team.rae.name, roles=["cto"])
    for person in (team.rae, duplicate_account):
        response = make_api_client(person, "write").post(f"/api/v1/incidents/{team.incident.pk}/confirmation")
        assert response.status_code == 403
    sign_in(team.peer).post(reverse("incidents:confirm_reassessment", args=[team.incident.pk]))
    assert get_named_roles(team, team.incident) == set()
    assert not has_banner(team.peer, team.incident)


@pytest.mark.parametrize("change", ["resolve", "move", "merge"])
def test_taking_an_incident_away_keeps_its_approvers(team, change):
    incident = declare(team, "P3")
    if change == "resolve":
        incidents.resolve(team.incident, by=team.rae)
    elif change == "move":
        scope_changes.move(team.incident, EnvironmentFactory(service=team.environment.service, name="eu"), by=team.rae)
    else:
        incidents.change_severity(team.incident, by=team.rae, severity="P3")
        merging.merge(team.incident, incident, by=team.rae)
    assert get_named_roles(team, incident) == {"cto", SPECIALIST}


def test_resolution_binds_only_its_author_for_a_limited_time(team):
    incidents.resolve(team.incident, by=team.rae)
    assert get_named_roles(team, declare(team, "P0")) == {SPECIALIST}, "the P0 waiver applies, the flag is kept"
    incident = Incident.objects.active().get()
    assert get_named_roles(team, incident, team.peer) == set()
    RetainedAssessment.objects.update(expires_at=timezone.now() - timedelta(days=1))
    assert get_named_roles(team, incident) == set()


def test_unconfirmed_resolution_is_explained_on_the_next_proposal(team):
    incidents.resolve(team.incident, by=team.rae)
    confirm_url = reverse("incidents:confirm_reassessment", args=[team.incident.pk])
    assert not has_banner(team.rae, team.incident)
    assert confirm_url in sign_in(team.peer).get(team.incident.get_absolute_url()).text

    proposal = sign_in(team.rae).get(reverse("rollbacks:new"), {"incident": declare(team, "P3").pk}, follow=True)
    assert f"earlier assessment of {team.incident.reference}" in proposal.text


def test_resolving_and_reopening_confirms_nothing(team):
    incidents.set_privacy_risk(team.incident, by=team.rae, at_risk=False)
    incidents.resolve(team.incident, by=team.rae)
    incidents.reopen(team.incident, by=team.rae, reason="Still failing")
    assert SPECIALIST in get_named_roles(team, team.incident, team.peer)


def test_raising_the_severity_applies_immediately(team):
    incidents.change_severity(team.incident, by=team.rae, severity="P0")
    assert get_named_roles(team, team.incident) == {SPECIALIST}


def test_correction_keeps_the_approvers_of_an_impact(team):
    Incident.objects.update(severity="P3", privacy_at_risk=False, affected_users_percent=90)
    add_rule(team, name="Many users", impacts=["many_users"], all_of=["founder", "cto"])
    corrections.correct(team.incident, by=team.rae, affected_users_percent=1)
    assert get_named_roles(team, team.incident) == {"founder", "cto"}


def test_playbook_approvers_of_the_earlier_severity_are_kept(team):
    Incident.objects.update(severity="P2", privacy_at_risk=False)
    team.revision = team.publish(PLAYBOOK + "approvals: {all_of: [cto], by_severity: {P2: {all_of: [founder]}}}\n")
    incidents.change_severity(team.incident, by=team.rae, severity="P3")
    assert get_named_roles(team, team.incident) == {"cto", "founder"}
    assert has_banner(team.peer, team.incident)


def test_rule_for_the_lower_severity_does_not_replace_the_default_approvers(team):
    Incident.objects.update(severity="P2", privacy_at_risk=False)
    add_rule(team, name="P3 needs the founder", severities=["P3"], all_of=["founder"])
    incidents.change_severity(team.incident, by=team.rae, severity="P3")
    assert "technical-lead" in prepare(team, team.incident).draft.policy_decision.required_approvers["any_of"]
    assert has_banner(team.peer, team.incident)


def test_change_that_removes_no_approver_asks_for_nothing(team):
    Incident.objects.update(severity="P2")
    incidents.change_severity(team.incident, by=team.rae, severity="P3")
    assert "INC-1" not in prepare(team, team.incident).draft.policy_decision.explanation
    assert not has_banner(team.peer, team.incident)


def test_change_by_a_service_token_needs_two_users(team):
    token = ServiceAccount("CI", team.organisation.pk, frozenset({DECLARE}))
    incidents.change_severity(team.incident, by=token, severity="P3")
    reassessments.confirm(team.incident, by=team.rae)
    with pytest.raises(ForbiddenError):
        reassessments.confirm(team.incident, by=team.rae)
    assert "cto" in get_named_roles(team, team.incident)
    reassessments.confirm(team.incident, by=team.peer)
    assert "cto" not in get_named_roles(team, team.incident)


@pytest.mark.usefixtures("transactional_db")
def test_later_incident_withdraws_the_request_only_if_it_adds_an_approver(team):
    Incident.objects.update(privacy_at_risk=False)
    rollback = proposals.propose(*prepare(team, team.incident))
    other = declare(team, "P0")
    assert withdraw_outdated() == 0
    incidents.set_privacy_risk(other, by=team.peer, at_risk=True)
    cto = Person.objects.get(name="cto")
    with pytest.raises(StaleRequestError):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=cto)
    assert withdraw_outdated() == 1


def test_incidents_count_through_a_shared_connection_without_being_named(team):
    staging = EnvironmentFactory(service=team.environment.service, name="staging", kind="staging")
    hosting = team.environment.connections.get(role="hosting").connection
    EnvironmentConnection.objects.create(
        organisation=team.organisation, environment=staging, role="hosting", connection=hosting
    )
    (assessment,) = list_assessments(Incident(severity="P3"), staging, team.rae.pk, reaches_production=True)
    assert (assessment.severity, assessment.impacts) == ("P1", {"privacy"})
    assert team.incident.reference not in assessment.label
