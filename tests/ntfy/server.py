"""Runs the real ntfy server, from conda-forge, on loopback."""

import json
import subprocess
from contextlib import contextmanager

import httpx

from rollback_portal.instance.binaries import ensure_installed
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.privileges import DatabaseUser
from tests.free_ports import IMMEDIATE_BIND_PORTS, find_free_port
from tests.support.waiting import wait_until

TOKEN = "tk_" + "t" * 29
UNUSABLE_PASSWORD_HASH = "$2a$10$" + "a" * 53


@contextmanager
def run_ntfy(directory, *, is_protected, is_paid=False):
    """Yield the server's URL. A protected server takes messages only with `TOKEN`, whose user may have a paid tier."""
    prefix = ensure_installed(ROOT / "locks/programs-ntfy.lock", "ntfy", DatabaseUser(), ROOT / ".data-test")
    address = f"127.0.0.1:{find_free_port(IMMEDIATE_BIND_PORTS)}"
    config = {"listen-http": address, "visitor-request-limit-exempt-hosts": "127.0.0.1", "log-level": "warn"}
    if is_protected:
        config |= {
            "auth-file": str(directory / "users.db"),
            "auth-default-access": "read-only",
            "auth-users": [f"portal:{UNUSABLE_PASSWORD_HASH}:user"],
            "auth-access": ["portal:rollback-*:write-only"],
            "auth-tokens": [f"portal:{TOKEN}"],
        }
    (directory / "server.yml").write_text(json.dumps(config))
    with subprocess.Popen([prefix / "bin/ntfy", "serve", "--config", directory / "server.yml"]) as process:
        try:
            wait_until(lambda: process.poll() is not None or _is_healthy(address), description="ntfy to start")
            assert process.returncode is None
            if is_paid:
                for group, *arguments in (("tier", "add", "paid"), ("user", "change-tier", "portal", "paid")):
                    command = [prefix / "bin/ntfy", group, "--config", directory / "server.yml", *arguments]
                    subprocess.run(command, check=True)
            yield f"http://{address}"
        finally:
            process.kill()


def _is_healthy(address):
    try:
        return httpx.get(f"http://{address}/v1/health", trust_env=False).is_success
    except httpx.TransportError:
        return False


def read_topic(server, topic):
    """Return the events that a subscriber gets, oldest first."""
    response = httpx.get(f"{server}/{topic}/json?poll=1", trust_env=False).raise_for_status()
    return [json.loads(line) for line in response.content.splitlines()]
