"""The supervisor's readiness check of the web process."""

import os
import subprocess

import pytest

from rollback_portal.instance import children, environment, readiness
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.keys import SECRET_GENERATORS
from tests.free_ports import find_free_port
from tests.instance.watching import eventually


def test_readiness_check_works_with_custom_allowed_hosts(data_paths: DataDir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALLOWED_HOSTS", "portal.example")
    monkeypatch.setenv("BASE_URL", "https://portal.example")
    listen_address = ListenAddress("127.0.0.1", find_free_port(), "up")
    secrets = {name: make() for name, make in SECRET_GENERATORS.items()}
    web = children.build_web(
        listen_address, {**os.environ, **environment.build_instance_env(data_paths, listen_address, secrets)}
    )
    with subprocess.Popen(web.command, env=web.env, cwd=ROOT) as process:
        try:
            eventually(
                lambda: "database: up" in readiness.describe_status(listen_address),
                description="the readiness response",
            )
        finally:
            process.terminate()
