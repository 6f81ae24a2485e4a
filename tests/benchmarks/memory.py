"""Measures the peak memory and the disk use of new instances: `python -m tests.benchmarks.memory`."""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median
from typing import NamedTuple

import httpx

from tests.benchmarks.footprint import read_tree_pss_megabytes
from tests.benchmarks.startup import OTHER_PAGES, sign_in_as_commander
from tests.editor_pages import read_post_forms
from tests.stories.demo import Instance, running_instance
from tests.support.waiting import wait_until

ROUNDS = 3
SAMPLE_INTERVAL_SECONDS = 0.3
REVIEW_LINK_RE = re.compile(r'href="([^"]+)"[^>]*>\s*Review rollback')


class Footprint(NamedTuple):
    peak_megabytes: float
    disk_megabytes: int


class SampledInstance(Instance):
    """An instance whose memory is sampled from its start until it is stopped."""

    def start(self) -> None:
        super().start()
        self.is_stopping = threading.Event()
        self.peak_megabytes = ThreadPoolExecutor(1).submit(self._sample)

    def _sample(self) -> float:
        peak = 0.0
        while not self.is_stopping.wait(SAMPLE_INTERVAL_SECONDS):
            peak = max(peak, read_tree_pss_megabytes(self.process.pid))
        return peak

    def stop(self) -> None:
        self.is_stopping.set()
        super().stop()


def open_home_page(client: httpx.Client) -> None:
    client.get("/").raise_for_status()


def approve_opening_rollback(client: httpx.Client) -> None:
    """Approve the demo's first rollback, visit the main pages, and wait for the run to succeed."""
    review = client.get(REVIEW_LINK_RE.search(sign_in_as_commander(client).text)[1])
    form = next(form for form in read_post_forms(review.text) if "data-approve" in form.html)
    result = client.post(form.action, data=form.data | {"decision": "approve"}).raise_for_status()
    for url in OTHER_PAGES:
        client.get(url).raise_for_status()
    wait_until(
        lambda: 'data-rollback-state="succeeded"' in client.get(result.url).text,
        timeout=120,
        description="the rollback",
        interval=1,
    )


def measure(command: str, use: Callable[[httpx.Client], None]) -> Footprint:
    with running_instance(partial(SampledInstance, command)) as instance:
        with httpx.Client(base_url=instance.url, follow_redirects=True, timeout=60, trust_env=False) as client:
            use(client)
        instance.stop()
        usage = subprocess.check_output(["du", "-smL", instance.data], text=True)
        return Footprint(instance.peak_megabytes.result(), int(usage.split()[0]))


def main() -> None:
    """Print the table."""
    print("| Command | Peak memory (MB) | Data directory (MB) |\n|---|---|---|")
    for command, use in (("up", open_home_page), ("demo", approve_opening_rollback)):
        peaks, sizes = zip(*(measure(command, use) for _ in range(ROUNDS)), strict=True)
        print(f"| `{command}` | {median(peaks):.0f} | {median(sizes)} |", flush=True)


if __name__ == "__main__":
    main()
