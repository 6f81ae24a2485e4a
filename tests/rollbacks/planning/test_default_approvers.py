"""Runs and playbook reviews under the defaults of a new organisation."""

import pytest

from apps.approvals.defaults import adopt_defaults
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.core.exceptions import ForbiddenError
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks import lifecycle
from tests.accounts.factories import PersonFactory
from tests.approvals.support.second_accounts import approve
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PLAYBOOK = """
version: 1
slug: plain
name: Plain
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


@pytest.fixture
@shared_setup
def admin(scenario):
    """An administrator who has adopted the defaults. The incident puts personal data at risk."""
    create_missing_rules(scenario.organisation)
    person = PersonFactory(organisation=scenario.organisation, roles=["admin"])
    adopt_defaults(scenario.organisation, by=person)
    approve(ApprovalRequest.objects.get(), scenario.ava)
    scenario.organisation.refresh_from_db()
    Incident.objects.update(privacy_at_risk=True)
    scenario.incident.refresh_from_db()
    return person


def test_any_other_approver_starts_a_run_without_a_specialist(scenario, admin):
    engineer = PersonFactory(organisation=scenario.organisation, roles=["on-call-engineer"])
    run = scenario.propose(PLAYBOOK)
    assert "any approver" in sign_in(engineer).get(f"/rollbacks/{run.pk}/").text
    (slot,) = make_api_client(admin).get(f"/api/v1/rollbacks/{run.pk}").json()["approvals"]["required"]
    assert "on-call-engineer" in slot["role"]
    for person in (scenario.rae, admin):
        with pytest.raises(ForbiddenError):
            lifecycle.vote_on_run(run, Ballot("approve", run.plan_hash), by=person)
    lifecycle.vote_on_run(run, Ballot("approve", run.plan_hash), by=engineer)
    assert scenario.run(run).state == "succeeded"


def test_first_specialist_voids_a_request_that_lacks_them(scenario, admin):
    run = scenario.propose(PLAYBOOK)
    PersonFactory(organisation=scenario.organisation, roles=["security-specialist"])
    assert ApprovalRequest.objects.get(pk=run.approval_request_id).state == "void"


@pytest.mark.parametrize(("is_widened", "state"), [(True, "draft"), (False, "published")])
def test_only_a_change_to_the_default_approvers_needs_a_review(scenario, admin, is_widened, state):
    named = PLAYBOOK + "approvals: {any_of: [incident-commander, technical-lead, founder]}"
    scenario.publish(named if is_widened else PLAYBOOK)
    draft = playbooks.create_draft(scenario.organisation, by=admin, content=PLAYBOOK if is_widened else named)
    path = f"/api/v1/playbooks/plain/revisions/{draft.number}/publication"
    response = make_api_client(admin).post(path, {"comment": "Other approvers"}, "application/json")
    assert response.status_code < 300, response.text
    draft.refresh_from_db()
    assert draft.state == state
