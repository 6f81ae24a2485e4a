"""Helpers shared by `test_builds.py` and related tests."""

from __future__ import annotations

from apps.releases.tracking.live_release import mark_rolled_back, record_went_live
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory

OLD_COMMIT, COMMIT = "a1" * 20, "b2" * 20
FIRST, SECOND, THIRD = (f"sha256:{digit * 64}" for digit in "cde")


def deploy(environment, digest, version="v1.1.0", commit=COMMIT):
    deployment = DeploymentFactory(
        environment=environment, version=version, commit=commit, image_digest=digest, good=True
    )
    environment.refresh_from_db()
    return deployment


def deploy_old(environment):
    return deploy(environment, "", "v1.0.0", OLD_COMMIT)


def roll_back(bad, target):
    mark_rolled_back(bad, target, by="RB-7 because of INC-3", for_incident=True)
    record_went_live(target.environment, target, by=SYSTEM, pinned=True)
