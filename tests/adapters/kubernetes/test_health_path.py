"""The endpoint that a workload's probes declare."""

import pytest

from rollback_portal.adapters.kubernetes.workloads.processes import get_health_path
from rollback_portal.adapters.kubernetes.workloads.resources import DEPLOYMENT, Workload, WorkloadRef

READY, ALIVE, TCP = {"httpGet": {"path": "/ready"}}, {"httpGet": {"path": "/alive"}}, {"tcpSocket": {"port": 80}}


@pytest.mark.parametrize(
    ("container", "path"),
    [
        ({"livenessProbe": ALIVE, "readinessProbe": READY}, "/ready"),
        ({"livenessProbe": ALIVE, "readinessProbe": TCP}, "/alive"),
        ({}, ""),
    ],
)
def test_http_readiness_probe_is_preferred(container, path):
    body = {"spec": {"template": {"spec": {"containers": [container]}}}}
    assert get_health_path(Workload(WorkloadRef(DEPLOYMENT, "shop", "web"), body)) == path
