"""Proposers and approvers learn whether a target is verified, and automatic rollbacks avoid an unverified one."""

from datetime import timedelta

from django.db.models import F

from apps.accounts.permissions import FULL_VISIBILITY
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.deployments.models import Deployment
from apps.detection.models import Proposal
from apps.detection.monitors import watches
from apps.drills import lifecycle as drills
from apps.incidents import lifecycle as incidents
from apps.releases.targets.eligibility import get_eligibility
from apps.rollbacks.models import Rollback
from rollback_portal.client.rollbacks import format_proposal
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import file_reports, poll_watch_now
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.rolled_back_releases import get_form_html, list_preselected_targets, post_proposal


def test_unverified_old_target_is_labelled_for_proposer_and_approver(scenario):
    scenario.publish(ONLY_HOSTING)
    Deployment.objects.filter(pk=scenario.good.pk).update(good=None, deployed_at=F("deployed_at") - timedelta(days=30))
    assert list_preselected_targets(scenario) == [str(scenario.good.pk)]
    form_html = get_form_html(scenario)
    assert "Unverified" in form_html
    assert "days old" in form_html

    response = post_proposal(scenario).json()
    findings = [finding for finding in response["findings"] if finding.get("code", "").startswith("target_")]
    assert [(finding["code"], finding["level"]) for finding in findings] == [
        ("target_unverified", "warning"),
        ("target_stale", "warning"),
    ]
    message = ApprovalMessage([Rollback.objects.get().approval_request]).render(FULL_VISIBILITY)
    for finding in findings:
        assert finding["text"] in message
        assert finding["text"] in format_proposal(response)


def test_automatic_rollback_waits_for_a_verified_target(scenario):
    Deployment.objects.update(good=None)
    playbook = scenario.publish(WATCHED_PLAYBOOK).playbook
    watch = watches.start(playbook, scenario.environment, by=scenario.rae, severity="P1")
    file_reports(scenario)
    poll_watch_now(watch)
    watch.refresh_from_db()
    assert not Proposal.objects.exists()
    assert "is unverified" in watch.problem

    Deployment.objects.filter(pk=scenario.good.pk).update(verification_state="verified")
    poll_watch_now(watch)
    rollback = Proposal.objects.get().rollback
    assert rollback.target == scenario.good
    assert "target_verified" in [finding.get("code") for finding in rollback.plan.findings]


def test_drill_does_not_count_against_a_release(scenario):
    staging = EnvironmentFactory(service=scenario.environment.service, name="staging", kind="staging")
    deployment = DeploymentFactory(environment=staging, hours_ago=2)
    drill = drills.start(scenario.publish(ONLY_HOSTING).playbook, by=scenario.rae, environment=staging)
    drill.incident.started_at = deployment.deployed_at
    drill.incident.save(update_fields=["started_at"])
    incidents.identify(drill.incident, by=scenario.rae, suspect=deployment)
    assert get_eligibility(deployment).status == "unverified"
