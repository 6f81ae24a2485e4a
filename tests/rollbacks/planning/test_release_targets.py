"""Plans and automatic rollbacks honour verdicts from other environments, and label configuration-only rollbacks."""

from __future__ import annotations

import pytest

from apps.accounts.models import Organisation
from apps.deployments.models import Deployment
from apps.detection.models import Proposal
from apps.detection.monitors import watches
from apps.drills.models import Drill
from apps.releases.marking import mark_unfit
from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.releases.verdicts import get_release_verdicts
from apps.rollbacks.models import Rollback
from tests.deployments.factories import DeploymentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, get_deployment_id
from tests.rollbacks.support.release_targets import deploy_in_eu
from tests.rollbacks.support.rolled_back_releases import get_form_html, list_preselected_targets, post_proposal
from tests.support.clients import sign_in


def roll_back_target_in_eu(scenario: Scenario) -> None:
    in_eu = deploy_in_eu(scenario, scenario.good)
    mark_rolled_back(in_eu, DeploymentFactory(environment=in_eu.environment, hours_ago=9), by="RB-7")


def add_older_release(scenario: Scenario) -> Deployment:
    reference = get_deployment_id(scenario, "v2.30.3")
    return DeploymentFactory(environment=scenario.environment, reference=reference, hours_ago=200, good=True)


@pytest.mark.parametrize(
    ("code", "text"), [("taken_back", "rolled back in eu by RB-7"), ("known_bad", "known bad in eu")]
)
def test_target_with_a_verdict_elsewhere_requires_a_reason(scenario: Scenario, code: str, text: str) -> None:
    scenario.publish(ONLY_HOSTING)
    if code == "known_bad":
        mark_unfit(deploy_in_eu(scenario, scenario.good), by=scenario.rae, reason="Corrupts invoices")
    else:
        roll_back_target_in_eu(scenario)
    assert list_preselected_targets(scenario) == []
    assert 'name="reason"' in get_form_html(scenario, target=scenario.good.pk)
    assert post_proposal(scenario).json()["code"] == "no_known_good_target"
    assert post_proposal(scenario, target="2.30.4").json()["code"] == code
    findings = post_proposal(scenario, target="2.30.4", reason="The lesser evil").json()["findings"]
    for expected in (text, "The lesser evil"):
        assert any(expected in finding["text"] for finding in findings)


def test_automatic_rollback_skips_a_release_rolled_back_elsewhere(scenario: Scenario) -> None:
    older = add_older_release(scenario)
    roll_back_target_in_eu(scenario)
    playbook = scenario.publish(WATCHED_PLAYBOOK).playbook
    watch = watches.start(playbook, scenario.environment, by=scenario.rae, severity="P1")
    file_reports(scenario)
    poll_watch_now(watch)
    assert Proposal.objects.get().rollback.target == older


def test_configuration_only_rollback_is_chosen_explicitly_and_labelled(scenario: Scenario) -> None:
    scenario.publish(ONLY_HOSTING)
    Deployment.objects.update(commit="abc1234")
    older = add_older_release(scenario)  # also links the changed deployments
    assert list_preselected_targets(scenario) == [str(older.pk)]
    assert "(configuration only)" in get_form_html(scenario)

    response = post_proposal(scenario, target=str(scenario.good.pk)).json()
    assert response["configuration_only"] is True
    assert any("same code" in finding["text"] for finding in response["findings"])
    rollback = Rollback.objects.get(pk=response["id"])
    assert rollback.approval_request.title == "Roll back portal production to v2.30.4 (configuration only)"
    assert scenario.run(scenario.approve(rollback)).state == "succeeded"
    assert get_release_verdicts([rollback.target.release_id]) == {}
    Organisation.objects.update(requires_redeployment_approval=False)
    scenario.environment.pins.update(is_enforced_by_provider=False)
    assert "(configuration only)" in sign_in(scenario.rae).get(rollback.get_absolute_url()).text


@pytest.mark.parametrize("is_drill", [True, False])
def test_run_records_whether_it_was_a_drill(scenario: Scenario, is_drill: bool) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    if is_drill:
        rollback.incident.drill = Drill()
    record_went_live(scenario.environment, scenario.good, by=scenario.rae, pinned=True, rollback=rollback)
    scenario.bad.refresh_from_db()
    assert (scenario.bad.rolled_back_to, scenario.bad.rolled_back_for_incident) == (scenario.good, not is_drill)
