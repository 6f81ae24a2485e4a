"""Helpers shared by `planning/test_release_targets.py` and related tests."""

from __future__ import annotations

from apps.deployments.models import Deployment
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.rollbacks.conftest import Scenario


def deploy_in_eu(scenario: Scenario, deployment: Deployment) -> Deployment:
    eu = EnvironmentFactory(service=scenario.environment.service, name="eu")
    return DeploymentFactory(environment=eu, version=deployment.version, commit=deployment.commit)
