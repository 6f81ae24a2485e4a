"""A bad variable, from the change through its verification and rollback to the gate, with no verdict set by hand."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from apps.deployments.models import Deployment
from apps.timeline.models import Event
from tests.release_model.hosts.kubernetes import KubernetesLatest
from tests.release_model.journal import Build, Registration
from tests.release_model.portal import PRODUCTION, TICK, VERIFICATION_WINDOW, Portal
from tests.release_model.statements import GateQuestion
from tests.release_model.support.release_tracking import clock, host

__all__ = ["clock", "host"]

BUILD = Build(1, "v3.7", "a1" * 20, f"sha256:{'b2' * 32}", is_broken=False)
BAD_VARIABLES = [{"name": "ALLOWED_HOSTS", "value": "wrong.example"}]


class ConfigurableKubernetes(KubernetesLatest):
    """Every request fails while the workload has `BAD_VARIABLES`."""

    def get_serving(self) -> Build:
        return replace(super().get_serving(), is_broken=self.cluster.container.get("env") == BAD_VARIABLES)


@pytest.mark.parametrize("host", [ConfigurableKubernetes], indirect=True)
def test_bad_variable_fails_verification_and_is_rolled_back_without_blocking_the_image(host, clock):
    registration = Registration(BUILD.version, commit=BUILD.commit)
    host.deploy(BUILD)
    portal = Portal(host, clock)
    good_id = portal.register(registration)
    portal.wait(VERIFICATION_WINDOW + 2 * TICK)

    def verify() -> tuple[str, str]:
        deployment = portal._get("/verification", version=BUILD.version, **PRODUCTION)
        return deployment["id"], deployment["verification"]["state"]

    assert verify() == (good_id, "verified")
    clock.advance(TICK)
    host.cluster.container["env"] = BAD_VARIABLES
    host.cluster.restart()
    bad_id = portal.register(registration)
    assert verify() == (bad_id, "pending")
    assert bad_id != good_id
    portal.wait(VERIFICATION_WINDOW + 2 * TICK)
    assert verify() == (bad_id, "failed")

    run = portal.run_playbook(portal.declare_incident(), "instant-rollback")
    assert (run.state, str(run.target_id)) == ("succeeded", good_id)
    assert not host.get_serving().is_broken
    proposal = portal._get(f"/rollbacks/{run.pk}")
    findings = {finding.get("code"): finding["text"] for finding in proposal["findings"]}
    assert "ALLOWED_HOSTS" in findings["target_configuration_only"]
    assert verify()[0] == good_id
    assert portal.passes_gate(GateQuestion(BUILD.version))
    assert portal._get("/gate", version=BUILD.version, **PRODUCTION)["pass"]

    stored = [proposal, *Deployment.objects.values(), *Event.objects.values("details")]
    assert "wrong.example" not in json.dumps(stored, default=str)
