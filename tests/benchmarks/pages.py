"""Measures each page's cost in the demo, a large company and ten times that: `python -m tests.benchmarks.pages FOLDER`.

The three instances start as copies of one, so a URL refers to the same object in each. They run side by side and are
queried in turn, so noise affects them equally. Creating them takes several minutes; they are then reused from FOLDER.
Exits with 1 if a page scans all events, probe rounds or deployments of the largest instance.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from rollback_portal.instance.data_dir import ROOT
from tests.db_scans import LARGE_TABLES
from tests.stories.demo import Instance

TEAM = "motion-mavericks"
COMPANIES = {"demo": 0, "large": 1, "tenfold": 10}  # size of each instance, in large companies
UNFREEZING = ("--user", f"incident-commander@{TEAM}.example", "--approver", f"technical-lead@{TEAM}.example")
WARMUP_ROUNDS, ROUNDS = 1, 5
UUID_RE = re.compile(r"[0-9a-f-]{36}")
Reader = subprocess.Popen[str]


class Measurement(NamedTuple):
    """The cost of one request."""

    seconds: float
    queries: int
    size_bytes: int
    scanned_rows: dict[str, int]  # by table
    full_scans: list[str]


@dataclass(frozen=True)
class PageCost:
    """Cost of a page. `milliseconds` is the median, and `scanned_rows` the maximum for each table."""

    milliseconds: float
    queries: int
    kilobytes: float
    scanned_rows: list[int]
    full_scans: set[str]

    @classmethod
    def from_rounds(cls, rounds: Sequence[Measurement]) -> PageCost:
        """Scans in the warm-up count too, because Postgres can change a statement's plan once it is prepared."""
        return cls(
            milliseconds=1000 * median(sample.seconds for sample in rounds[WARMUP_ROUNDS:]),
            queries=rounds[-1].queries,
            kilobytes=rounds[-1].size_bytes / 1000,
            scanned_rows=[max(sample.scanned_rows[table] for sample in rounds) for table in LARGE_TABLES],
            full_scans={table for sample in rounds for table in sample.full_scans},
        )


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.pages", description=__doc__)
    parser.add_argument("folder", type=Path, help="directory for the three instances")
    parser.add_argument("--only", default="", help="measure only URLs that match this regular expression")
    parser.add_argument("--url", action="append", help="measure this URL instead of crawling; can be repeated")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="timed requests per URL and instance")
    args = parser.parse_args()
    folder = args.folder.resolve()
    create_instances(folder, list(COMPANIES))
    with ExitStack() as stack:
        # Only the databases run: workers that monitor hundreds of environments would compete for the CPU.
        readers = [stack.enter_context(start_reader(folder / name / "data", crawl=not args.url)) for name in COMPANIES]
        urls, *_ = [read_reply(reader) for reader in readers]
        costs = {url: measure_url(readers, url, args.rounds) for url in args.url or urls if re.search(args.only, url)}
    print(format_table(costs))
    failures = [f"{url} scans {table}" for url, (*_, tenfold) in costs.items() for table in sorted(tenfold.full_scans)]
    if failures:
        sys.exit("\n".join(failures))
    print(f"\nNo full scans. URLs measured: {len(costs)}.")


def create_instances(folder: Path, names: Sequence[str]) -> None:
    """Create the named instances that are missing: run one rollback in the demo, then copy it and fill the copies."""
    folder.mkdir(mode=0o711, exist_ok=True)
    for name in dict.fromkeys(("demo", *names)):
        if (marker := folder / f"{name}.ready").exists():
            continue
        if name == "demo":
            (folder / name).mkdir(mode=0o711)
            with run_instance(folder / name) as demo:
                _run_in_instance(demo, f"filled.finished_rollback({TEAM!r})")
        else:
            subprocess.run(["cp", "-aLT", folder / "demo", folder / name], check=True)
            with run_instance(folder / name) as copy:
                copy.run_portal("unfreeze", "--all", "--reason", "A copy for a benchmark", *UNFREEZING)
            _run_in_instance(copy, f"filled.fill({TEAM!r}, {COMPANIES[name]})")
        marker.touch()


@contextmanager
def run_instance(folder: Path) -> Iterator[Instance]:
    """Start the demo instance in `folder`."""
    instance = Instance("demo", folder)
    try:
        instance.wait_until_ready()
        yield instance
    finally:
        instance.stop()


@contextmanager
def start_reader(data_dir: Path, *, crawl: bool = True) -> Iterator[Reader]:
    """Start a reader. If the instance is stopped, only its databases are started."""
    code = f"from tests.benchmarks import page_reader; page_reader.serve_measurements({TEAM!r}, crawl={crawl})"
    command = _build_shell_command(data_dir, code)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
        yield reader


def measure_url(readers: Sequence[Reader], url: str, round_count: int) -> list[PageCost]:
    """Return the cost of a URL in each instance."""
    rounds = [[request_measurement(reader, url) for reader in readers] for _ in range(WARMUP_ROUNDS + round_count)]
    return [PageCost.from_rounds(instance_rounds) for instance_rounds in zip(*rounds, strict=True)]


def format_table(costs_by_url: Mapping[str, Sequence[PageCost]]) -> str:
    """Format the costs as Markdown, largest growth first. The rows scanned are those of the largest instance."""
    ratios = {
        url: [tenfold.milliseconds / baseline.milliseconds for baseline in smaller]
        for url, (*smaller, tenfold) in costs_by_url.items()
    }
    lines = [
        "| URL | ratio to demo | ratio to large company | ms | queries | kB | events | probe rounds | deployments |",
        "|---|---|---|---|---|---|---|---|---|",
    ]
    for url in sorted(costs_by_url, key=ratios.__getitem__, reverse=True):
        metrics = zip(*((cost.milliseconds, cost.queries, cost.kilobytes) for cost in costs_by_url[url]), strict=True)
        cells = [f"{ratio:.1f}" for ratio in ratios[url]] + [
            " → ".join(f"{metric:.0f}" for metric in row) for row in metrics
        ]
        cells += [f"{count:,}" for count in costs_by_url[url][-1].scanned_rows]
        lines.append(f"| `{UUID_RE.sub('…', url)}` | {' | '.join(cells)} |")
    return "\n".join(lines)


def _run_in_instance(instance: Instance, call: str) -> None:
    subprocess.run(_build_shell_command(instance.data, f"from tests.benchmarks import filled; {call}"), check=True)


def _build_shell_command(data_dir: Path, code: str) -> list[str]:
    return [str(ROOT / "bin" / "portal"), "--data-dir", str(data_dir), "shell", "-v", "0", "-c", code]


def request_measurement(reader: Reader, url: str) -> Measurement:
    print(url, file=reader.stdin, flush=True)
    return Measurement(*read_reply(reader))


def read_reply(reader: Reader) -> Any:
    """Return the reader's next line of JSON."""
    assert reader.stdout
    if not (line := reader.stdout.readline()):
        raise RuntimeError("A reader process exited without responding. See its output above.")
    return json.loads(line)


if __name__ == "__main__":
    main()
