"""Whether rejected secret headers fail the release, or are reported as a problem of the checks."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import Environment, MonitoringChange
from apps.deployments.services import change_environment
from apps.health.confirmation import Confirmation, confirm_errors
from apps.health.probes import probe_paths
from apps.health.samples import build_round
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory

pytestmark = pytest.mark.core

INTERVAL = timedelta(seconds=30)
MONITORING = MonitoringChange(paths=["/", "/orders"], headers={"X-Api-Key": "key-4f53cda18c2b"})


def replay(site, history):
    """Take a step every 30 seconds until now: save headers (H), deploy (D), or check /orders (. passes, x gets 401)."""
    environment = EnvironmentFactory(public_url=f"http://shop.test:{site.server_port}")
    at = timezone.now() - len(history) * INTERVAL
    for step in history:
        at += INTERVAL
        with frozen_at(at):
            if step == "H":
                change_environment(environment, by=SYSTEM, monitoring=MONITORING)
            elif step == "D":
                DeploymentFactory(environment=environment, deployed_at=at)
            else:
                site.responses = {"/orders": (401, {})} if step == "x" else {}
                build_round(environment, probe_paths(environment, None), at, "").save()
        environment = Environment.objects.get(pk=environment.pk)
    return environment


@pytest.mark.parametrize(
    ("history", "is_failure"),
    [
        pytest.param("DH.Dxx", True, id="with the release"),
        pytest.param("DH.xDx", True, id="release reported late"),
        pytest.param("DH.xxxDx", False, id="expired before"),
        pytest.param("DH.D.x", False, id="expired after"),
        pytest.param("DHxDx", False, id="never accepted"),
        pytest.param("DH.HDx", False, id="replaced before"),
        pytest.param("DH.DHx", False, id="replaced after"),
        pytest.param("DH.DDx", False, id="not accepted by the predecessor"),
    ],
)
def test_rejection_fails_only_the_release_that_it_began_with(db, site, history, is_failure):
    environment = replay(site, history)
    latest = environment.probe_rounds.latest("at")

    assert bool(latest.failures) is is_failure
    confirmation = confirm_errors(environment, ["/orders"], 1, latest.at)
    assert confirmation is (Confirmation.CONFIRMED if is_failure else Confirmation.UNKNOWN)
