"""A target is compatible with the database only if every later release reported its migrations."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.accounts.permissions import FULL_VISIBILITY
from apps.communications.approvals.approval_messages import ApprovalMessage
from apps.deployments.models import Deployment
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.schema_compatibility import assess_target, get_plan_verdict
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.rolled_back_releases import get_form_html, post_proposal
from tests.support.clients import sign_in

ADDITIVE = [{"id": "0041", "kind": "additive", "reversible": True}]
DESTRUCTIVE = [{"id": "0042", "kind": "destructive", "reversible": False}]
REMARK = "Migrations unknown for v2.30.4. Migrations were not reported for v2.31.0."


@pytest.mark.parametrize(
    ("intermediate_report", "live_report", "fit", "unreported"),
    [
        ([], [], "safe", ""),
        (ADDITIVE, [], "safe", ""),
        (None, None, "unknown", "v3 and v2"),
        (None, [], "unknown", "v2"),
        (ADDITIVE, None, "unknown", "v3"),
        (None, DESTRUCTIVE, "blocked", "v2"),
    ],
)
def test_every_release_since_the_target_must_report(db, intermediate_report, live_report, fit, unreported):
    environment = EnvironmentFactory()
    target = DeploymentFactory(environment=environment, version="v1", hours_ago=3)
    DeploymentFactory(environment=environment, version="v2", hours_ago=2, migrations=intermediate_report)
    live = DeploymentFactory(environment=environment, version="v3", hours_ago=1, migrations=live_report)
    verdict = assess_target(target, live)
    assert verdict.compatibility == fit
    assert verdict.unknown_reason == (f"Migrations were not reported for {unreported}." if unreported else "")
    assert bool(verdict.loss) == (fit == "blocked")


@pytest.mark.parametrize(("stored_migrations", "fit"), [([], "unknown"), (ADDITIVE, "safe")])
def test_row_stored_without_the_flag_is_evidence_only_if_it_lists_migrations(db, stored_migrations, fit):
    target = DeploymentFactory(hours_ago=2)
    live = DeploymentFactory(environment=target.environment)
    Deployment.objects.filter(pk=live.pk).update(migrations=stored_migrations, migrations_reported=False)
    live.refresh_from_db()
    assert assess_target(target, live).compatibility == fit


def test_unreported_release_counts_after_it_was_rolled_back(db):
    target = DeploymentFactory(hours_ago=3)
    live = DeploymentFactory(environment=target.environment, hours_ago=2, migrations=[])
    DeploymentFactory(environment=target.environment, hours_ago=1)
    assert assess_target(target, live).compatibility == "unknown"


def test_release_with_the_timestamp_of_the_target_counts(db):
    target = DeploymentFactory(hours_ago=3)
    live = DeploymentFactory(environment=target.environment, deployed_at=target.deployed_at, migrations=DESTRUCTIVE)
    assert assess_target(target, live).compatibility == "blocked"


def test_verdict_is_unknown_without_a_live_release(db):
    assert assess_target(DeploymentFactory(), None).compatibility == "unknown"


def test_plan_that_keeps_the_live_release_has_no_remark(db):
    live = DeploymentFactory()
    assert assess_target(live, live).findings == []


def test_unknown_migrations_are_shown_everywhere_and_block_nothing(scenario):
    rollback = scenario.propose(ONLY_HOSTING)
    assert {"level": "unknown", "code": "migrations_unknown", "text": REMARK} in rollback.plan.findings
    assert REMARK in ApprovalMessage([rollback.approval_request]).render(FULL_VISIBILITY)
    assert REMARK in sign_in(scenario.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Migrations were not reported for v2.31.0." in get_form_html(scenario)
    advice_page = sign_in(scenario.rae).get(reverse("rollbacks:advice", args=[scenario.incident.pk]))
    assert "Migrations unknown" in advice_page.content.decode()

    plan = load_plan(rollback)
    assert plan["losses"] == []
    assert plan["confirm"] == ""
    assert scenario.approve(rollback).state == "queued"


def test_report_supplied_later_applies_to_new_plans_only(scenario):
    earlier_rollback = scenario.propose(ONLY_HOSTING)
    bad = scenario.bad
    register_deployment(scenario.environment, by=SYSTEM, reference=bad.reference, version=bad.version, migrations=[])
    response = post_proposal(scenario).json()
    assert response["schema"]["fit"] == "safe"
    assert "migrations_unknown" not in [finding.get("code") for finding in response["findings"]]
    earlier_verdict = get_plan_verdict(load_plan(earlier_rollback))
    assert earlier_verdict["fit"] == "unknown"
    assert earlier_verdict["met"] is True


def test_flag_step_does_not_claim_that_unreported_flags_needed_no_change(scenario):
    Deployment.objects.filter(pk=scenario.bad.pk).update(flags=[])
    scenario.incident.refresh_from_db()
    rollback = scenario.run(scenario.approve(scenario.propose()))
    assert rollback.steps.get(position=1).message == "No feature flags were reported, so none were changed."
