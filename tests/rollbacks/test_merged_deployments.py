"""Runs that refer to a duplicate deployment survive its merge."""

import hashlib

import pytest
from django.db import transaction

from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.releases.targets.identifiers import get_by_identifier
from apps.releases.tracking.confirmation import confirm_deployments
from apps.releases.tracking.host import fetch_host_report
from apps.releases.tracking.merging import merge_deployments
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from apps.timeline.audit.verifier import verify_chain
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.merged_deployments import store_second_row

pytestmark = pytest.mark.core


def test_paused_run_finishes_after_its_target_is_merged(scenario):
    Incident.objects.update(suspect=scenario.good)
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    survivor = store_second_row(scenario.good)
    with transaction.atomic():
        assert not merge_deployments(survivor, scenario.good), "a worker may be executing the queued run"
    lifecycle.pause(rollback, by=scenario.rae, reason="Upgrade")
    assert scenario.run(rollback).state == "paused"

    with transaction.atomic():
        assert merge_deployments(survivor, scenario.good)

    merged = Rollback.objects.get()
    assert (merged.target, Incident.objects.get().suspect) == (survivor, survivor)
    assert hashlib.sha256(merged.plan.canonical).hexdigest() == rollback.plan_hash
    lifecycle.resume(merged, by=scenario.rae, reason="Upgraded")
    assert scenario.run(merged).state == "succeeded"
    assert verify_chain(scenario.organisation.pk).fault is None


def test_postponed_merge_keeps_targets_unambiguous_and_completes_later(scenario):
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    environment, duplicate = scenario.environment, scenario.good
    Deployment.objects.filter(pk=duplicate.pk).update(reference="run-17", confirmed=False)
    survivor = store_second_row(duplicate)
    Deployment.objects.filter(pk=survivor.pk).update(reference=duplicate.reference, version=duplicate.version)
    with transaction.atomic():
        assert not merge_deployments(survivor, duplicate)

    assert get_by_identifier(environment, duplicate.version, query_host=False) == survivor

    lifecycle.pause(rollback, by=scenario.rae, reason="Upgrade")
    assert scenario.run(rollback).state == "paused"
    report = fetch_host_report(environment, within_seconds=60, refresh=True)
    with transaction.atomic():
        confirm_deployments(environment, report)
    assert Rollback.objects.get().target == survivor
    assert Deployment.objects.get(pk=survivor.pk).merged_ids == [duplicate.pk]
