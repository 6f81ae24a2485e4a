"""After a rollback, redeploying requires another person to approve the root cause and test evidence."""

from __future__ import annotations

from typing import Any

import pytest

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.handlers import get_facts
from apps.core.exceptions import ForbiddenError
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.models import Environment
from apps.playbooks import library
from apps.readiness import deploy_gate
from apps.releases.tracking.live_release import record_went_live
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory
from tests.errors import raises_code
from tests.html import compact_html
from tests.releases.support.redeploy import CAUSE, cast_vote, request_redeploy
from tests.support.clients import make_api_client, sign_in


@pytest.fixture(autouse=True)
def _every_release_has_a_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(library, "list_applicable_slugs", lambda environment: ["portal-release-rollback"])


@pytest.fixture
@shared_rows()
def pinned(production: Environment) -> Environment:
    """Production, rolled back to v1."""
    good = DeploymentFactory(environment=production, version="v1")
    record_went_live(production, good, by=SYSTEM, pinned=True)
    production.refresh_from_db()
    return production


@pytest.fixture
@shared_rows()
def tess(pinned: Environment) -> Person:
    """A second approver."""
    return PersonFactory(organisation=pinned.organisation, name="Tess", roles=["technical-lead"])


def gate_passes(environment: Environment, version: str = "v3") -> bool:
    return deploy_gate.evaluate_gate(environment.service, environment, version).passes


def get_gate_reasons(environment: Environment, version: str = "v3") -> str:
    return " ".join(deploy_gate.evaluate_gate(environment.service, environment, version).reasons)


def test_gate_blocks_with_reason_after_rollback(pinned: Environment) -> None:
    assert not gate_passes(pinned)
    assert "was rolled back to v1" in get_gate_reasons(pinned)
    assert "Approval has not been requested" in get_gate_reasons(pinned)
    # v1 is the release that production is pinned to, so it may still be deployed.
    assert gate_passes(pinned, "v1")


def test_gate_passes_after_approval(pinned: Environment, ivo: Person, tess: Person) -> None:
    approval_request = request_redeploy(pinned, ivo)
    assert not gate_passes(pinned)
    assert "The request from Ivo is pending" in get_gate_reasons(pinned)
    cast_vote(approval_request, tess)
    assert gate_passes(pinned)
    # The approval covers only the requested version, v3.
    assert not gate_passes(pinned, "v4")
    event = Event.objects.get(kind="deployment.redeployment_allowed")
    assert (event.actor_name, event.details["version"]) == ("Tess", "v3")


def test_requester_cannot_approve(pinned: Environment, ivo: Person, tess: Person) -> None:
    with pytest.raises(ForbiddenError):
        cast_vote(request_redeploy(pinned, ivo), ivo)
    assert not gate_passes(pinned)


def test_request_requires_another_approver(pinned: Environment, ivo: Person) -> None:
    with raises_code("nobody_else"):
        request_redeploy(pinned, ivo)


def test_rejection_blocks_gate_and_allows_new_request(pinned: Environment, ivo: Person, tess: Person) -> None:
    cast_vote(request_redeploy(pinned, ivo), tess, "reject")
    assert not gate_passes(pinned)
    cast_vote(request_redeploy(pinned, ivo), tess)
    assert gate_passes(pinned)


def test_duplicate_request_for_version_is_rejected(pinned: Environment, ivo: Person, tess: Person) -> None:
    approval_request = request_redeploy(pinned, ivo)
    with raises_code("already_asked"):
        request_redeploy(pinned, tess)
    cast_vote(approval_request, tess)
    with raises_code("already_asked"):
        request_redeploy(pinned, tess)
    assert request_redeploy(pinned, ivo, "v4").state == "open"


def test_requester_can_withdraw_an_open_request_so_that_a_colleague_submits_it(
    pinned: Environment, ivo: Person, tess: Person
) -> None:
    url = f"/approvals/{request_redeploy(pinned, ivo).pk}/retraction/"
    assert sign_in(tess).post(url).status_code == 403
    assert sign_in(ivo).post(url).status_code == 302
    assert not gate_passes(pinned)

    replacement = request_redeploy(pinned, PersonFactory(organisation=ivo.organisation, roles=["admin"]))
    cast_vote(replacement, tess)
    assert sign_in(replacement.requester).post(f"/approvals/{replacement.pk}/retraction/").status_code == 409
    assert gate_passes(pinned)


def test_later_rollback_requires_new_approval(pinned: Environment, ivo: Person, tess: Person) -> None:
    cast_vote(request_redeploy(pinned, ivo), tess)
    deployment = DeploymentFactory(environment=pinned, version="v2")
    record_went_live(pinned, deployment, by=SYSTEM, pinned=True)
    assert not gate_passes(pinned)


def test_rolling_forward_opens_gate(pinned: Environment, ivo: Person, tess: Person) -> None:
    fixed = DeploymentFactory(environment=pinned, version="v3")
    record_went_live(pinned, fixed, by=SYSTEM, pinned=False)
    assert gate_passes(pinned)
    with raises_code("not_pinned"):
        request_redeploy(pinned, ivo)


def test_rule_sets_required_approvers(pinned: Environment, ivo: Person, tess: Person) -> None:
    Rule.objects.create(
        organisation=pinned.organisation,
        name="Two for the next try",
        kinds=["deployment.redeploy"],
        required_approvers={"all_of": ["technical-lead", "founder"]},
    )
    ava = PersonFactory(organisation=pinned.organisation, name="Ava", roles=["founder"])
    approve_configuration()
    approval_request = request_redeploy(pinned, ivo)
    cast_vote(approval_request, tess)
    assert not gate_passes(pinned)
    cast_vote(approval_request, ava)
    assert gate_passes(pinned)


def test_deployment_freeze_blocks_approved_redeployment(pinned: Environment, ivo: Person, tess: Person) -> None:
    cast_vote(request_redeploy(pinned, ivo), tess)
    start_freeze(ivo.organisation, by=ivo, stops="deployments", scope="organisation", reason="The cause is not known")
    assert not gate_passes(pinned)


@pytest.mark.core
@pytest.mark.parametrize("holds", [True, False])
def test_approvers_see_whether_the_release_needs_a_roll_forward(pinned, ivo, tess, holds) -> None:
    pinned.pins.update(is_enforced_by_provider=holds)
    facts = {fact.label: fact.text for fact in get_facts(request_redeploy(pinned, ivo))}
    assert ("rolls forward" in facts["Effect of approval"]) is holds


def test_approvers_see_root_cause_and_evidence(pinned: Environment, ivo: Person, tess: Person) -> None:
    facts = {fact.label: fact.text for fact in get_facts(request_redeploy(pinned, ivo))}
    assert facts["Root cause"] == CAUSE["root_cause"]
    assert facts["Changes and tests"] == CAUSE["evidence"]
    assert facts["Rolled back to"] == "v1 in portal production"


@pytest.mark.parametrize("field", ["version", "root_cause", "evidence"])
def test_request_requires_version_root_cause_and_evidence(
    pinned: Environment, ivo: Person, tess: Person, field: str
) -> None:
    path = f"/api/v1/services/portal/environments/{pinned.name}/redeployments"
    body: dict[str, Any] = {"version": "v3", **CAUSE, field: " "}
    response = make_api_client(ivo).post(path, body, content_type="application/json")
    assert (response.status_code, response.json()["field"]) == (422, field)
    assert not ApprovalRequest.objects.exists()


def test_api_creates_and_lists_redeployment_requests(
    pinned: Environment, ivo: Person, tess: Person, sam: Person
) -> None:
    path = f"/api/v1/services/portal/environments/{pinned.name}/redeployments"
    response = make_api_client(ivo).post(path, {"version": "v3", **CAUSE}, content_type="application/json")
    assert (response.status_code, response.json()["state"]) == (202, "open")
    rows = make_api_client(tess).get(path).json()["items"]
    assert [row["approval"] for row in rows] == [response.json()["approval"]]
    # Sam is a stakeholder and cannot request a redeployment.
    assert (
        make_api_client(sam).post(path, {"version": "v4", **CAUSE}, content_type="application/json").status_code == 403
    )
    # The request is still pending, so the gate stays closed.
    gate = (
        make_api_client(tess)
        .get("/api/v1/gate", {"service": "portal", "environment": pinned.name, "version": "v3"})
        .json()
    )
    assert not gate["pass"]


def test_other_tenants_environment_returns_404(pinned: Environment, mallory: Person) -> None:
    foreign = make_api_client(mallory).get(f"/api/v1/services/portal/environments/{pinned.name}/redeployments")
    missing = make_api_client(mallory).get("/api/v1/services/nothing/environments/nowhere/redeployments")
    assert (foreign.status_code, foreign.content) == (missing.status_code, missing.content)
    assert foreign.status_code == 404
    assert sign_in(mallory).get(f"/services/portal/{pinned.name}/redeployments/").status_code == 404


def test_redeployment_is_requested_by_form(pinned: Environment, ivo: Person, tess: Person) -> None:
    client = sign_in(ivo)
    page = f"/services/portal/{pinned.name}/redeployments/"
    assert page in client.get("/services/portal/").content.decode()
    assert client.post(page, {"version": "v3", "root_cause": "", "evidence": "x"}).status_code == 422
    assert client.post(page, {"version": "v3", **CAUSE}).status_code == 302
    html = compact_html(sign_in(tess).get(page))
    assert CAUSE["root_cause"] in html
    assert "Review request" in html
