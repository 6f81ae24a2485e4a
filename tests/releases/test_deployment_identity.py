"""Matching deployments to a hosting provider that reuses references, as Kubernetes does."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.deployments.models import Deployment, Environment
from apps.releases.targets.candidates import check_availability
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report
from apps.releases.tracking.registration import register_deployment
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, LiveRelease
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory

pytestmark = pytest.mark.core

FIRST_DIGEST, SECOND_DIGEST = f"sha256:{'a' * 64}", f"sha256:{'b' * 64}"


@pytest.fixture
def environment(mavericks: Organisation) -> Environment:
    return EnvironmentFactory(service=ServiceFactory(organisation=mavericks))


def build_revision(reference: str, version: str, workload: str = "old", digest: str = "") -> HostedDeployment:
    return HostedDeployment(
        reference,
        timezone.now(),
        True,
        None,
        version=version,
        immutable_id=f"{workload}:{version}",
        image_digest=digest,
    )


def build_report(serving: HostedDeployment, *others: HostedDeployment) -> HostReport:
    history = (serving, *others)
    by_reference = {reference: hosted for hosted in history for reference in hosted.references}
    live = LiveRelease(serving.reference, "its pods", deployments=history)
    return HostReport("Kubernetes", timezone.now(), by_reference, live, is_complete=True)


def observe(environment: Environment, serving: HostedDeployment, *others: HostedDeployment) -> Deployment:
    """Apply a report, and return the live deployment."""
    return apply_host_report(environment, build_report(serving, *others)).live


def test_recreated_workload_inherits_no_version_or_status(environment: Environment) -> None:
    old = observe(environment, build_revision("1", "1.0.0"))
    Deployment.objects.update(good=True)
    recreated = build_revision("1", "2.0.0", workload="new")
    assert check_availability(old, build_report(recreated))[0] is False, "even before the report is applied"
    live = observe(environment, recreated)
    assert (live.reference, live.version, live.good) == ("1", "2.0.0", None)
    old.refresh_from_db()
    assert (old.version, old.good, check_availability(old, build_report(recreated))[0]) == ("1.0.0", True, False)


def test_renumbered_revision_keeps_its_deployment(environment: Environment) -> None:
    first, second = build_revision("1", "1.0.0"), build_revision("2", "1.1.0")
    original = observe(environment, first)
    observe(environment, second, first)
    live = observe(environment, replace(first, reference="3"), second)
    assert (live, live.reference, environment.deployments.count()) == (original, "3", 2)


@pytest.mark.parametrize(
    ("version", "discovered", "minutes_before_workload", "is_adopted"),
    [
        ("v2.0.0", False, 5, True),
        ("v2.0.0", False, 600, False),
        ("2.0.0", True, 5, False),
        ("1.0.0", False, 5, False),
        ("build-7", False, -5, True),
        ("1.0.0", True, -5, False),
        ("2.0.0 (revision 1)", True, -5, True),
    ],
)
def test_deployment_known_by_number_is_adopted_only_if_plausible(
    environment: Environment, version: str, discovered: bool, minutes_before_workload: int, is_adopted: bool
) -> None:
    stored = DeploymentFactory(environment=environment, reference="1", version=version)
    Deployment.objects.update(discovered=discovered)
    started_at = timezone.now() + timedelta(minutes=minutes_before_workload)
    live = observe(environment, replace(build_revision("1", "2.0.0"), history_started_at=started_at))
    assert (live == stored, live.immutable_id) == (is_adopted, "old:2.0.0")


def test_number_of_a_lost_revision_can_be_registered_again(environment: Environment) -> None:
    old = observe(environment, build_revision("2", "1.1.0"))
    observe(environment, build_revision("1", "2.0.0", workload="new"))
    registered = register_deployment(environment, by=SYSTEM, reference="2", version="2.1.0")
    assert (registered != old, registered.version) == (True, "2.1.0")


def test_new_digest_of_a_revision_is_another_deployment(environment: Environment) -> None:
    revision = build_revision("1", "1.0.0", digest=FIRST_DIGEST)
    original = observe(environment, revision)
    moved = observe(environment, replace(revision, image_digest=SECOND_DIGEST))
    assert (moved.reference, moved.image_digest) == (f"1@{'b' * 12}", SECOND_DIGEST)
    assert check_availability(moved, build_report(revision))[0] is True
    assert observe(environment, replace(revision, image_digest="")) == moved, "mixed digests change nothing"
    assert observe(environment, revision) == original


def test_digest_of_a_later_deployment_is_not_recorded_for_an_earlier_one(environment: Environment) -> None:
    first, second = build_revision("1", "1.0.0"), build_revision("2", "1.1.0", digest=SECOND_DIGEST)
    observe(environment, first)
    observe(environment, second, first)
    assert observe(environment, replace(first, image_digest=SECOND_DIGEST), second).image_digest == ""
