"""Helpers shared by `test_merged_deployments.py` and related tests."""

from apps.deployments.models import Deployment


def store_second_row(deployment):
    """Return a discovered row of the same deployment, which the host also lists under the first row's reference."""
    return Deployment.objects.create(
        organisation_id=deployment.organisation_id,
        service_id=deployment.service_id,
        environment_id=deployment.environment_id,
        reference="release-1",
        version="latest-34ba655",
        deployed_at=deployment.deployed_at,
        discovered=True,
        confirmed=True,
    )
