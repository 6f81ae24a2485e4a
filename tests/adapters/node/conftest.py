"""Fixtures: one node per module, and a separate namespace and registry per test."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from rollback_portal.adapters.kubernetes.provider import Kubernetes
from rollback_portal.instance import binaries
from rollback_portal.instance.terminal import LauncherError
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig
from tests.adapters.cluster.conftest import NAMESPACE_COUNTER
from tests.adapters.node.namespaces import find_skip_reason
from tests.adapters.node.node import Node, run_node
from tests.adapters.node.shop import BAD_VERSION, GOOD_VERSION, NodeShop


@pytest.fixture(scope="package")
def supported_machine() -> None:
    """Skip the test unless this machine can run a kubelet."""
    if reason := find_skip_reason():
        pytest.skip(reason)
    try:
        binaries.ensure_cluster_binaries()
    except LauncherError as error:  # conda-forge builds it for Linux on x86-64 only
        pytest.skip(f"Kubernetes is unavailable on this platform: {error}")


@pytest.fixture(scope="module")
def node(supported_machine: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A one-node cluster. Its logs are in pytest's temporary directory."""
    with run_node(tmp_path_factory.mktemp("node")) as running_node:
        yield running_node


@pytest.fixture
def shop(node: Node, allow_loopback: None, attempt_context: AttemptContext) -> Iterator[NodeShop]:
    """An empty namespace, which is deleted afterwards so that its pods stop."""
    namespace = f"shop-{next(NAMESPACE_COUNTER)}"
    node.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    settings = {"namespace": namespace, "workload": "deployment/web"}
    credentials = {"token": node.create_token(namespace), "certificate": node.authority}
    # A new registry has a new address, so the node has none of its images yet.
    with node.run_registry() as registry:
        for version in (GOOD_VERSION, BAD_VERSION):
            registry.push(version, version)
        yield NodeShop(
            cluster=node,
            kubelet=None,  # the real one cannot be scripted
            namespace=namespace,
            access=ConnectionConfig(node.address, settings, credentials, "Production"),
            provider=Kubernetes(),
            attempt_context=attempt_context,
            registry=registry,
        )
    node.request("DELETE", f"/api/v1/namespaces/{namespace}")
