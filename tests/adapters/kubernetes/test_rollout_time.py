"""A workload's strategy, probes and progress deadline determine its rollout time and downtime."""

import pytest

from rollback_portal.adapters.kubernetes.workloads.rollout_time import with_downtime, with_rollout_time
from rollback_portal.adapters.kubernetes.workloads.stuck_rollouts import NO_PROGRESS_DEADLINE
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


@pytest.mark.parametrize(
    ("kind", "replicas", "strategy", "stops_first"),
    [
        ("Deployment", 1, {}, False),
        ("Deployment", 3, {"type": "Recreate"}, True),
        ("Deployment", 0, {"type": "Recreate"}, False),
        ("Deployment", 3, {"rollingUpdate": {"maxUnavailable": "100%"}}, True),
        ("Deployment", 3, {"rollingUpdate": {"maxUnavailable": "99%"}}, False),
        ("Deployment", 1, {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}}, True),
        ("Deployment", 1, {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": "25%"}}, True),
        ("Deployment", 2, {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}, False),
        ("StatefulSet", 1, {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}, True),
        ("StatefulSet", 1, {"type": "OnDelete"}, False),
        ("StatefulSet", 2, {}, False),
        ("StatefulSet", 2, {"rollingUpdate": {"maxUnavailable": 2}}, True),
        ("StatefulSet", 2, {"rollingUpdate": {"maxUnavailable": 2, "partition": 1}}, False),
        ("DaemonSet", 1, {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}, True),
        ("DaemonSet", 1, {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}, False),
        ("DaemonSet", 2, {"rollingUpdate": {"maxUnavailable": "60%"}}, True),
        ("DaemonSet", 2, {}, False),
        ("Rollout", 1, {"blueGreen": {"activeService": "web"}}, False),
        ("Rollout", 2, {"canary": {"maxUnavailable": 2}}, True),
        ("Rollout", 2, {"canary": {"maxUnavailable": 2, "trafficRouting": {"nginx": {}}}}, False),
    ],
)
def test_strategy_that_stops_every_pod_is_a_warning_and_no_risk(kind, replicas, strategy, stops_first) -> None:
    strategy_field = "updateStrategy" if kind in ("StatefulSet", "DaemonSet") else "strategy"
    workload = {
        "kind": kind,
        "metadata": {"name": "web"},
        "spec": {"replicas": replicas, strategy_field: strategy},
        "status": {"desiredNumberScheduled": replicas},
    }
    resolved = with_downtime(ResolvedParameters(), [workload])
    assert resolved.stops_first is stops_first
    assert [level for level, _ in resolved.notes] == (["warning"] if stops_first else [])
    assert not resolved.risks
