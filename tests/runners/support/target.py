"""Helpers shared by `docker/test_target.py` and related tests."""

from __future__ import annotations

import subprocess
import threading
from contextlib import contextmanager

import pytest

from tests.compose.podman import REGISTRY_PORT
from tests.runners.docker.host import listen_in_namespace
from tests.runners.docker.registry import Registry


@contextmanager
def serve_registry(engine):
    subprocess.run(engine.build_command(["ip", "link", "set", "lo", "up"]), check=True)
    with Registry(listen_in_namespace(engine.pid, "127.0.0.1", REGISTRY_PORT)) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def registry(engine):
    with serve_registry(engine) as server:
        yield server
