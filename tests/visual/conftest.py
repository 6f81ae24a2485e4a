"""A real browser, and a live site in a process of its own that can be stopped, frozen and started again."""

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

from rollback_portal.instance.processes import dying_with_us
from tests.chromium import chromium
from tests.simulators import ask

ROOT = Path(__file__).resolve().parents[2]
PATIENCE = 60_000  # milliseconds: the machine may be busy with other tests
expect.set_options(timeout=PATIENCE)


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """The browser, lent to a module."""
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A wide page in a fresh context; whatever the page complains about fails the test."""
    context = browser.new_context(viewport={"width": 1440, "height": 900}, timezone_id="Europe/Berlin")
    context.set_default_timeout(PATIENCE)
    page = context.new_page()
    complaints: list[str] = []
    page.on("pageerror", lambda error: complaints.append(str(error)))
    page.on("console", lambda said: complaints.append(said.text) if "Content Security Policy" in said.text else None)
    yield page
    context.close()
    assert complaints == []


class LiveSite:
    """The site of live_site.py in a process; `url` stays the same over restarts."""

    def __init__(self, folder: Path) -> None:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        self.journal = folder / "journal.jsonl"
        self.journal.touch()
        self.environment = {
            **os.environ,
            "LIVE_SITE_BEGAN": str(time.time() - 60),
            "LIVE_SITE_JOURNAL": str(self.journal),
        }
        self.start()

    def start(self) -> None:
        """Start it and wait until it answers."""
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
        dying = dying_with_us(signal.SIGKILL)
        self.process = subprocess.Popen(command, cwd=ROOT, env=self.environment, preexec_fn=dying)
        deadline = time.monotonic() + 90
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError, HTTPException):
                assert ask(f"{self.url}/progress/", timeout=30).status == 200
                return
            time.sleep(0.05)  # another process decides; there is nothing to wait on
        raise AssertionError("The live site did not start within 90 s.")

    def kill(self) -> None:
        """Take it away without a word."""
        self.process.kill()
        self.process.wait()

    def freeze(self) -> None:
        """Stop it as a network that swallows everything would."""
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self) -> None:
        """Let it go on."""
        self.process.send_signal(signal.SIGCONT)

    def break_stream(self, status: int) -> None:
        """Answer streams with this status from now on, and end the ones that are open."""
        ask(f"{self.url}/break/?status={status}")

    def goes_on(self, to: int) -> None:
        """Wait until it has come to an event, whoever listens."""
        deadline = time.monotonic() + PATIENCE / 1000
        while int(re.findall(rb"Event (\d+)", ask(f"{self.url}/progress/", timeout=30).body)[0]) < to:
            assert time.monotonic() < deadline
            time.sleep(0.05)  # another process decides; there is nothing to wait on

    def asked(self) -> list[dict[str, Any]]:
        """What browsers have asked of the stream, the poll and the forms."""
        return [json.loads(line) for line in self.journal.read_text().splitlines()]


@pytest.fixture(scope="package")
def running_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveSite]:
    """One live site for all of these tests: it takes longer to start than most of them."""
    site = LiveSite(tmp_path_factory.mktemp("site"))
    yield site
    site.thaw()
    site.kill()


@pytest.fixture
def site(running_site: LiveSite) -> LiveSite:
    """The live site, up and well, of which nobody has asked anything yet."""
    running_site.thaw()
    if running_site.process.poll() is not None:
        running_site.start()
    running_site.break_stream(200)
    running_site.journal.write_text("")
    return running_site
