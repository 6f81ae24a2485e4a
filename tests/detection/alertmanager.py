"""Runs a real Alertmanager on loopback. conda-forge has no build, so it comes from PATH or from Debian's package."""

from __future__ import annotations

import contextlib
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.free_ports import find_free_port
from tests.support.waiting import wait_until

UNPACKED = Path(sys.prefix) / "programs" / "debian-alertmanager"
PACKAGE = "prometheus-alertmanager"


@contextlib.contextmanager
def run_alertmanager(folder: Path, *cluster_options: str) -> Iterator[str]:
    """Run Alertmanager with `alertmanager.yml` from the folder, by default alone, and yield its host and port."""
    installed = shutil.which("alertmanager") or shutil.which(PACKAGE)
    command = [
        installed or _unpack_debian_package() / "usr/bin" / PACKAGE,
        f"--config.file={folder / 'alertmanager.yml'}",
        f"--storage.path={folder / 'alertmanager'}",
        "--web.listen-address=127.0.0.1:0",
        *(cluster_options or ["--cluster.listen-address="]),
    ]
    log_path = folder / "alertmanager.log"
    with (
        log_path.open("w") as log,
        subprocess.Popen(command, stdout=log, stderr=log, cwd=folder if installed else UNPACKED) as server,
    ):

        def find_address() -> re.Match[str] | None:
            assert server.poll() is None, log_path.read_text()
            return re.search(r"Listening on.* address=(127\.0\.0\.1:[1-9]\d*)\s", log_path.read_text())

        try:
            yield wait_until(find_address, description="Alertmanager to listen")[1]
        finally:
            server.terminate()


@contextlib.contextmanager
def run_cluster(folder: Path, *options: str) -> Iterator[list[str]]:
    """Run three replicas with the folder's `alertmanager.yml`, and yield their URLs in the order in which they send."""
    peers = [f"127.0.0.1:{find_free_port()}" for _ in range(3)]
    with contextlib.ExitStack() as stack:
        urls = []
        for number, peer in enumerate(peers):
            replica_folder = folder / f"replica-{number}"
            replica_folder.mkdir()
            shutil.copy(folder / "alertmanager.yml", replica_folder)
            cluster_options = (f"--cluster.listen-address={peer}", f"--cluster.peer={peers[0]}", *options)
            urls.append(f"http://{stack.enter_context(run_alertmanager(replica_folder, *cluster_options))}")

        def read_status(url: str) -> dict:
            return httpx.get(f"{url}/api/v2/status", trust_env=False).json()["cluster"]

        def is_settled() -> bool:
            return all(status["status"] == "ready" and len(status["peers"]) == 3 for status in map(read_status, urls))

        wait_until(is_settled, interval=0.2, description="the cluster to settle")
        yield sorted(urls, key=lambda url: read_status(url)["name"])


def _unpack_debian_package() -> Path:
    """Unpack the package on first use. Installing it would need root and start a service on all interfaces."""
    if UNPACKED.exists():
        return UNPACKED
    if not shutil.which("apt-get"):
        pytest.skip("Alertmanager is not on PATH, and apt-get is not available to download it.")
    UNPACKED.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=UNPACKED.parent) as temp_dir:
        download = subprocess.run(["apt-get", "download", PACKAGE], cwd=temp_dir, capture_output=True, text=True)
        if download.returncode:
            pytest.skip(f"Could not download Alertmanager; run apt-get update. {download.stderr.strip()}")
        root = Path(temp_dir) / "root"
        subprocess.run(["dpkg-deb", "--extract", *Path(temp_dir).glob("*.deb"), root], check=True)
        # Debian's build reads its templates from a fixed absolute path. Substitute a relative path of equal length.
        binary = root / "usr/bin" / PACKAGE
        binary.write_bytes(binary.read_bytes().replace(b"/usr/share/prometheus/", b"usr//share/prometheus/"))
        root.rename(UNPACKED)
    return UNPACKED
