"""Without other approvers, starting counts as approving: it needs losses, typed name and recent sign-in."""

from __future__ import annotations

from typing import Any

import pytest

from apps.approvals.requests.ballot import Ballot
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ForbiddenError
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD
from tests.approvals.conftest import expire_recent_sign_in
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

LOSS = "Orders of today are gone."
NO_APPROVAL_PLAYBOOK = ONLY_HOSTING.replace("[founder, client-success-lead]", "[]").replace(
    "steps:", f"losses: [{LOSS}]\nsteps:"
)


@pytest.fixture
def no_approval_scenario(scenario: Scenario) -> Scenario:
    """The scenario with an organisation rule that waives approval at P1."""
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"name": "P1 starts at once", "severities": ["P1"]})
    return scenario


def build_form_data(scenario: Scenario) -> dict[str, str]:
    """Return the data for the proposal form."""
    return {"incident": str(scenario.incident.pk), "playbook": "only-hosting", "target": str(scenario.good.pk)}


def test_page_shows_plan_before_requester_starts_it(no_approval_scenario: Scenario) -> None:
    no_approval_scenario.publish(NO_APPROVAL_PLAYBOOK)
    browser = sign_in(no_approval_scenario.rae)
    form = browser.get(f"/rollbacks/new/?incident={no_approval_scenario.incident.pk}&playbook=only-hosting")
    assert "review the plan and start the run" in form.content.decode()
    run_url = browser.post("/rollbacks/new/", build_form_data(no_approval_scenario))["Location"]
    rollback = Rollback.objects.get()
    assert (run_url, rollback.state) == (f"/rollbacks/{rollback.pk}/", "awaiting_approval")
    worker.write_heartbeat()
    page = browser.get(run_url).content.decode()
    assert "No approval needed" in page
    assert f"I accept: </span>{LOSS}" in page
    assert "Reject" not in page
    incident_page = browser.get(no_approval_scenario.incident.get_absolute_url()).content.decode()
    assert "Start rollback of portal production" in incident_page

    # An old session must reauthenticate.
    expire_recent_sign_in(browser)
    form_data = {"decision": "approve", "plan_hash": rollback.plan_hash, "accepts": [LOSS], "confirm": "portal"}
    reauth_url = browser.post(f"{run_url}approval/", form_data)["Location"]
    assert reauth_url.startswith("/accounts/reauthenticate/")
    assert browser.post(reauth_url, {"password": PASSWORD})["Location"] == run_url
    # The data loss must be accepted and the service name typed correctly.
    assert browser.post(f"{run_url}approval/", {**form_data, "accepts": []}).status_code == 422
    assert browser.post(f"{run_url}approval/", {**form_data, "confirm": "wrong"}).status_code == 422
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"
    for _ in range(2):  # a double submit starts it once
        assert browser.post(f"{run_url}approval/", form_data)["Location"] == run_url
    rollback.refresh_from_db()
    assert rollback.state == "queued"
    events = Event.objects.filter(kind__in=["rollback.authorised", "rollback.loss_accepted"])
    assert sorted(events.values_list("text", flat=True)) == [
        f"Rae accepted data loss: {LOSS}",
        "Started without approval under “P1 starts at once”: Roll back portal production to v2.30.4",
    ]


def test_api_lists_missing_confirmations_and_starts_nothing_without_them(no_approval_scenario: Scenario) -> None:
    no_approval_scenario.publish(NO_APPROVAL_PLAYBOOK)
    base_body = {"playbook": "only-hosting", "target": str(no_approval_scenario.good.pk)}

    def propose(*scopes: str, **fields: Any) -> Any:
        response = make_api_client(no_approval_scenario.rae, *scopes).post(
            f"/api/v1/incidents/{no_approval_scenario.incident.pk}/rollbacks",
            {**base_body, **fields},
            content_type="application/json",
        )
        return response.status_code, response.json()

    status, payload = propose("write", accepts=[LOSS], confirm="portal")
    assert (status, payload["code"], payload["needed"]) == (403, "scope_missing", "approve")
    assert "Proposing this plan also starts the run" in payload["detail"]
    status, payload = propose("write", "approve")
    assert (status, payload["losses"], payload["confirm"]) == (422, [LOSS], "portal")
    status, payload = propose("write", "approve", accepts=[LOSS])
    assert (status, payload["field"], payload["confirm"]) == (422, "confirm", "portal")
    assert not Rollback.objects.exists()
    status, payload = propose("write", "approve", accepts=[LOSS], confirm="portal")
    assert (status, payload["state"]) == (201, "queued")


def test_start_requires_propose_permission_and_votes_are_rejected(no_approval_scenario: Scenario) -> None:
    rollback = no_approval_scenario.propose(NO_APPROVAL_PLAYBOOK)
    confirmation = {"plan_hash": rollback.plan_hash, "accepts": [LOSS], "confirm": "portal"}
    ballot = Ballot("approve", rollback.plan_hash, accepts=[LOSS], confirm="portal")
    with pytest.raises(ForbiddenError):
        lifecycle.vote_on_run(rollback, ballot, by=no_approval_scenario.mallory)
    votes_url = f"/api/v1/approvals/{rollback.approval_request_id}/votes"
    response = make_api_client(no_approval_scenario.rae).post(
        votes_url, {"decision": "approve", **confirmation}, content_type="application/json"
    )
    assert response.status_code == 403
    assert "does not need approval" in response.json()["detail"]
    # Starting through the rollback's own endpoint requires the "approve" scope.
    path = f"/api/v1/rollbacks/{rollback.pk}/approvals"
    body = {"decision": "approve", **confirmation}
    assert (
        make_api_client(no_approval_scenario.rae, "write").post(path, body, content_type="application/json").status_code
        == 403
    )
    assert (
        make_api_client(no_approval_scenario.rae, "approve")
        .post(path, body, content_type="application/json")
        .status_code
        == 201
    )
    rollback.refresh_from_db()
    assert rollback.state == "queued"
