"""The node leaves nothing behind on the machine."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

import pytest

from tests.adapters.node.node import run_node


def list_processes(pid_namespace: str) -> list[Path]:
    processes = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has exited, or belongs to a more privileged namespace
            if os.readlink(process / "ns" / "pid") == pid_namespace:
                processes.append(process)
    return processes


def list_cgroups(name: str) -> list[str]:
    return [directory for directory, _, _ in os.walk("/sys/fs/cgroup") if Path(directory).name == name]


@pytest.mark.usefixtures("supported_machine")
def test_node_with_a_running_pod_is_removed(tmp_path: Path) -> None:
    with run_node(tmp_path) as node, node.run_registry() as registry:
        registry.push("1", "1")
        node.kubectl("create", "deployment", "web", f"--image={registry.repository}:1")
        node.kubectl("rollout", "status", "deployment/web", "--timeout=120s")
        # While it is open, no other namespace can get the same number.
        namespace_fd = os.open(f"/proc/{node.namespaces.pid}/ns/pid", os.O_RDONLY)
        pid_namespace = os.readlink(f"/proc/self/fd/{namespace_fd}")
        assert list_processes(pid_namespace)
        assert list_cgroups(node.namespaces.cgroup)
        assert str(tmp_path) not in Path("/proc/self/mountinfo").read_text()

    remaining_processes = list_processes(pid_namespace)
    os.close(namespace_fd)
    assert remaining_processes == []
    assert list_cgroups(node.namespaces.cgroup) == []
    assert not (tmp_path / "state").exists()
