"""Pods that never start, never become ready or outlive their deletion."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from apps.deployments.models import Deployment
from rollback_portal.sdk.contract import OutcomeKind, VerificationStatus
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop, build_workload
from tests.adapters.cluster.kubelet import MERGE_PATCH, build_pull_failure
from tests.adapters.conftest import Serve
from tests.adapters.support.helm import helm_shop, run_helm
from tests.adapters.support.stuck_rollouts import PLAYBOOK, connect, poll
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.targets import get_default_target
from tests.support.waiting import wait_until

__all__ = ["helm_shop", "scenario"]

MISSING, NEVER_READY, LINGERING, PRUNED = (f"registry.example/shop/web:2.4{digit}.0" for digit in range(4))
RECREATE = {"strategy": {"type": "Recreate", "rollingUpdate": None}}


@pytest.fixture(autouse=True)
def _faulty_images(shop: Shop) -> Iterator[None]:
    shop.kubelet.broken[MISSING] = build_pull_failure(MISSING)
    shop.kubelet.never_ready.add(NEVER_READY)
    shop.kubelet.ignores_sigterm.add(LINGERING)
    yield
    shop.kubelet.broken.pop(PRUNED, None)


def patch_spec(shop: Shop, spec: dict[str, object], name: str = "web") -> None:
    shop.cluster.request("PATCH", shop.build_path(name=name), {"spec": spec}, MERGE_PATCH)


def assert_missing_image_is_rolled_back(scenario: Scenario, good: Deployment) -> None:
    stuck = wait_until(lambda: poll(scenario).stuck_release, timeout=30, description="the stuck release")
    environment = poll(scenario)
    assert (environment.live, stuck.version, stuck.served_at) == (good, "2.40.0", None)
    assert "not found" in environment.stuck_reason
    assert get_default_target(environment, before=scenario.incident.started_at) == good

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, target=good)))
    assert (run.state, run.previous, poll(scenario).desired) == ("succeeded", stuck, None)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_release_that_never_starts_is_not_live(scenario: Scenario, shop: Shop, serve: Serve, kind: str) -> None:
    shop.deploy(GOOD_IMAGE, kind=kind, replicas=1)
    if kind == "Deployment":
        patch_spec(shop, RECREATE)
    good = connect(scenario, shop, serve)
    shop.kubectl("set", "image", f"{kind.lower()}/web", f"web={MISSING}")
    assert_missing_image_is_rolled_back(scenario, good)


@pytest.mark.parametrize("strategy", ["Recreate", "RollingUpdate"])
def test_helm_upgrade_that_never_starts_is_not_live(
    scenario: Scenario, helm_shop: Shop, serve: Serve, strategy: str
) -> None:
    shop = helm_shop
    if strategy == "Recreate":
        patch_spec(shop, RECREATE)
    good = connect(scenario, shop, serve)
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.40.0")
    resolved = shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", "2"))
    assert resolved.stops_first is (strategy == "Recreate")
    assert_missing_image_is_rolled_back(scenario, good)


def test_helm_plan_does_not_warn_of_a_database_that_keeps_its_pod(helm_shop: Shop) -> None:
    shop, templates = helm_shop, Path(helm_shop.chart, "templates")
    database = (templates / "web.yaml").read_text().replace("Deployment", "StatefulSet").replace(": web", ": db")
    (templates / "db.yaml").write_text(database.replace("shop/web:{{ .Values.tag }}", "postgres:{{ .Values.db }}"))
    for values in ("tag=2.32.1,db=16", "tag=2.32.2,db=17", "tag=2.32.3,db=17"):
        run_helm(shop, "upgrade", "shop", shop.chart, f"--set={values}")
    plans = [shop.provider.resolve_parameters(shop.access, shop.build_call("rollback", number)) for number in "34"]
    assert [plan.stops_first for plan in plans] == [True, False]


def test_rollback_that_never_starts_leaves_the_replaced_release_as_a_target(
    scenario: Scenario, shop: Shop, serve: Serve
) -> None:
    shop.deploy(PRUNED)
    pruned = connect(scenario, shop, serve)
    shop.deploy(BAD_IMAGE)
    patch_spec(shop, RECREATE)
    replaced = poll(scenario).live
    shop.kubelet.broken[PRUNED] = build_pull_failure(PRUNED)
    call = shop.plan_call("rollback", deployment="1")
    shop.apply(call)

    wait_until(lambda: poll(scenario).stuck_release == pruned, timeout=30, description="the stuck rollback")
    environment = poll(scenario)
    assert (environment.live, environment.live.rolled_back_by) == (replaced, "")
    message = shop.provider.verify(shop.access, call, shop.attempt_context).message
    assert all(text in message for text in ("not found", "it is down"))

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, target=replaced)))
    assert (run.state, shop.get_image(), poll(scenario).desired) == ("succeeded", BAD_IMAGE, None)


def test_failed_run_names_the_pull_error_and_its_change(scenario: Scenario, shop: Shop, serve: Serve) -> None:
    shop.deploy(PRUNED)
    pruned = connect(scenario, shop, serve)
    shop.deploy(BAD_IMAGE)
    patch_spec(shop, {"progressDeadlineSeconds": 2})
    poll(scenario)
    shop.kubelet.broken[PRUNED] = build_pull_failure(PRUNED)

    run = scenario.approve(scenario.propose(PLAYBOOK, target=pruned))
    scenario.run(run, until=lambda _: shop.get_image() == PRUNED)
    # For a reused ReplicaSet, the controller starts the deadline only when it sees this count rise. Under load, it can
    # skip from the old revision's two pods to the new one's first, and never report a timeout.
    shop.cluster.request("PATCH", shop.build_path(name="web/status"), {"status": {"updatedReplicas": 0}}, MERGE_PATCH)
    scenario.run(run)

    assert run.state == "failed"
    for text in ("not found", "timed out progressing", "still has 2 ready pods", "Accepted and left in place"):
        assert text in run.reason


def test_rollout_that_is_never_ready_names_the_probe(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    container = {"name": "web", "image": NEVER_READY, "readinessProbe": {"tcpSocket": {"port": 80}}}
    patch_spec(shop, {"progressDeadlineSeconds": 2, "template": {"spec": {"containers": [container]}}})
    reason = wait_until(lambda: shop.provider.live(shop.access).stuck_reason, timeout=30, description="the deadline")
    assert "readiness probe" in reason


def test_group_reports_a_worker_that_never_starts(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE)
    worker = build_workload("Deployment", GOOD_IMAGE, 1, "worker")
    worker["spec"]["template"]["spec"]["containers"].append({"name": "agent", "image": MISSING})
    shop.cluster.request("POST", shop.build_path(), worker)
    group = replace(shop.access, settings={**shop.access.settings, "workload": "deployment/web, deployment/worker"})
    problem = wait_until(lambda: shop.provider.live(group).problem, timeout=30, description="the worker's problem")
    assert all(text in problem for text in ("deployment/worker", "not found"))


def assert_drain_waits_for_exit(shop: Shop, target: str, replaced: str) -> None:
    rollback, drain = shop.plan_call("rollback", deployment=target), shop.build_call("drain_release", replaced)
    shop.apply(rollback)
    shop.wait_for_verification(rollback)
    assert shop.apply(drain).kind is OutcomeKind.SUCCEEDED
    assert shop.provider.verify(shop.access, drain, shop.attempt_context).status is VerificationStatus.NOT_YET
    shop.kubelet.kill_terminating_pods(shop.namespace)
    shop.wait_for_verification(drain)


def test_terminating_pods_remain(shop: Shop) -> None:
    shop.deploy(GOOD_IMAGE, LINGERING)
    assert_drain_waits_for_exit(shop, target="1", replaced="2")


def test_terminating_pods_of_a_helm_release_remain(helm_shop: Shop) -> None:
    run_helm(helm_shop, "upgrade", "shop", helm_shop.chart, "--set=tag=2.42.0")
    helm_shop.kubectl("rollout", "status", "deployment/web", "--timeout=30s")
    assert_drain_waits_for_exit(helm_shop, target="2", replaced="3")


def test_terminating_pods_of_a_group_member_remain(shop: Shop) -> None:
    shop.kubelet.ignores_sigterm.add("registry.example/shop/worker:2.31.0")
    for image in (GOOD_IMAGE, BAD_IMAGE):
        shop.deploy(image)
        worker = build_workload("Deployment", image.replace("/web", "/worker"), 1, "worker")
        path = f"{shop.build_path(name='worker')}?fieldManager=ci"
        shop.cluster.request("PATCH", path, worker, "application/apply-patch+yaml")
        shop.kubectl("rollout", "status", "deployment/worker", "--timeout=30s")
    shop.access = replace(shop.access, settings={**shop.access.settings, "workload": "deployment/web, deploy/worker"})
    assert_drain_waits_for_exit(shop, target="1", replaced="2")
    shop.kubelet.ignores_sigterm.clear()
