"""Runs a real Prometheus server for tests."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.request import urlopen

from rollback_portal.instance import binaries
from tests.free_ports import find_free_port
from tests.support.waiting import wait_until


@contextmanager
def run_prometheus(folder: Path, config: str) -> Iterator[str]:
    """Run Prometheus with this config for the duration of the block and yield its URL."""
    (folder / "prometheus.yml").write_text(config)
    address = f"127.0.0.1:{find_free_port()}"
    command = [
        binaries.ensure_test_binaries() / "prometheus",
        f"--config.file={folder / 'prometheus.yml'}",
        f"--storage.tsdb.path={folder / 'prometheus'}",
        f"--web.listen-address={address}",
    ]
    with (folder / "prometheus.log").open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as server:
        try:
            yield f"http://{address}"
        finally:
            server.terminate()


def wait_for_alerts(base_url: str, *names: str) -> None:
    """Wait until exactly these alerts are firing."""

    def list_firing_alerts() -> list[dict[str, str]] | None:
        try:
            with urlopen(f"{base_url}/api/v1/alerts") as response:
                alerts = json.load(response)["data"]["alerts"]
        except OSError:  # it is still starting
            return None
        return [alert["labels"] for alert in alerts if alert["state"] == "firing"]

    wait_until(
        list_firing_alerts,
        timeout=60,
        interval=0.5,
        condition=lambda alerts: alerts is not None and {labels["alertname"] for labels in alerts} == set(names),
        description=f"{' and '.join(names) or 'no alerts'} at Prometheus",
    )
