"""`propose` without a target, when the previous release is not known good."""

import pytest

from apps.deployments.models import Deployment, LivePeriod
from apps.rollbacks.models import Rollback
from rollback_portal.client import command_line, rollbacks
from tests.client.support.command_line import run_cli
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

pytestmark = pytest.mark.core

__all__ = ["run_cli", "scenario"]

PROPOSE = ("propose", "--playbook", "only-hosting")


def test_fallback_is_used_only_after_confirmation(scenario, run_cli, monkeypatch):
    scenario.publish(ONLY_HOSTING)
    Deployment.objects.update(good=None)
    LivePeriod.objects.filter(deployment=scenario.good).delete()
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_REJECTED
    assert f"To use {scenario.good.version} anyway" in stderr

    monkeypatch.setattr(rollbacks, "is_interactive", lambda: True)
    monkeypatch.setattr(rollbacks, "prompt", lambda _: "no")
    run_cli(scenario.rae, *PROPOSE)
    assert not Rollback.objects.exists()

    monkeypatch.setattr(rollbacks, "prompt", lambda _: "yes")
    code, _, stderr = run_cli(scenario.rae, *PROPOSE)
    assert code == command_line.EXIT_OK, stderr
    assert Rollback.objects.get().target == scenario.good
