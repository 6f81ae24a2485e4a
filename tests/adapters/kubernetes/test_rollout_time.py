"""A workload's strategy, probes and progress deadline determine its rollout time."""

import pytest

from rollback_portal.adapters.kubernetes.workloads.rollout_time import NO_PROGRESS_DEADLINE, with_rollout_time
from rollback_portal.sdk.contract import ResolvedParameters


@pytest.mark.parametrize(
    ("kind", "spec", "batches"),
    [
        ("Deployment", {}, 2),
        ("Deployment", {"replicas": 0}, 0),
        ("Deployment", {"replicas": None}, 1),
        ("Deployment", {"strategy": {"type": "Recreate"}}, 1),
        ("Deployment", {"strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}, 10),
        ("Deployment", {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "5%"}}}, 10),
        ("Rollout", {"strategy": {"canary": {"maxSurge": "many", "maxUnavailable": 2}}}, 5),
        ("Rollout", {"strategy": {"blueGreen": {"activeService": "web"}}}, 1),
        ("StatefulSet", {}, 10),
        ("DaemonSet", {}, 6),
        ("DaemonSet", {"updateStrategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "25%"}}}, 3),
    ],
)
def test_each_batch_waits_until_its_pods_are_available(kind: str, spec: dict[str, object], batches: int) -> None:
    template = {"spec": {"containers": [{"readinessProbe": {"initialDelaySeconds": 20}}, {}]}}
    workload = {
        "kind": kind,
        "spec": {"replicas": 10, "minReadySeconds": 40, "template": template, **spec},
        "status": {"desiredNumberScheduled": 6},
    }
    assert with_rollout_time(ResolvedParameters(), [workload]).rollout_seconds == batches * 60


@pytest.mark.parametrize(
    ("deadlines", "expected"), [([], 0), ([None], 600), ([NO_PROGRESS_DEADLINE], 600), ([60, 120], 120)]
)
def test_longest_progress_deadline_applies(deadlines: list[int | None], expected: int) -> None:
    workloads = [{"kind": "Deployment", "spec": {"progressDeadlineSeconds": seconds}} for seconds in deadlines]
    assert with_rollout_time(ResolvedParameters(), workloads).progress_deadline_seconds == expected
