"""Port selection, and the error for a port in use."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from rollback_portal.instance import ports
from rollback_portal.instance.terminal import LauncherError
from rollback_portal.simulators.server.registry import SIMULATOR_MODULES
from tests.free_ports import find_free_port


@pytest.fixture
def used_port() -> Iterator[int]:
    """A loopback port that another socket is listening on."""
    listener = socket.socket()
    listener.bind(("127.0.0.1", 0))
    listener.listen()
    yield listener.getsockname()[1]
    listener.close()


def test_port_in_use_error_suggests_port_option(used_port: int) -> None:
    with pytest.raises(LauncherError) as exc_info:
        ports.require_free("127.0.0.1", used_port)
    assert str(exc_info.value) == (
        f"port {used_port} on 127.0.0.1 is already in use. Nothing was started. Choose another with --port."
    )


def test_free_port_is_accepted() -> None:
    ports.require_free("127.0.0.1", find_free_port())


def test_non_local_address_is_rejected() -> None:
    with pytest.raises(LauncherError, match=r"is unavailable|could not resolve host"):
        # 192.0.2.0/24 is reserved for documentation, so no local interface has this address.
        ports.require_free("192.0.2.7", 8000)


def test_simulator_port_is_stable_across_starts(tmp_path: Path) -> None:
    original_port = ports.choose_simulator_port(tmp_path / "port", 8000)
    # The port saved in the file is reused even though the web port changed.
    assert ports.choose_simulator_port(tmp_path / "port", 9999) == original_port


def test_two_instances_get_non_overlapping_simulator_ports(tmp_path: Path) -> None:
    first_port = ports.choose_simulator_port(tmp_path / "one", 8000)
    second_port = ports.choose_simulator_port(tmp_path / "two", 8001)
    assert abs(first_port - second_port) >= ports.SIMULATOR_PORT_COUNT > len(SIMULATOR_MODULES)


def test_saved_simulator_port_is_replaced_if_in_use(tmp_path: Path, used_port: int) -> None:
    (tmp_path / "port").write_text(f"{used_port}\n")
    assert ports.choose_simulator_port(tmp_path / "port", 8000) != used_port
