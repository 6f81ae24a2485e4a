"""Suspects and rollback targets while a rollout is stuck."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.deployments.models import Environment
from apps.releases import overview
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, LiveRelease
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.incidents.support.suspects import rank_suspects_at
from tests.support.targets import get_default_target

pytestmark = pytest.mark.core


@pytest.fixture
@shared_rows()
def environment(mavericks: Organisation) -> Environment:
    """Three releases marked as good, of which the second is live."""
    environment = EnvironmentFactory(service=ServiceFactory(organisation=mavericks))
    for reference, hours_ago in (("1", 72), ("2", 48), ("3", 1)):
        DeploymentFactory(
            environment=environment, reference=reference, version=f"v{reference}", hours_ago=hours_ago, good=True
        )
    environment.live = environment.deployments.get(reference="2")
    environment.save(update_fields=["live"])
    return environment


def observe(environment: Environment, serving: str, stuck: str) -> Environment:
    """Report a stuck rollout as the host would."""
    live = LiveRelease(serving, "the test", moving_to=stuck, stuck_reason="It crashes.")
    return apply_host_report(environment, HostReport("Kubernetes", timezone.now(), live=live))


@pytest.mark.parametrize(("hours_ago", "suspect", "target"), [(0, "v3", "v2"), (3, "v2", "v1")])
def test_stuck_upgrade_is_the_suspect_unless_it_began_after_the_incident(
    environment: Environment, hours_ago: int, suspect: str, target: str
) -> None:
    """The incident began `hours_ago`; v3 was deployed an hour ago and is stuck while v2 still serves."""
    environment = observe(environment, serving="2", stuck="3")
    started_at = timezone.now() - timedelta(hours=hours_ago)
    assert rank_suspects_at(environment, started_at)[0].deployment.version == suspect
    default = get_default_target(environment, started_at, query_host=False)
    assert default.version == target
    assert environment.rollback_source(default).version == "v3"


def test_stuck_rollback_makes_neither_release_the_default_target(environment: Environment) -> None:
    environment = observe(environment, serving="3", stuck="2")
    default = get_default_target(environment, timezone.now(), query_host=False)
    assert (default.version, environment.rollback_source(default).version) == ("v1", "v3")


def test_overview_offers_the_serving_release(environment: Environment) -> None:
    observe(environment, serving="2", stuck="3")
    (line,) = overview.summarize_environments(Environment.objects.filter(pk=environment.pk))
    assert line.rollback_target.version == "v2"


@pytest.mark.parametrize(("seconds_later", "is_marked"), [(1, True), (0, True), (-1, False)])
def test_undone_upgrade_is_marked_even_if_it_has_the_same_timestamp(environment, seconds_later, is_marked) -> None:
    stuck = environment.deployments.filter(reference="3")
    stuck.update(deployed_at=environment.live.deployed_at + timedelta(seconds=seconds_later))
    environment = observe(environment, serving="2", stuck="3")

    apply_host_report(environment, HostReport("Kubernetes", timezone.now(), live=LiveRelease("2", "the test")))

    assert bool(stuck.get().rolled_back_by) == is_marked


def observe_down(environment: Environment, moving_to: str) -> Environment:
    """Report that nothing serves, because the release in the host's settings cannot start."""
    listed = {name: HostedDeployment(name, None, ready=True, served_production=None) for name in ("1", "2", "3")}
    live = LiveRelease("", "the test", moving_to=moving_to, stuck_reason="No image.", is_down=True)
    return apply_host_report(environment, HostReport("Kubernetes", timezone.now(), live=live, deployments=listed))


@pytest.mark.parametrize("reference", ["1", "3"], ids=["rollback", "upgrade"])
def test_release_that_never_started_is_stuck_and_not_live(environment: Environment, reference: str) -> None:
    environment = observe_down(environment, reference)
    assert (environment.live.reference, environment.stuck_release.reference) == ("2", reference)
    assert environment.live_problem == ""
    assert environment.rollback_source(environment.live) == environment.stuck_release
    assert not environment.deployments.exclude(rolled_back_by="").exists()


def test_live_release_that_cannot_restart_has_a_problem_and_no_rollout(environment: Environment) -> None:
    environment = observe_down(environment, "2")
    assert (environment.live.reference, environment.desired, environment.live_problem) == ("2", None, "No image.")


def test_return_to_the_live_release_ends_the_rollout_only_once_it_has_started(environment: Environment) -> None:
    environment = observe_down(observe_down(environment, "3"), "2")
    assert environment.stuck_release.reference == "3"

    environment = apply_host_report(environment, HostReport("Kubernetes", timezone.now(), live=LiveRelease("2", "")))

    assert environment.desired is None
    assert environment.deployments.get(reference="3").rolled_back_by
