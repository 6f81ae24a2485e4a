"""Browser fixtures, and a live site in a subprocess that can be killed, suspended and restarted."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from http.client import HTTPException
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from rollback_portal.instance.processes import build_parent_death_hook
from tests.chromium import shared_browser
from tests.simulators.fixtures import send_request

ROOT = Path(__file__).resolve().parents[2]
TIMEOUT_MS = 60_000  # the machine may be busy with other tests
expect.set_options(timeout=TIMEOUT_MS)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A Chromium browser shared by the module."""
    with shared_browser() as browser:
        yield browser


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A desktop-sized page in a fresh context."""
    context = browser.new_context(viewport={"width": 1440, "height": 900}, timezone_id="Europe/Berlin")
    context.set_default_timeout(TIMEOUT_MS)
    yield context.new_page()
    context.close()


class LiveSite:
    """Runs live_site.py in a subprocess; `url` is stable across restarts."""

    def __init__(self, folder: Path) -> None:
        with socket.socket() as port_socket:
            port_socket.bind(("127.0.0.1", 0))
            self.port = port_socket.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        self.journal = folder / "journal.jsonl"
        self.journal.touch()
        self.environment = {
            **os.environ,
            "LIVE_SITE_STARTED_AT": str(time.time() - 60),
            "LIVE_SITE_JOURNAL": str(self.journal),
        }
        self.start()

    def start(self) -> None:
        """Start the server and wait until it responds."""
        command = [
            sys.executable,
            "-m",
            "uvicorn",
            "tests.visual.live_site:app",
            "--port",
            str(self.port),
            "--log-level",
            "error",
        ]
        kill_with_parent = build_parent_death_hook(signal.SIGKILL)
        self.process = subprocess.Popen(command, cwd=ROOT, env=self.environment, preexec_fn=kill_with_parent)
        deadline = time.monotonic() + 90
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError, HTTPException):
                assert send_request(f"{self.url}/progress/", timeout=30).status == 200
                return
            time.sleep(0.05)  # polling another process
        raise AssertionError("The live site did not start within 90 s.")

    def kill(self) -> None:
        """Kill the server with SIGKILL."""
        self.process.kill()
        self.process.wait()

    def freeze(self) -> None:
        """Suspend the server, simulating a network that drops all packets."""
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Resume the suspended server."""
        self.process.send_signal(signal.SIGCONT)

    def break_stream(self, status: int) -> None:
        """Respond to stream requests with this status; any status but 200 also closes open streams."""
        send_request(f"{self.url}/break/?status={status}")

    def wait_for_event(self, seq: int) -> None:
        """Wait until the server reaches event `seq`, whether or not a client is connected."""
        deadline = time.monotonic() + TIMEOUT_MS / 1000
        while int(re.findall(rb"Event (\d+)", send_request(f"{self.url}/progress/", timeout=30).body)[0]) < seq:
            assert time.monotonic() < deadline
            time.sleep(0.05)  # polling another process

    def get_requests(self) -> list[dict[str, Any]]:
        """Return the logged stream, poll and form requests."""
        return [json.loads(line) for line in self.journal.read_text().splitlines()]


@pytest.fixture(scope="package")
def running_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveSite]:
    """A live site shared by the package, because starting it takes longer than most tests."""
    site = LiveSite(tmp_path_factory.mktemp("site"))
    yield site
    site.thaw()
    site.kill()


@pytest.fixture
def site(running_site: LiveSite) -> LiveSite:
    """The live site, running and healthy, with an empty request log."""
    running_site.thaw()
    if running_site.process.poll() is not None:
        running_site.start()
    running_site.break_stream(200)
    running_site.journal.write_text("")
    return running_site
