"""A run that did not succeed can be proposed again, and its fallback is recommended only when called for."""

from __future__ import annotations

import re
from html import unescape

import pytest

from apps.approvals.requests.ballot import Ballot
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.conftest import Scenario, get_deployment_id
from tests.rollbacks.responses import serialize_rollback
from tests.rollbacks.support.run_follow_up import FAILING_PLAYBOOK, RECOVERY_PLAYBOOK
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

PLAYBOOK = FAILING_PLAYBOOK % ("", "if_it_fails: disaster-recovery")
FAILING_CHECK = "\n  - {name: It works, check: {path: /api/health, status: 299, within_seconds: 1}}"


def get_first_proposal_url(scenario: Scenario, label: str) -> str:
    """Return the first link in the incident's rollback panel whose text contains `label`."""
    html = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).text
    panel = html.partition('id="decision"')[2]
    links = re.findall(r'href="(/rollbacks/new/[^"]+)"(.*?)</a>', panel, flags=re.DOTALL)
    return next(unescape(url) for url, text in links if label in text)


def test_failed_run_suggests_same_playbook_target_and_inputs(scenario: Scenario) -> None:
    scenario.publish(RECOVERY_PLAYBOOK)
    older = DeploymentFactory(
        environment=scenario.environment, reference=get_deployment_id(scenario, "v2.30.3"), hours_ago=200, good=True
    )
    scenario.environment.refresh_from_db()
    rollback = scenario.approve(scenario.propose(PLAYBOOK, older, impact="No one can pay"))
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422)
    assert scenario.run(rollback).state == "failed"
    browser = sign_in(scenario.rae)
    url = get_first_proposal_url(scenario, "Propose again")
    assert serialize_rollback(rollback)["propose_again"]["html_url"].endswith(url)
    assert "data-propose-again" in browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    form = browser.get(url).context
    assert (form["selected_playbook"][0].slug, form["selected_target_id"]) == ("shop-rollback", str(older.pk))
    assert [field["value"] for field in form["inputs"]] == ["No one can pay"]
    assert browser.get(url.replace(str(rollback.pk), "nonsense")).status_code == 404


def test_api_body_repeats_a_rejected_proposal(scenario: Scenario) -> None:
    rollback = scenario.propose(PLAYBOOK, impact="No one can pay")
    assert serialize_rollback(rollback)["propose_again"] is None
    lifecycle.vote_on_run(rollback, Ballot("reject", rollback.plan_hash, note="Not yet"), by=scenario.ava)
    assert "data-propose-again" in sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/").content.decode()
    client = make_api_client(scenario.rae)
    body = client.get(f"/api/v1/rollbacks/{rollback.pk}").json()["propose_again"]["body"]
    response = client.post(f"/api/v1/incidents/{scenario.incident.pk}/rollbacks", body, content_type="application/json")
    repeated = Rollback.objects.get(pk=response.json()["id"])
    assert (repeated.revision, repeated.target, repeated.inputs) == (rollback.revision, scenario.good, rollback.inputs)


def test_incident_reports_a_cancelled_run_and_offers_to_propose_again(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose())
    lifecycle.cancel(rollback, by=scenario.rae, reason="Fixing forward instead")
    assert scenario.run(rollback).state == "cancelled"
    html = sign_in(scenario.rae).get(scenario.incident.get_absolute_url()).text
    assert "Cancelled" in html
    assert "data-propose-again" in html


def test_fallback_is_suggested_when_the_rollback_did_not_help(scenario: Scenario) -> None:
    scenario.publish(RECOVERY_PLAYBOOK)
    playbook = FAILING_PLAYBOOK % (FAILING_CHECK, "if_it_fails: disaster-recovery")
    rollback = scenario.run(scenario.approve(scenario.propose(playbook)))
    run_json = serialize_rollback(rollback)
    assert (run_json["state"], run_json["fallback"]["recommended"]) == ("failed", True)
    assert run_json["propose_again"] is None, "the target is already live"
    assert run_json["fallback"]["html_url"].endswith(get_first_proposal_url(scenario, "Propose"))


def test_flag_change_that_did_not_help_is_not_offered_again(scenario: Scenario) -> None:
    playbook = """
version: 1
slug: flags-only
name: Flags only
keeps_release: true
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off, use: flags.flags_off, with: {flags: "{release.flags}"}}"""
    rollback = scenario.run(scenario.approve(scenario.propose(playbook + FAILING_CHECK, scenario.bad)))

    assert rollback.state == "failed"
    assert "again=" not in get_first_proposal_url(scenario, "Propose")
