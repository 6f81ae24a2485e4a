"""Checks whether the public URL serves a deployment, to verify that a change has reached customers."""

from __future__ import annotations

from dataclasses import dataclass

from apps.deployments.models import Deployment, Environment
from apps.deployments.versions import is_same_version
from apps.health.served_version import fetch_version

SATISFIED, NOT_YET, UNREADABLE = "satisfied", "not_yet", "unreadable"
MIN_COMMIT_LENGTH = 7


@dataclass(frozen=True)
class ServingCheck:
    """Whether a given deployment is being served. `proof` is satisfied, not_yet or unreadable."""

    proof: str
    text: str
    version: str | None = None


def check_serving(environment: Environment, deployment: Deployment) -> ServingCheck:
    """Check once whether `deployment` is being served, matching on its reference, version or commit."""
    reading = fetch_version(environment)
    if reading.version is None:
        return ServingCheck(UNREADABLE, reading.text)
    if matches_deployment(reading.version, deployment):
        return ServingCheck(SATISFIED, f"{environment.public_url} is serving {reading.version}.", reading.version)
    return ServingCheck(NOT_YET, f"{environment.public_url} is still serving {reading.version}.", reading.version)


def matches_deployment(version: str, deployment: Deployment) -> bool:
    """Return True if `version` identifies this deployment. Abbreviated commits need at least 7 characters."""
    identifiers = {*deployment.references, deployment.version, deployment.commit}
    if version and version in identifiers:
        return True
    if is_same_version(version, deployment.version):
        return True
    # Either side may have the abbreviated commit.
    shorter, longer = sorted((version.lower(), deployment.commit.lower()), key=len)
    return len(shorter) >= MIN_COMMIT_LENGTH and longer.startswith(shorter)
