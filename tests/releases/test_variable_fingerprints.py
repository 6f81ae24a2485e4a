"""A release's environment variables are stored as fingerprints, and changes are reported."""

import json
from typing import Any

import pytest

from apps.accounts.models import Organisation, Person
from apps.deployments.models import Deployment, Environment
from apps.releases.targets.probe import probe_due_environments
from apps.releases.tracking import host, variable_fingerprints
from apps.releases.tracking.variable_fingerprints import sync_variables
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client

# The three newest deployments in the Vercel simulator's seed. Only LIVE changed a variable, SHARE_SIGNING_KEY_ID.
LIVE, BEFORE, OLDER = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK", "dpl_9Gk4hVsJ"


@pytest.fixture(autouse=True)
def _clear_host_cache() -> None:
    host.clear_cache()


def create_vercel_environment(organisation: Organisation, simulators: Simulators) -> Environment:
    """Return production as the simulated host knows it, with its three newest releases."""
    connection = ConnectionFactory(organisation=organisation, simulators=simulators)
    service = ServiceFactory(organisation=organisation, slug="portal")
    environment: Environment = EnvironmentFactory(service=service, connections={"hosting": connection})
    for hours, reference in ((90, OLDER), (50, BEFORE), (0, LIVE)):
        DeploymentFactory(environment=environment, reference=reference, version=reference, hours_ago=hours)
    return environment


@pytest.fixture
def hosted_environment(mavericks: Organisation, simulators: Simulators) -> Environment:
    """Return the production environment hosted on simulated Vercel."""
    return create_vercel_environment(mavericks, simulators)


def get_deployment(environment: Environment, reference: str) -> Deployment:
    return environment.deployments.get(reference=reference)


def test_probe_detects_changed_variables(hosted_environment: Environment, ada: Person) -> None:
    assert probe_due_environments() == 1
    release = get_deployment(hosted_environment, LIVE)
    (change,) = release.env_changes
    assert (change["name"], change["change"]) == ("SHARE_SIGNING_KEY_ID", "changed")
    # "before" and "after" are 16-character fingerprints, not the values.
    assert len(change["before"]) == len(change["after"]) == 16
    assert change["before"] != change["after"]
    assert get_deployment(hosted_environment, BEFORE).env_changes == []
    body = make_api_client(ada).get(f"/api/v1/deployments/{release.pk}").json()
    assert [variable["name"] for variable in body["variables"]] == [
        "MAIL_API_KEY",
        "PUBLIC_API_URL",
        "SHARE_SIGNING_KEY_ID",
    ]
    assert body["env_changes"] == [change]


def test_redeployment_with_other_variables_is_a_configuration_change(hosted_environment: Environment) -> None:
    Deployment.objects.filter(reference=LIVE).update(release=get_deployment(hosted_environment, BEFORE).release)
    sync_variables(hosted_environment)
    assert list(Deployment.objects.filter(is_configuration_change=True)) == [get_deployment(hosted_environment, LIVE)]


def test_hidden_value_is_attributed_only_to_the_release_that_followed_its_edit(
    hosted_environment: Environment, simulators: Simulators
) -> None:
    simulators.update_settings("vercel", tells_deployment_env=False)
    sync_variables(hosted_environment)
    assert get_deployment(hosted_environment, LIVE).changed_variables == ["SHARE_SIGNING_KEY_ID"]
    assert get_deployment(hosted_environment, BEFORE).env_changes == []


def test_variable_values_are_not_stored(hosted_environment: Environment) -> None:
    sync_variables(hosted_environment)
    text = json.dumps([get_deployment(hosted_environment, reference).variables for reference in (LIVE, BEFORE, OLDER)])
    # Fragments of the seeded variable values.
    assert "re_simulated" not in text
    assert "motion-mavericks.example" not in text


def test_fingerprints_differ_between_organisations(hosted_environment: Environment, simulators: Simulators) -> None:
    elsewhere = create_vercel_environment(OrganisationFactory(slug="elsewhere"), simulators)
    sync_variables(hosted_environment)
    sync_variables(elsewhere)
    # "seen" lists the variables that the host reported, each with a name and a fingerprint.
    own_variables = get_deployment(hosted_environment, LIVE).variables["seen"]
    foreign_variables = get_deployment(elsewhere, LIVE).variables["seen"]
    assert [variable["name"] for variable in own_variables] == [variable["name"] for variable in foreign_variables]
    own_fingerprints = {variable["fingerprint"] for variable in own_variables}
    foreign_fingerprints = {variable["fingerprint"] for variable in foreign_variables}
    assert own_fingerprints & foreign_fingerprints == {""}, "only the empty fingerprint may be shared"


def test_variables_are_fetched_once_per_release(hosted_environment: Environment) -> None:
    # sync_variables() returns the number of releases fetched; the fixture has three.
    assert sync_variables(hosted_environment) == 3
    original_variables = get_deployment(hosted_environment, LIVE).variables
    assert sync_variables(hosted_environment) == 0
    assert get_deployment(hosted_environment, LIVE).variables == original_variables


def test_reported_env_changes_are_not_overwritten(hosted_environment: Environment) -> None:
    Deployment.objects.filter(reference=LIVE).update(env_changes=["TOLD_BY_CI"])
    sync_variables(hosted_environment)
    assert get_deployment(hosted_environment, LIVE).env_changes == ["TOLD_BY_CI"]


def test_removed_deployment_is_not_retried(hosted_environment: Environment, simulators: Simulators) -> None:
    simulators.run_action("vercel", "remove", deployment=BEFORE)
    assert sync_variables(hosted_environment) == 3
    # The host's HTTP 410 (Gone) is stored as the release's final result.
    assert "410" in get_deployment(hosted_environment, BEFORE).variables["problem"]
    assert get_deployment(hosted_environment, LIVE).env_changes == [], "there is nothing to compare it with"
    assert sync_variables(hosted_environment) == 0


def test_unavailable_host_is_retried(hosted_environment: Environment, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="vercel", reads=True, status=503, times=30)
    assert sync_variables(hosted_environment) == 0
    # None means not fetched yet, so the next sync tries all three releases again.
    assert get_deployment(hosted_environment, LIVE).variables is None
    simulators.reset()
    assert sync_variables(hosted_environment) == 3


def test_key_rotation_refetches_fingerprints_before_comparing(
    hosted_environment: Environment, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    sync_variables(hosted_environment)
    original_variables = get_deployment(hosted_environment, LIVE).variables["seen"]
    Deployment.objects.update(env_changes=[])
    settings.SECRET_KEY = "another secret key that is long enough"
    monkeypatch.setattr(variable_fingerprints, "BATCH_SIZE", 1)
    assert sync_variables(hosted_environment) == 1
    assert get_deployment(hosted_environment, LIVE).variables["seen"] != original_variables
    assert get_deployment(hosted_environment, LIVE).env_changes == [], (
        "the previous release's fingerprints still use the old key"
    )
    assert sync_variables(hosted_environment) == 1
    assert [variable["name"] for variable in get_deployment(hosted_environment, LIVE).env_changes] == [
        "SHARE_SIGNING_KEY_ID"
    ]


def test_environment_without_host_has_no_fingerprints(production: Environment) -> None:
    DeploymentFactory(environment=production)
    assert sync_variables(production) == 0
