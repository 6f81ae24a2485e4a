"""The supervisor's readiness check of the web process."""

import json
import os
import subprocess
from typing import Any

import httpx
import pytest
from django.test import Client

from rollback_portal.instance import children, environment, readiness
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.keys import SECRET_GENERATORS
from tests.free_ports import find_free_port
from tests.support.waiting import wait_until


def test_probes_and_scrapes_work_with_custom_hosts(data_paths: DataDir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ALLOWED_HOSTS", "portal.example")
    monkeypatch.setenv("BASE_URL", "https://portal.example")
    monkeypatch.setenv("METRICS_TOKEN", "only-for-prometheus")
    listen_address = ListenAddress("127.0.0.1", find_free_port(), "up")
    secrets = {name: make() for name, make in SECRET_GENERATORS.items()}
    web = children.build_web(
        listen_address, {**os.environ, **environment.build_instance_env(data_paths, listen_address, secrets)}
    )
    with subprocess.Popen(web.command, env=web.env, cwd=ROOT) as process:
        try:
            wait_until(
                lambda: "database: up" in readiness.describe_status(listen_address),
                description="the readiness response",
            )
            # Prometheus scrapes a pod by IP over plain HTTP, whatever BASE_URL and ALLOWED_HOSTS are.
            metrics_url = f"http://127.0.0.1:{listen_address.port}/metrics"
            for token, status in (("only-for-prometheus", 200), ("wrong", 404)):
                headers = {"Host": "10.0.0.7:8000", "Authorization": f"Bearer {token}"}
                assert httpx.get(metrics_url, headers=headers, timeout=30, trust_env=False).status_code == status
        finally:
            process.terminate()


@pytest.mark.parametrize(
    ("status", "blockers", "is_ready"),
    [
        (200, [], True),
        (200, ["restore_freeze"], True),
        (200, ["no_worker", "restore_freeze"], False),
        (200, ["worker_starting"], False),
        (503, ["database_down"], False),
    ],
)
def test_launcher_waits_for_a_worker_but_not_for_a_freeze_to_be_lifted(
    status: int, blockers: list[str], is_ready: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    body = json.dumps({"blockers": blockers, "instance": "ours"}).encode()
    monkeypatch.setattr(readiness, "_get_readyz", lambda _: (status, body))
    assert readiness.is_ready(ListenAddress("127.0.0.1", 8000, "up"), "ours") is is_ready


@pytest.mark.parametrize("body", [b'{"blockers": [], "instance": "theirs"}', b'{"blockers": []}', b"[]", b"<html>"])
def test_launcher_ignores_another_process_on_its_port(body: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(readiness, "_get_readyz", lambda _: (200, body))
    assert not readiness.is_ready(ListenAddress("127.0.0.1", 8000, "up"), "ours")


def test_probe_names_its_instance_only_to_the_launcher(db: None, client: Client, settings: Any) -> None:
    assert client.get("/readyz?for=launcher").json()["instance"] == settings.INSTANCE
    assert "instance" not in client.get("/readyz").json()
