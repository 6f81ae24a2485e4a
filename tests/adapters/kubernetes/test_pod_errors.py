"""What a pod's status says about why it is not ready, and whether it has started."""

import pytest

from rollback_portal.adapters.kubernetes.workloads.processes import has_started
from rollback_portal.adapters.kubernetes.workloads.rollout import get_pod_error, list_pod_errors
from tests.adapters.cluster.kubelet import build_pull_failure

PULL_REASON, PULL_MESSAGE = build_pull_failure("registry.example/shop/web:2.30.4")
PULL_FAILURE = {"state": {"waiting": {"reason": PULL_REASON, "message": PULL_MESSAGE}}}
CREATING = {"state": {"waiting": {"reason": "ContainerCreating"}}}
RUNNING = {"state": {"running": {}}, "started": True}


def build_pod(phase, *statuses, name="web-1", **metadata):
    container = {"name": "web", "readinessProbe": {"httpGet": {}}, "startupProbe": {"httpGet": {}}}
    return {
        "metadata": {"name": name, **metadata},
        "spec": {"containers": [container]},
        "status": {"phase": phase, "containerStatuses": [{"name": "web", **status} for status in statuses]},
    }


@pytest.mark.parametrize(
    ("pod", "expected"),
    [
        (build_pod("Pending"), False),
        (build_pod("Pending", PULL_FAILURE), False),
        (build_pod("Pending", RUNNING, PULL_FAILURE), False),
        (build_pod("Running", RUNNING, deletionTimestamp="2026-01-01T00:00:30Z"), False),
        (build_pod("Running", RUNNING), True),
        (build_pod("Pending", {**CREATING, "restartCount": 1}), True),
    ],
    ids=["unscheduled", "missing image", "only its sidecar", "terminating", "not ready", "restarted"],
)
def test_pod_has_started_once_every_container_has_run(pod, expected):
    assert has_started([pod]) is expected


def test_long_pull_error_keeps_its_cause():
    error = get_pod_error(build_pod("Pending", PULL_FAILURE))
    assert error.startswith("ImagePullBackOff: Back-off pulling image")
    assert error.endswith("web:2.30.4: not found.")


@pytest.mark.parametrize(("started", "probe"), [(True, "readiness probe"), (False, "startup probe")])
def test_running_container_that_is_not_ready_names_its_probe(started, probe):
    assert probe in get_pod_error(build_pod("Running", {**RUNNING, "started": started}))


def test_failed_pod_is_reported_before_one_that_is_starting():
    pods = [build_pod("Pending", CREATING), build_pod("Pending", PULL_FAILURE, name="web-2")]
    assert list_pod_errors(pods)[0].startswith("Pod web-2: ImagePullBackOff")
