"""A rollout that never completes is rolled back to the release that still serves, through a proposal."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Deployment
from apps.readiness.deploy_gate import evaluate_gate
from apps.rollbacks.lifecycle import is_stale
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.adapters.cluster.conftest import BAD_IMAGE, GOOD_IMAGE, Shop
from tests.adapters.cluster.kubelet import MERGE_PATCH
from tests.adapters.cluster.next_deployment import assert_next_apply_succeeds
from tests.adapters.conftest import Serve
from tests.adapters.support.argo_rollouts import FakeRolloutController
from tests.adapters.support.helm import helm_shop, run_helm
from tests.adapters.support.stuck_rollouts import PLAYBOOK, connect, poll
from tests.incidents.support.suspects import list_suspects
from tests.rollbacks.conftest import Scenario, scenario
from tests.support.clients import sign_in
from tests.support.targets import find_form_target, get_default_target
from tests.support.waiting import wait_until

__all__ = ["helm_shop", "scenario"]

CRASHING, STARTING = "registry.example/shop/web:2.32.0", "registry.example/shop/web:2.33.0"


@pytest.fixture(autouse=True)
def _broken_images(shop: Shop) -> Iterator[None]:
    """Make pods of the CRASHING image crash-loop, and pods of the STARTING image stay in ContainerCreating."""
    shop.kubelet.broken[CRASHING] = ("CrashLoopBackOff", "back-off 10s restarting failed container")
    shop.kubelet.broken[STARTING] = ("ContainerCreating", "")
    yield
    del shop.kubelet.broken[CRASHING], shop.kubelet.broken[STARTING]


def wait_until_stuck(scenario: Scenario) -> Deployment:
    """Return the stuck release, once it is the incident's first suspect."""

    def suspect() -> Deployment | None:
        environment = poll(scenario)
        first = list_suspects(scenario.incident)[0].deployment
        return first if first.version == "2.32.0" and first == environment.stuck_release else None

    return wait_until(suspect, timeout=30, description="the stuck release as the suspect")


def propose_default(scenario: Scenario, good: Deployment, stuck: Deployment) -> Rollback:
    """Propose a rollback to the default target, which must be the serving release."""
    incident = scenario.incident
    assert incident.environment.live == good
    assert get_default_target(incident.environment, before=incident.started_at) == good
    assert find_form_target(incident).deployment == good
    rollback = scenario.propose(PLAYBOOK, target=good)
    assert rollback.previous == stuck
    return rollback


def assert_rolled_back(scenario: Scenario, run: Rollback, good: Deployment, stuck: Deployment) -> None:
    """Check that the stuck release counts as rolled back, and the good one does not."""
    assert run.state == "succeeded", [(step.name, step.state, step.message) for step in run.steps.all()]
    environment = poll(scenario)
    assert (environment.live, environment.desired, environment.stuck_reason) == (good, None, "")
    good.refresh_from_db()
    stuck.refresh_from_db()
    assert stuck.rolled_back_by.startswith(run.reference)
    assert not good.rolled_back_by
    assert not evaluate_gate(environment.service, environment, stuck.version).passes
    assert evaluate_gate(environment.service, environment, good.version).passes
    assert Event.objects.filter(kind="deployment.rollout_stalled", incident_id=scenario.incident.pk).count() == 1
    assert Event.objects.filter(kind="deployment.went_live", subject_id=str(good.pk)).count() == 1


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_crash_looping_release_is_rolled_back(scenario: Scenario, shop: Shop, serve: Serve, kind: str) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE, kind=kind)
    good = connect(scenario, shop, serve)
    shop.kubectl("set", "image", f"{kind.lower()}/web", f"web={CRASHING}")
    stuck = wait_until_stuck(scenario)
    rollback = propose_default(scenario, good, stuck)

    # The UI shows the stuck rollout and preselects the serving release.
    client = sign_in(scenario.rae)
    service_page = client.get(reverse("releases:service", args=[scenario.environment.service.slug]))
    assert f'data-stuck="{stuck.pk}"' in service_page.text
    assert "CrashLoopBackOff" in client.get(scenario.incident.get_absolute_url()).text
    form = client.get(reverse("rollbacks:new"), {"incident": scenario.incident.pk})
    assert form.context["selected_target_id"] == str(good.pk)
    assert not client.get(reverse("rollbacks:detail", args=[rollback.pk])).context["is_stale"]

    run = scenario.run(scenario.approve(rollback))
    # BAD_IMAGE is the healthy release here: it was serving before the crashing one.
    assert shop.get_image() == BAD_IMAGE
    assert_rolled_back(scenario, run, good, stuck)
    assert_next_apply_succeeds(shop, kind)


@pytest.mark.parametrize("wait", [False, True])
def test_crash_looping_helm_upgrade_is_rolled_back(
    scenario: Scenario, helm_shop: Shop, serve: Serve, wait: bool
) -> None:
    shop = helm_shop
    good = connect(scenario, shop, serve)
    upgrade = ("upgrade", "shop", shop.chart, "--set=tag=2.32.0")
    if wait:
        with pytest.raises(AssertionError, match="UPGRADE FAILED"):
            run_helm(shop, *upgrade, "--wait", "--timeout=2s")
    else:
        run_helm(shop, *upgrade)
    stuck = wait_until_stuck(scenario)
    run = scenario.run(scenario.approve(propose_default(scenario, good, stuck)))
    assert (
        shop.cluster.request("GET", shop.build_path(name="web"))["spec"]["template"]["spec"]["containers"][0]["image"]
        == BAD_IMAGE
    )
    assert_rolled_back(scenario, run, good, stuck)


def test_crash_looping_statefulset_of_a_helm_release_is_rolled_back(
    scenario: Scenario, helm_shop: Shop, serve: Serve
) -> None:
    shop, template = helm_shop, Path(helm_shop.chart, "templates/web.yaml")
    template.write_text(
        template.read_text().replace("Deployment", "StatefulSet").replace("\nspec:", "\nspec:\n  replicas: 2")
    )
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.1")
    shop.kubectl("rollout", "status", "statefulset/web", "--timeout=30s")
    good = connect(scenario, shop, serve)
    run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.32.0")
    stuck = wait_until_stuck(scenario)
    run = scenario.run(scenario.approve(propose_default(scenario, good, stuck)))
    assert_rolled_back(scenario, run, good, stuck)


def test_helm_release_whose_worker_crashes_goes_live(scenario: Scenario, helm_shop: Shop, serve: Serve) -> None:
    shop, templates = helm_shop, Path(helm_shop.chart, "templates")
    good = connect(scenario, shop, serve)
    assert poll(scenario).host_report["processes"] == {}
    worker = (templates / "web.yaml").read_text().replace(": web", ": worker").replace("{{ .Values.tag }}", "2.32.0")
    (templates / "worker.yaml").write_text(worker)
    with pytest.raises(AssertionError, match="UPGRADE FAILED"):
        run_helm(shop, "upgrade", "shop", shop.chart, "--set=tag=2.31.1", "--wait", "--timeout=2s")

    wait_until(lambda: poll(scenario).host_report.get("processes"), timeout=30, description="the crashing worker")
    environment = poll(scenario)
    assert (environment.live.version, environment.desired) == ("2.31.1", None)
    assert [name.rpartition("/")[2] for name in environment.host_report["processes"]] == ["worker"]
    assert environment.has_workers

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK, target=good)))
    assert (run.state, poll(scenario).live) == ("succeeded", good)


def test_aborted_argo_rollout_is_rolled_back(scenario: Scenario, shop: Shop, serve: Serve, rollouts: None) -> None:
    argo = FakeRolloutController(shop)
    good = connect(scenario, shop, serve)
    argo.release(CRASHING.replace("shop", "canary"), share=20)
    assert poll(scenario).stuck_release is None, "a canary at a planned pause is not stuck"
    weights = {"canary": {"weight": 0}, "stable": {"weight": 100}}
    aborted = {"abort": True, "phase": "Degraded", "canary": {"weights": weights}}
    shop.cluster.request("PATCH", f"{argo.rollouts_path}/web/status", {"status": aborted}, MERGE_PATCH)
    stuck = wait_until_stuck(scenario)

    def image() -> str:
        return str(argo.get_rollout()["spec"]["template"]["spec"]["containers"][0]["image"])

    run = scenario.run(scenario.approve(propose_default(scenario, good, stuck)), until=lambda _: image() == GOOD_IMAGE)
    argo.reconcile()
    poll(scenario)  # the watcher sees the result before the run does
    assert_rolled_back(scenario, scenario.run(run), good, stuck)


def test_healthy_rollout_is_not_stuck_but_can_be_undone(scenario: Scenario, shop: Shop, serve: Serve) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    good = connect(scenario, shop, serve)
    # With no rollout in progress, the live release is not a valid target.
    with pytest.raises(InvalidInputError) as exc_info:
        scenario.propose(PLAYBOOK, target=good)
    assert exc_info.value.extra["field"] == "target"
    # Kubernetes dates revisions to the second, and a rollout that began before the incident would be a suspect.
    scenario.incident.refresh_from_db()
    started_at = scenario.incident.started_at
    wait_until(lambda: timezone.now().replace(microsecond=0) > started_at, description="the next second")
    shop.kubectl("set", "image", "deployment/web", f"web={STARTING}")
    wait_until(lambda: "ContainerCreating" in shop.kubectl("get", "pods"), timeout=30, description="the starting pod")
    environment = poll(scenario)
    assert (environment.live, environment.desired.version, environment.stuck_release) == (good, "2.33.0", None)
    assert environment.desired not in [suspect.deployment for suspect in list_suspects(scenario.incident)]
    assert find_form_target(scenario.incident).deployment != good

    run = scenario.run(scenario.approve(scenario.propose(PLAYBOOK + "\n# again\n", target=good)))
    assert (run.state, run.previous, shop.get_image()) == ("succeeded", environment.desired, BAD_IMAGE)


def test_manual_undo_makes_the_plan_stale(scenario: Scenario, shop: Shop, serve: Serve) -> None:
    shop.deploy(GOOD_IMAGE, BAD_IMAGE)
    good = connect(scenario, shop, serve)
    shop.kubectl("set", "image", "deployment/web", f"web={CRASHING}")
    stuck = wait_until_stuck(scenario)
    rollback = propose_default(scenario, good, stuck)
    shop.kubectl("rollout", "undo", "deployment/web")
    shop.wait_for_rollout()
    assert poll(scenario).stuck_release is None
    assert is_stale(rollback)
    stuck.refresh_from_db()
    assert stuck.rolled_back_by
