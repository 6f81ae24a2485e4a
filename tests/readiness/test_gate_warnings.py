"""The deploy gate warns during and after a rollback, and still passes the fix."""

import pytest
from django.db import transaction

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.drills.models import Drill
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.tracking.live_release import record_went_live, withdraw_rollback_marks
from apps.releases.tracking.registration import register_deployment
from apps.rollbacks import proposals
from apps.timeline.audit_log import SYSTEM
from tests.db_triggers import triggers_disabled
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.releases.support.gate_names import ask
from tests.releases.support.release_verdicts import create_scoped_user
from tests.rollbacks.conftest import fleet, scenario
from tests.rollbacks.fleet import get_member
from tests.rollbacks.support.outcomes import make_worse
from tests.rollbacks.support.shared_setup import create_approved_run, finish_hosting_rollback

__all__ = ["fleet", "scenario"]


@pytest.fixture
def run(scenario):
    Organisation.objects.update(requires_redeployment_approval=False)
    return finish_hosting_rollback(scenario, create_approved_run(scenario))


def check(environment, version="v9"):
    environment = Environment.objects.get(pk=environment.pk)
    return evaluate_gate(environment.service, environment, version)


def is_named(run, environment, version="v9"):
    return any(warning.endswith(run.get_absolute_url()) for warning in check(environment, version).warnings)


def put_live(environment, version):
    record_went_live(environment, DeploymentFactory(environment=environment, version=version), by=SYSTEM, pinned=False)


def test_queued_run_is_named_except_for_its_own_target(scenario):
    run = create_approved_run(scenario)

    assert is_named(run, run.environment)
    assert is_named(run, run.environment, scenario.bad.version)
    assert not is_named(run, run.environment, scenario.good.version)


def test_fix_passes_with_a_warning_until_another_release_is_live(scenario, run):
    environment = run.environment

    assert check(environment).passes
    assert is_named(run, environment)
    assert not is_named(run, environment, scenario.good.version)
    [warning] = ask(create_scoped_user(environment), environment, "v9")["warnings"]
    assert scenario.good.version in warning
    assert "v9" not in warning  # the gate knows nothing about the new release
    assert not any(text in warning for text in (run.reference, str(run.pk), run.incident.reference))

    with transaction.atomic():
        withdraw_rollback_marks(environment, run)  # it did not help
    assert is_named(run, environment)
    put_live(environment, "v9")
    assert check(environment, "v10").warnings == ()


def test_rolled_back_release_is_blocked_and_not_taken_for_a_possible_fix(scenario, run):
    assert not check(run.environment, scenario.bad.version).passes
    assert not is_named(run, run.environment, scenario.bad.version)


def test_undo_replaces_the_rollback_in_the_warning(scenario, run):
    run = make_worse(run)
    undo = proposals.propose_undo(run, proposals.prepare_undo(run, by=scenario.rae))
    scenario.run(scenario.approve(undo))

    assert is_named(undo, run.environment)
    assert not is_named(run, run.environment)


def test_other_production_environment_is_warned_until_it_has_a_later_release(run):
    eu = EnvironmentFactory(service=run.service, name="eu")
    staging = EnvironmentFactory(service=run.service, name="staging", kind="staging")

    assert is_named(run, eu)
    assert not is_named(run, staging)
    [warning] = [text for text in ask(create_scoped_user(eu), eu, "v9")["warnings"] if "was rolled back" in text]
    assert not any(text in warning for text in (run.reference, run.environment.name, run.target.version))

    put_live(eu, "v9")
    assert not is_named(run, eu, "v10")


def test_each_member_of_a_coordinated_rollback_is_named_in_its_environment(fleet):
    group = fleet.approve(fleet.propose([fleet.eu], [fleet.us]))
    eu, us = get_member(group, fleet.eu), get_member(group, fleet.us)
    expected = [True, True, False, False]

    assert [is_named(eu, fleet.eu), is_named(us, fleet.us), is_named(eu, fleet.us), is_named(eu, fleet.web)] == expected
    fleet.run(group)
    assert [is_named(eu, fleet.eu), is_named(us, fleet.us), is_named(eu, fleet.us), is_named(eu, fleet.web)] == expected


def test_drill_is_not_said_to_have_a_fault(run):
    with triggers_disabled("drills_drill"):
        Drill.objects.create(
            organisation=run.organisation, playbook=run.revision.playbook, day="2027-01-04", incident=run.incident
        )

    assert any("was a drill" in warning for warning in check(run.environment).warnings)


def test_rollback_outside_the_portal_is_named(scenario):
    environment = EnvironmentFactory(service=scenario.environment.service, name="qa", kind="staging")
    warnings = []
    for number, version in enumerate(["1.0", "2.0", "1.0", "3.0"]):
        register_deployment(environment, by=SYSTEM, version=version, reference=f"job-{number}")
        warnings.append(any("rolled back to 1.0 by" in text for text in check(environment).warnings))

    assert warnings == [False, False, True, False]
