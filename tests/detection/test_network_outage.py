"""The portal's own network outage starts no pre-approved rollback."""

import errno
from datetime import timedelta

import pytest

from apps.core.clock import database_now
from apps.detection.monitors import watches
from apps.rollbacks.models import Rollback
from tests.checks.support.network import fail_connections
from tests.checks.support.probing import probe_environment
from tests.detection.conftest import WATCHED_PLAYBOOK
from tests.detection.support.automatic_rollback import poll_watch_now, pre_approve


@pytest.mark.parametrize(
    ("code", "live_minutes", "rolls_back"),
    [
        (errno.ENETUNREACH, 2, False),
        (errno.ECONNREFUSED, 2, True),
        pytest.param(errno.ECONNREFUSED, 0, False, id="still starting"),
    ],
)
def test_trigger_counts_only_the_failures_of_the_site(
    calm_scenario, unreachable_url, monkeypatch, code, live_minutes, rolls_back
):
    playbook = calm_scenario.publish(WATCHED_PLAYBOOK.replace("critical_reports", "health_check_failures")).playbook
    watch = watches.start(playbook, calm_scenario.environment, by=calm_scenario.rae, severity="P1")
    pre_approve(calm_scenario, watch)
    outage = fail_connections(monkeypatch, {"127.0.0.1": code})
    calm_scenario.environment.public_url = unreachable_url
    calm_scenario.environment.live_since = database_now() - timedelta(minutes=live_minutes)
    calm_scenario.environment.save(update_fields=["public_url", "live_since"])
    for _ in range(3):
        probe_environment(calm_scenario.environment)
    outage.clear()
    poll_watch_now(watch)
    assert Rollback.objects.exists() is rolls_back
