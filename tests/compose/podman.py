"""Runs Podman's Docker-compatible socket without systemd, with all its state in one directory."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from pathlib import Path

import httpx

# Runs in the engine's namespaces. Podman keeps a cache in /var/lib and its locks in /dev/shm, whatever its options.
# Its containers outlive the service, so they are removed when it ends.
START_SCRIPT = """
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /dev/shm
# crun refuses a mix of cgroup v1 and v2.
if [ -d /sys/fs/cgroup/unified ]; then mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup; fi
podman system service --time=0 "unix://$1/docker.sock" &
trap 'kill $!' TERM
trap 'podman rm --all --force --time=0' EXIT
wait $! || wait
"""
# Without cgroups of their own, the containers stay within the caller's resource limits. Podman's default ulimits can
# exceed the caller's hard limits.
CONTAINERS_CONF = """
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
log_driver = "k8s-file"

[engine]
cgroup_manager = "cgroupfs"
conmon_path = ["{prefix}/bin/conmon"]
events_logger = "file"
helper_binaries_dir = ["{prefix}/bin", "{prefix}/lib/podman"]
runtime = "crun"

[engine.runtimes]
crun = ["{prefix}/bin/crun"]

[network]
firewall_driver = "iptables"
network_config_dir = "{directory}/networks"
"""
STORAGE_CONF = '[storage]\ndriver = "overlay"\ngraphroot = "{directory}/storage"\nrunroot = "/run/containers/storage"\n'
# Docker allows plain HTTP to any loopback port, but Podman needs to know the port.
REGISTRY_PORT = 5000
REGISTRIES_CONF = f'[[registry]]\nlocation = "127.0.0.1:{REGISTRY_PORT}"\ninsecure = true\n'
API_URL = "http://podman/v5.0.0/libpod"
POLL_SECONDS = 0.2
NANOSECONDS_PER_SECOND = 1e9


def write_configuration(prefix: Path, directory: Path) -> dict[str, str]:
    """Write the configuration of the Podman in `prefix`, and return the variables that select it."""
    config_directory = directory / ".config/containers"
    config_directory.mkdir(parents=True)
    templates = {"containers.conf": CONTAINERS_CONF, "storage.conf": STORAGE_CONF, "registries.conf": REGISTRIES_CONF}
    for name, template in templates.items():
        (config_directory / name).write_text(template.format(prefix=prefix, directory=directory))
    (config_directory / "policy.json").symlink_to(prefix / "etc/containers/policy.json")
    # As root, Podman looks in HOME only for the other two files.
    return {
        "HOME": str(directory),
        "CONTAINERS_CONF": str(config_directory / "containers.conf"),
        "CONTAINERS_STORAGE_CONF": str(config_directory / "storage.conf"),
    }


@contextmanager
def schedule_health_checks(socket_path: Path) -> Iterator[None]:
    """Run each container's health check at its interval. Podman leaves this to systemd timers."""
    stopped = threading.Event()
    thread = threading.Thread(target=_run_health_checks, args=(socket_path, stopped), daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def _run_health_checks(socket_path: Path, stopped: threading.Event) -> None:
    due_times: dict[tuple[str, int], float] = {}
    with httpx.Client(transport=httpx.HTTPTransport(uds=str(socket_path)), base_url=API_URL, timeout=None) as client:
        while not stopped.wait(POLL_SECONDS):
            response = client.get("/containers/json")
            # A request fails if a container is removed meanwhile. The next round repeats it.
            for container in response.json() if response.status_code == HTTPStatus.OK else ():
                key = (container["Id"], container["Pid"])  # a restarted container is checked at once
                if time.monotonic() >= due_times.get(key, 0):
                    interval_seconds = _run_health_check(client, container["Id"])
                    due_times[key] = time.monotonic() + interval_seconds


def _run_health_check(client: httpx.Client, container_id: str) -> float:
    """Run a container's health check, if it has one. Return the seconds until the next."""
    response = client.get(f"/containers/{container_id}/json")
    if response.status_code != HTTPStatus.OK:
        return 0
    health_check = response.json()["Config"].get("Healthcheck") or {}
    if not health_check.get("Interval") or health_check.get("Test") == ["NONE"]:
        return float("inf")
    client.get(f"/containers/{container_id}/healthcheck")
    return health_check["Interval"] / NANOSECONDS_PER_SECOND
