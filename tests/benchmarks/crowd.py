"""Fan-out latency of an incident update to a thousand stream readers, compared with nginx and nchan."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median
from typing import Any
from urllib.request import urlopen

from django.db import connection

from apps.status_pages.status_page import shared_links
from apps.status_pages.status_page.live import NEWEST_FIRST
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.live.topics import RENDERERS
from rollback_portal.instance import children
from rollback_portal.instance.environment import ListenAddress
from tests.accounts.factories import PersonFactory
from tests.benchmarks import fan_out
from tests.benchmarks.helpers import format_latencies, percentile
from tests.benchmarks.stack import BenchmarkStack
from tests.incidents.factories import IncidentFactory
from tests.support.waiting import wait_until

PORT, NCHAN_PORT = 18473, 18474
SETTLE_SECONDS = 1.0  # pause between updates, so that the web process is idle for each


@dataclass
class FanOutMetrics:
    """Latencies in seconds. Each round is a list with one value per reader."""

    from_commit: list[list[float]]
    from_ready: list[list[float]]
    nchan: list[list[float]]
    storm: list[float]
    readers: int
    connections: int
    megabytes: float


class ReaderProcess:
    """A subprocess that holds all the stream readers."""

    def __init__(self, port: int, path: str, count: int) -> None:
        command = [sys.executable, "-m", "tests.benchmarks.crowd_readers", str(port), path, str(count)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.waits = self._read_reply()

    def send_command(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n")
        self.process.stdin.flush()

    def expect(self, marker: str) -> None:
        """Make all readers watch for a marker, and wait until they are ready."""
        self.send_command(f"expect {marker}")
        assert self.process.stdout
        assert self.process.stdout.readline() == "ready\n"

    def get_received_times(self) -> list[float]:
        """Return when each reader received the marker."""
        return self._read_reply()

    def reconnect_all(self) -> list[float]:
        """Reconnect all readers simultaneously and return each reader's wait."""
        self.send_command("storm")
        return self._read_reply()

    def stop(self) -> None:
        self.send_command("leave")
        self.process.wait(10)

    def _read_reply(self) -> list[float]:
        assert self.process.stdout
        timings: list[float] = json.loads(self.process.stdout.readline())
        return timings


def measure(stack: BenchmarkStack, readers: int, rounds: int) -> FanOutMetrics:
    """Post `rounds` updates while all readers are connected."""
    frame_log = stack.data_dir.run / "frames"
    frame_log.touch()
    baseline_connections = _count_db_connections()
    _start_web_server(stack, frame_log)
    incident = IncidentFactory()
    rae = PersonFactory(organisation=incident.organisation, roles=["incident-commander"])
    link = shared_links.create_link(incident, by=rae, audience="public")
    link_token = shared_links.get_token(link)
    crowd = ReaderProcess(PORT, f"/s/{link_token}/stream?as=page", readers)
    assert len(crowd.waits) == readers, f"only {len(crowd.waits)} of {readers} readers connected"
    from_commit, from_ready = [], []
    for number in range(rounds):
        committed_at, ready_at, received_times = _publish_update(crowd, incident, rae, frame_log, f"update-{number}")
        assert len(received_times) == readers, f"{readers - len(received_times)} readers missed the update"
        from_commit.append([received_at - committed_at for received_at in received_times])
        from_ready.append([received_at - ready_at for received_at in received_times])
    connections, megabytes = _count_db_connections() - baseline_connections, _get_pss_megabytes(stack.pid("web"))
    storm = crowd.reconnect_all()
    crowd.stop()
    assert len(storm) == readers, f"{readers - len(storm)} readers did not reconnect"
    render = RENDERERS[NEWEST_FIRST].render
    assert render
    body = render(str(incident.pk), "public").encode()
    nchan = _measure_nchan(stack, body, readers, rounds) if fan_out.ensure_installed() else []
    return FanOutMetrics(from_commit, from_ready, nchan, storm, readers, connections, megabytes)


def _start_web_server(stack: BenchmarkStack, frame_log: Path) -> None:
    """Start the web process with the instrumented application, which logs frame render times to `frame_log`."""
    web = children.build_web(ListenAddress("127.0.0.1", PORT, "up"), {**stack.env, "CROWD_NOTES": str(frame_log)})
    command = tuple(
        "tests.benchmarks.crowd_web:application" if ":application" in word else word for word in web.command
    )
    stack.start(replace(web, command=command))
    wait_until(_is_healthy, 60, interval=0.2)


def _is_healthy() -> bool:
    try:
        with urlopen(f"http://127.0.0.1:{PORT}/healthz", timeout=2) as response:
            return bool(response.status == 200)
    except OSError:
        return False


def _publish_update(
    crowd: ReaderProcess, incident: Any, by: Any, frame_log: Path, marker: str
) -> tuple[float, float, list[float]]:
    """Post an update and return (commit time, frame render time, each reader's receive time)."""
    time.sleep(SETTLE_SECONDS)  # let the web process become idle
    crowd.expect(marker)
    before = len(frame_log.read_text().splitlines())
    post_update(incident, by=by, audience="public", text=f"We are looking into it: {marker}.")
    committed_at = time.time()
    received_times = crowd.get_received_times()
    return committed_at, float(frame_log.read_text().splitlines()[before]), received_times


def _measure_nchan(stack: BenchmarkStack, body: bytes, readers: int, rounds: int) -> list[list[float]]:
    """Send the same bytes through nchan to as many readers."""
    folder = stack.data_dir.run / "nchan"
    folder.mkdir()
    latencies = []
    with fan_out.nchan(folder, NCHAN_PORT), _message_builder(body) as message:
        fan_out.publish(NCHAN_PORT, message("first"))
        crowd = ReaderProcess(NCHAN_PORT, "/sub", readers)
        for number in range(rounds):
            time.sleep(SETTLE_SECONDS)  # same pause as for the portal
            crowd.expect(f"update-{number}")
            published_at = time.time()
            fan_out.publish(NCHAN_PORT, message(f"update-{number}"))
            latencies.append([received_at - published_at for received_at in crowd.get_received_times()])
        crowd.stop()
    return latencies


@contextmanager
def _message_builder(body: bytes) -> Iterator[Any]:
    """Yield a function that builds a message as long as the portal's frame, ending in a marker."""
    yield lambda word: body[: -len(word)] + word.encode()


def _count_db_connections() -> int:
    """Return the number of connections to the portal's database."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()")
        row = cursor.fetchone()
    return int(row[0]) if row else 0


def _get_pss_megabytes(pid: int) -> float:
    """Return the process's proportional set size (PSS) in MB."""
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def format_table(metrics: FanOutMetrics) -> str:
    """Format the metrics of the median round."""

    def median_round(rounds: list[list[float]]) -> list[float]:
        return sorted(rounds, key=lambda samples: percentile(samples, 0.95))[len(rounds) // 2]

    lines = [f"| {metrics.readers} readers, milliseconds | median | p95 | largest |", "|---|---|---|---|"]
    lines += [f"| update committed → received | {format_latencies(median_round(metrics.from_commit))} |"]
    lines += [f"| frame ready → received | {format_latencies(median_round(metrics.from_ready))} |"]
    if metrics.nchan:
        lines += [f"| same bytes through nginx with nchan | {format_latencies(median_round(metrics.nchan))} |"]
        portal_p95, nchan_p95 = (
            median(percentile(samples, 0.95) for samples in rounds) for rounds in (metrics.from_ready, metrics.nchan)
        )
        lines += [
            "",
            (
                f"Frame ready → received takes {portal_p95 / nchan_p95:.1f} times as long as nchan (p95, "
                "median of the rounds)."
            ),
        ]
    lines += ["", f"Simultaneous reconnect: the last reader received the page after {max(metrics.storm):.1f}s."]
    lines += [f"The web process held {metrics.connections} database connections and {metrics.megabytes:.0f} MB."]
    return "\n".join(lines)
