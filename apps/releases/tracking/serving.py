"""Checks whether the public URL serves a deployment, to verify that a change has reached customers."""

from __future__ import annotations

from dataclasses import dataclass

from apps.deployments.models import Deployment, Environment
from apps.health.probes import fetch_version
from apps.releases.identity.resolving import is_reported_version

SATISFIED, NOT_YET, UNREADABLE = "satisfied", "not_yet", "unreadable"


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
    if is_reported_version(deployment, reading.version):
        return ServingCheck(SATISFIED, f"{environment.public_url} is serving {reading.version}.", reading.version)
    return ServingCheck(NOT_YET, f"{environment.public_url} is still serving {reading.version}.", reading.version)
