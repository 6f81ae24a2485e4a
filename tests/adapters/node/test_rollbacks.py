"""The built-in playbook on real pods. Each test compares what the portal says with what the Service serves."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from apps.approvals.requests.votes import list_statements
from apps.deployments.models import Deployment, Environment
from apps.deployments.services import lifecycle
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from rollback_portal.adapters import kubernetes
from tests.adapters.conftest import Serve
from tests.adapters.node.shop import BAD_VERSION, GOOD_VERSION, PORT, START_SERVER, NodeShop
from tests.adapters.support.helm import get_helm_history
from tests.adapters.support.stuck_rollouts import PLAYBOOK, connect, poll
from tests.incidents.support.suspects import list_suspects
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.targets import find_form_target
from tests.support.waiting import wait_until

__all__ = ["scenario"]

NEW_PORT = 9090
# For rollbacks that cannot succeed, which would otherwise wait for minutes.
SHORT_PLAYBOOK = PLAYBOOK.replace("use: hosting.rollback", "use: hosting.rollback\n    timeout_seconds: 30")


@dataclass
class Production:
    """The portal's environment for a shop. It has no version endpoint, so only the cluster says what is live."""

    scenario: Scenario
    shop: NodeShop
    serve: Serve
    cleanup: ExitStack
    good: Deployment | None = None

    def start(self, **options: Any) -> None:
        """Release the good version and connect the portal."""
        self.shop.release(GOOD_VERSION, **options)
        self.connect()

    def connect(self) -> None:
        """Connect the portal once the good version serves, with the Service as the public URL."""
        self.shop.wait_until_only(GOOD_VERSION)
        self.good = connect(self.scenario, self.shop, self.serve)
        port = self.cleanup.enter_context(self.shop.cluster.namespaces.forward_port(self.shop.get_service_ip(), 80))
        lifecycle.change_environment(
            poll(self.scenario), by=SYSTEM, public_url=f"http://127.0.0.1:{port}", version_endpoint={}
        )

    def release_bad_version(self, port: int = PORT, **options: Any) -> None:
        """Roll the bad version out completely, and wait until the portal has seen that."""
        self.shop.release(BAD_VERSION, port=port, **options)
        self.wait_for_bad_version(port)

    def wait_for_bad_version(self, port: int = PORT) -> None:
        self.shop.wait_until_only(BAD_VERSION, port)
        self.poll_until(lambda environment: environment.live.version == BAD_VERSION)

    def poll_until(self, condition: Callable[[Environment], object]) -> Environment:
        return wait_until(
            lambda: poll(self.scenario),
            timeout=90,
            interval=1,
            condition=condition,
            description=lambda: f"the portal's view to change from {poll(self.scenario).host_state}",
        )

    def propose(self, playbook: str = PLAYBOOK) -> Rollback:
        return self.scenario.propose(playbook, target=self.good)

    def run(self, rollback: Rollback) -> Rollback:
        return self.scenario.run(self.scenario.approve(rollback), seconds=180)

    def assert_rolled_back(self, run: Rollback) -> None:
        """The portal reports success, and at that moment nothing but the good version runs."""
        assert run.state == "succeeded", describe_run(run)
        assert self.shop.list_running_versions() == [GOOD_VERSION] * 2
        assert self.shop.fetch_version() == GOOD_VERSION
        environment = poll(self.scenario)
        assert (environment.live, environment.desired, environment.stuck_reason) == (self.good, None, "")
        assert run.previous.version == BAD_VERSION


@pytest.fixture
def production(scenario: Scenario, shop: NodeShop, serve: Serve) -> Iterator[Production]:
    with ExitStack() as cleanup:
        yield Production(scenario, shop, serve, cleanup)


def describe_run(run: Rollback) -> str:
    return "\n".join([run.reason, *(f"{step.name}: {step.state}: {step.message}" for step in run.steps.all())])


def has_port_risk(rollback: Rollback) -> bool:
    return any(f"port {NEW_PORT}" in statement for statement in list_statements(rollback.approval_request))


def roll_back_stuck_release(production: Production, cause: str) -> None:
    """The good version still serves. The portal names the cause, blames the new release and rolls it back."""
    environment = production.poll_until(lambda environment: cause in environment.stuck_reason)
    assert production.shop.fetch_version() == GOOD_VERSION
    assert (environment.live, environment.stuck_release.version) == (production.good, BAD_VERSION)
    assert list_suspects(production.scenario.incident)[0].deployment == environment.stuck_release
    assert find_form_target(production.scenario.incident).deployment == production.good
    production.assert_rolled_back(production.run(production.propose()))


def test_release_that_crashes_at_start(production: Production) -> None:
    production.start()
    production.shop.release(BAD_VERSION, script="exit 37")
    roll_back_stuck_release(production, cause="code 37")


def test_release_with_missing_image(production: Production) -> None:
    production.start()
    del production.shop.registry.objects[BAD_VERSION]
    production.shop.release(BAD_VERSION)
    roll_back_stuck_release(production, cause=f"{BAD_VERSION}: not found")


def test_release_that_never_becomes_ready(production: Production) -> None:
    production.start()
    production.shop.release(
        BAD_VERSION, script="trap exit TERM; /busybox sleep 9999 & wait", progressDeadlineSeconds=15
    )
    roll_back_stuck_release(production, cause="readiness probe")


def test_release_that_crashes_after_its_rollout(production: Production) -> None:
    production.start()
    production.release_bad_version(script=f"{START_SERVER}; trap exit TERM; /busybox sleep 20 & wait; exit 37")
    production.shop.wait_for_service(None)
    environment = production.poll_until(lambda environment: environment.host_state.unstable_processes)
    assert environment.live.version == BAD_VERSION
    production.assert_rolled_back(production.run(production.propose()))


def test_target_image_is_pulled_again(production: Production) -> None:
    production.start()
    production.release_bad_version()
    production.shop.remove_image_from_node(GOOD_VERSION)
    production.assert_rolled_back(production.run(production.propose()))


def test_unavailable_target_image_leaves_the_bad_release_serving(production: Production) -> None:
    production.start()
    production.release_bad_version(progressDeadlineSeconds=20)
    production.shop.delete_image(GOOD_VERSION)
    run = production.run(production.propose())

    assert production.shop.fetch_version() == BAD_VERSION
    assert run.state in {"failed", "needs_operator"}
    assert f"{GOOD_VERSION}: not found" in run.reason
    environment = poll(production.scenario)
    assert (environment.live.version, environment.live.rolled_back_by) == (BAD_VERSION, "")


def test_unavailable_target_image_with_recreate_is_an_outage(production: Production) -> None:
    production.start(strategy={"type": "Recreate"})
    production.release_bad_version(strategy={"type": "Recreate"})
    production.shop.delete_image(GOOD_VERSION)
    rollback = production.propose(SHORT_PLAYBOOK)
    assert "Recreate" in json.dumps(rollback.plan.findings)
    run = production.run(rollback)

    assert (production.shop.fetch_version(), production.shop.list_running_versions()) == (None, [])
    assert run.state in {"failed", "needs_operator"}
    assert f"{GOOD_VERSION}: not found" in run.reason
    environment = poll(production.scenario)
    assert (environment.live.version, environment.live.rolled_back_by) == (BAD_VERSION, "")
    assert f"{GOOD_VERSION}: not found" in environment.stuck_reason


def test_pods_that_ignore_sigterm_are_gone_when_the_run_succeeds(production: Production) -> None:
    production.start()
    # As the first process of its container, httpd gets no signal for which it has no handler.
    production.release_bad_version(script=f"exec {START_SERVER} -f")
    production.assert_rolled_back(production.run(production.propose()))


def test_rollback_waits_until_the_service_port_is_corrected(production: Production) -> None:
    shop, scenario = production.shop, production.scenario
    production.start()
    production.release_bad_version(port=NEW_PORT)
    rollback = production.propose()
    assert has_port_risk(rollback)
    run = scenario.run(
        scenario.approve(rollback), until=lambda run: f"port {NEW_PORT}" in str(run.steps.get(position=1).readings)
    )

    assert run.state == "running"
    assert (shop.list_running_versions(), shop.fetch_version()) == ([GOOD_VERSION] * 2, None)
    shop.kubectl("patch", "service/web", "--patch", json.dumps({"spec": {"ports": [{"port": 80, "targetPort": PORT}]}}))
    production.assert_rolled_back(scenario.run(run))


def test_service_with_a_named_port_follows_the_rollback(production: Production) -> None:
    production.start(is_port_named=True)
    production.release_bad_version(port=NEW_PORT, is_port_named=True)
    rollback = production.propose()
    assert not has_port_risk(rollback)
    production.assert_rolled_back(production.run(rollback))


def test_statefulset(production: Production) -> None:
    production.shop.select_workload("statefulset/web")
    production.start(kind="StatefulSet")
    production.release_bad_version(kind="StatefulSet")
    production.assert_rolled_back(production.run(production.propose()))


def test_statefulset_whose_new_pod_crashes(production: Production) -> None:
    production.shop.select_workload("statefulset/web")
    production.start(kind="StatefulSet")
    production.shop.release(BAD_VERSION, kind="StatefulSet", script="exit 37")
    roll_back_stuck_release(production, cause="code 37")


def test_helm_release_gets_its_service_port_back(production: Production, tmp_path: Path) -> None:
    shop = production.shop
    shop.kubectl("apply", "--filename", str(Path(kubernetes.__file__).with_name("role-for-helm.yaml")))
    shop.release_with_helm(tmp_path, GOOD_VERSION)
    shop.select_workload("helm/shop")
    production.connect()
    shop.release_with_helm(tmp_path, BAD_VERSION, port=NEW_PORT)
    production.wait_for_bad_version(NEW_PORT)
    rollback = production.propose()
    assert not has_port_risk(rollback)
    production.assert_rolled_back(production.run(rollback))
    assert get_helm_history(shop)[-1] == (3, "deployed", "Rollback to 1")
