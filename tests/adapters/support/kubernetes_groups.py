"""Helpers shared by `adapters/kubernetes/test_kubernetes_groups.py` and related tests."""

from __future__ import annotations

from rollback_portal.adapters.kubernetes.groups.members import Member
from rollback_portal.adapters.kubernetes.workloads.resources import DEPLOYMENT, Workload, WorkloadRef
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.sdk.contract import ConnectionConfig


def build_config(workload: str, namespace: str = "shop") -> ConnectionConfig:
    return ConnectionConfig("https://cluster.example", {"namespace": namespace, "workload": workload}, {})


def build_member(name: str, images: dict[int, str]) -> Member:
    """Return a Deployment with these images by revision number, set to the last one."""
    history = [
        Revision((number,), (f"{name}-{number}",), {"spec": {"containers": [{"name": name, "image": image}]}}, None)
        for number, image in images.items()
    ]
    workload = Workload(WorkloadRef(DEPLOYMENT, "shop", name), {"spec": {"template": history[-1].template}})
    member = Member(build_config(name), workload)
    vars(member)["history"] = history  # fills the cached property
    return member
