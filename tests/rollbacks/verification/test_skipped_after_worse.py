"""A rollback that made things worse stops blocking the releases that it only skipped."""

import pytest
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.incidents.models import Incident
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.targets import get_eligibility
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from tests.deployments.factories import DeploymentFactory
from tests.rollbacks.support.outcomes import FAULTY, HEALTHY, assess_at, make_worse, store_rounds
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback


def add_skipped(scenario, run, **fields):
    """Add a verified release between the target and the faulty one, with the same mark as that."""
    skipped = DeploymentFactory(environment=scenario.environment, version="v2.30.9", hours_ago=48)
    replaced = Deployment.objects.filter(pk=run.previous_id)
    mark = replaced.values("rolled_back_by", "rolled_back_at", "rolled_back_to", "rolled_back_for_incident").get()
    values = {"verification_state": "verified", "confirmed": True, "served_at": skipped.deployed_at, **mark, **fields}
    Deployment.objects.filter(pk=skipped.pk).update(**values)
    return skipped


def roll_back(scenario):
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


def list_marked():
    return sorted(Deployment.objects.exclude(rolled_back_by="").values_list("version", flat=True))


def test_skipped_release_is_a_target_again_after_the_undo(scenario):
    run = roll_back(scenario)
    skipped = add_skipped(scenario, run)
    assert get_eligibility(skipped).label == f"Skipped by {run.reference}"

    run = make_worse(run)
    undo = proposals.propose_undo(run, proposals.prepare_undo(run, by=scenario.rae))
    poll_host_now(scenario.run(scenario.approve(undo)).environment)

    environment = Environment.objects.get(pk=run.environment_id)
    assert (environment.live, list_marked()) == (scenario.bad, [scenario.bad.version])
    assert get_eligibility(skipped).is_known_good
    assert not evaluate_gate(run.service, environment, scenario.bad.version).passes


@pytest.mark.parametrize(
    "fields",
    [
        {"verification_state": "failed"},
        {"verification_state": "inconclusive", "adverse_evidence_at": timezone.now()},
        {"good": False},
        {"rolled_back_by": "RB-11 because of INC-1 on 1 Jan, 12:00 UTC"},
    ],
)
def test_release_with_evidence_of_its_own_stays_marked(scenario, fields):
    run = roll_back(scenario)
    skipped = add_skipped(scenario, run, **fields)
    make_worse(run)
    assert list_marked() == [skipped.version, scenario.bad.version]


def test_suspected_release_stays_marked(scenario):
    run = roll_back(scenario)
    skipped = add_skipped(scenario, run)
    Incident.objects.filter(pk=run.incident_id).update(suspect=skipped)
    make_worse(run)
    assert list_marked() == [skipped.version, scenario.bad.version]


def test_rollback_that_helped_keeps_its_marks(scenario):
    run = roll_back(scenario)
    skipped = add_skipped(scenario, run)
    store_rounds(run, -120, 0, FAULTY)
    store_rounds(run, 20, 300, HEALTHY)
    assert assess_at(run, 300).outcome.verdict == "better"
    assert list_marked() == [skipped.version, scenario.bad.version]
