"""Evidence against a release outlasts the deployment on which it was found."""

from datetime import timedelta
from unittest.mock import patch

import pytest
from django.utils import timezone

from apps.detection.failed_releases.failed_verifications import find_live_failure
from apps.readiness.deploy_gate import evaluate_gate
from apps.releases.marking import mark_good
from apps.releases.targets import get_eligibility
from apps.releases.verification import compare_smoke_tests
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.smoke_tests import report
from tests.incidents.factories import IncidentFactory
from tests.support.targets import get_default_target

COMMIT, OTHER_COMMIT = "a1" * 20, "b2" * 20


def deploy(team, version="v2", commit=COMMIT, **fields):
    """Register the release under a new reference."""
    team.now += timedelta(seconds=1)
    team.site.version = version
    return DeploymentFactory(
        environment=team.environment, version=version, commit=commit, deployed_at=team.now, **fields
    )


def change_variable(team):
    deployment = deploy(team, env_changes=[{"name": "API_URL", "change": "changed"}])
    deployment.refresh_from_db()
    assert deployment.is_configuration_change
    return deployment


def mark(team, deployment):
    team.now += timedelta(seconds=1)
    with patch.object(timezone, "now", return_value=team.now):  # the time of its audit event
        mark_good(deployment, by=team.admin, reason="The test is out of date")


def get_status(deployment):
    return get_eligibility(deployment).status


def ask_gate(team):
    service = team.environment.service
    environment = service.environments.filter(name="eu").first() or EnvironmentFactory(
        service=service, name="eu", requires_verification_in=team.environment
    )
    return evaluate_gate(service, environment, "v2").requirement


def find_next_target(team):
    """Return the default target once another release is live."""
    team.deploy("v3")
    team.environment.refresh_from_db()
    return get_default_target(team.environment, query_host=False)


@pytest.fixture
def failed(team, verified_release):
    """v2, which has failed the test that v1 passed."""
    report(team, verified_release, 0)
    deployment = deploy(team)
    assert report(team, deployment, 1, 1) == "verification_failed"
    return deployment


@pytest.fixture
def passed(team, verified_release):
    """v2, which has passed its test and is verified."""
    deployment = deploy(team)
    report(team, deployment, 0)
    assert team.run(deployment).state == "verified"
    return deployment


@pytest.mark.core
def test_failure_stands_when_the_release_is_deployed_again(team, verified_release, failed):
    again = deploy(team)
    verification = team.run(again)

    assert again != failed
    assert (verification.state, get_status(again)) == ("inconclusive", "verification_failed")
    assert "failed on v2 and passed on v1" in verification.reason
    assert "on another deployment of this release" in verification.reason
    assert [row.has_failure for row in compare_smoke_tests(again, None)] == [True]
    requirement = ask_gate(team)
    assert requirement.state == "failed"
    assert "on another deployment of this release" in requirement.reason
    team.environment.refresh_from_db()
    assert find_live_failure(team.environment) is None  # so it starts no automatic rollback
    assert find_next_target(team) == verified_release


@pytest.mark.parametrize(("name", "status"), [("", "verification_failed"), ("new", "possibly_faulty")])
def test_only_a_pass_of_the_same_test_clears_the_failure(team, verified_release, name, status):
    report(team, verified_release, 0)
    first = deploy(team)
    report(team, first, 1, name=name)
    again = deploy(team)
    report(team, again, None, name=name)
    report(team, again, 0, name="other")
    assert team.run(again).state == "inconclusive"
    assert get_status(again) == status

    report(team, again, 0, name=name)

    assert not get_eligibility(first).is_excluded
    assert not get_eligibility(again).is_excluded
    assert team.run(again).state == "verified"
    assert ask_gate(team).state == "verified"
    assert find_next_target(team) == again


def test_pass_also_clears_the_failure_for_later_deployments(team, failed):
    report(team, deploy(team), 0)

    assert team.run(deploy(team)).state == "verified"


def test_without_a_public_url_the_failure_stands_until_a_pass(team, failed):
    team.configure(public_url="")
    again = deploy(team)

    assert "on another deployment of this release" in team.run(again, 15).reason
    assert report(team, again, 0) == "unverified"


@pytest.mark.parametrize("is_first_marked", [True, False])
def test_good_mark_on_either_deployment_clears_the_failure(team, failed, is_first_marked):
    again = deploy(team)
    team.run(again)

    mark(team, failed if is_first_marked else again)

    assert get_eligibility(again).is_eligible
    assert ask_gate(team).state == "verified"
    assert team.run(deploy(team)).state == "verified"
    assert report(team, team.deploy("v3"), 1) == "possibly_faulty"  # the pass on v1 no longer counts


def test_neither_an_earlier_mark_nor_the_pipeline_clears_the_failure(team, verified_release):
    report(team, verified_release, 0)
    first = deploy(team)
    mark(team, first)
    report(team, first, 1)
    again = deploy(team, good=True)

    assert team.run(again).state == "inconclusive"
    assert get_status(again) == "verification_failed"


def test_other_commit_with_the_same_label_is_not_blamed(team, verified_release):
    report(team, verified_release, 0)
    report(team, deploy(team, "latest"), 1)
    fix = deploy(team, "latest", OTHER_COMMIT)

    assert team.run(fix).state == "verified"
    assert get_status(fix) == "verified"


def test_other_environment_neither_inherits_nor_clears_the_failure(team, failed):
    staging = EnvironmentFactory(service=failed.service, name="staging")
    elsewhere = DeploymentFactory(environment=staging, version="v2", commit=COMMIT, deployed_at=team.now)

    assert compare_smoke_tests(elsewhere, None) == []
    assert report(team, elsewhere, 0) == "unverified"
    assert get_status(failed) == "verification_failed"


@pytest.mark.parametrize("evidence", ["smoke test", "measurement"])
def test_later_failure_overrules_an_earlier_verified_deployment(team, verified_release, passed, evidence):
    again = deploy(team)
    if evidence == "smoke test":
        report(team, again, 1)
    else:
        team.site.status = 500
        assert team.run(again).state == "failed"

    assert get_status(passed) == "verification_failed"
    assert find_next_target(team) == verified_release


def test_pass_restores_the_earlier_verified_deployment(team, passed):
    again = deploy(team)
    report(team, again, 1)
    report(team, again, 0)

    assert get_status(passed) == "verified"


def test_restored_deployment_is_not_verified_until_the_test_passes(team, passed):
    report(team, deploy(team), 1)
    team.put_live_again(passed)

    verification = team.run(passed)
    assert verification.state == "inconclusive"
    assert "on another deployment of this release" in verification.reason
    report(team, passed, 0)
    assert team.run(passed).state == "verified"
    assert ask_gate(team).state == "verified"


def test_gate_sees_a_failure_on_an_older_deployment_that_was_restored(team, passed):
    again = deploy(team)
    assert team.run(again).state == "verified"
    team.put_live_again(passed)
    report(team, passed, 1)

    assert get_status(again) == "verification_failed"
    assert ask_gate(team).state == "failed"


def test_failed_configuration_stays_failed_and_does_not_blame_the_earlier_one(team, passed):
    report(team, change_variable(team), 1)
    again = deploy(team)

    assert team.run(again).state == "inconclusive"
    assert get_eligibility(again).is_excluded
    assert get_status(passed) == "verified"
    team.put_live_again(passed)
    assert team.run(passed).state == "verified"


def test_pass_with_another_configuration_clears_only_that_one(team, failed):
    fix = change_variable(team)
    assert team.run(fix).state == "inconclusive"

    report(team, fix, 0)

    assert team.run(fix).state == "verified"
    assert (get_status(failed), get_status(fix)) == ("verification_failed", "verified")


def test_first_pass_on_a_redeployment_does_not_reopen_its_measured_failure(team, passed):
    again = deploy(team)
    team.site.status = 500
    assert team.run(again).state == "failed"

    report(team, again, 0)

    assert again.verification_state == "failed"


def test_failure_with_another_cause_leaves_the_verified_deployment_a_target(team, passed):
    again = deploy(team)
    IncidentFactory(environment=team.environment, started_at=team.now - timedelta(minutes=1))
    report(team, again, 1)
    team.site.status = 500

    assert team.run(again).state == "inconclusive"
    assert get_status(passed) == "verified"
    assert find_next_target(team) == passed
