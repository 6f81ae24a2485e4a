"""Measures each page's cost in the demo, a large company and ten times that: `python -m tests.benchmarks.pages FOLDER`.

The three instances start as copies of one, so a URL refers to the same object in each. They run side by side and are
queried in turn, so noise affects them equally. Creating them takes several minutes; they are then reused from FOLDER.
"""

from __future__ import annotations

import argparse
import json
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

from rollback_portal.instance.data_dir import ROOT
from tests.stories.demo import Instance

TEAM = "motion-mavericks"
COMPANIES = {"demo": 0, "large": 1, "tenfold": 10}  # size of each instance, in large companies
UNFREEZING = ("--user", f"incident-commander@{TEAM}.example", "--approver", f"technical-lead@{TEAM}.example")
WARMUP_ROUNDS, ROUNDS = 1, 5
MAX_RATIO = 1.5
UUID_RE = re.compile(r"[0-9a-f-]{36}")
Reader = subprocess.Popen[str]


@dataclass(frozen=True)
class PageCost:
    """Cost of a page; `milliseconds` is the median."""

    milliseconds: float
    queries: int
    kilobytes: float


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.pages", description=__doc__)
    parser.add_argument("folder", type=Path, help="directory for the three instances")
    parser.add_argument("--only", default="", help="measure only URLs that match this regular expression")
    args = parser.parse_args()
    folder = args.folder.resolve()
    create_instances(folder, list(COMPANIES))
    with ExitStack() as stack:
        # Only the databases run: workers that monitor hundreds of environments would compete for the CPU.
        readers = [stack.enter_context(start_reader(folder / name / "data")) for name in COMPANIES]
        urls, *_ = [read_reply(reader) for reader in readers]
        print(format_table({url: measure_url(readers, url) for url in urls if re.search(args.only, url)}))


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


def measure_url(readers: Sequence[Reader], url: str) -> list[PageCost]:
    """Return the cost of a URL in each instance."""
    all_rounds = [[request_measurement(reader, url) for reader in readers] for _ in range(WARMUP_ROUNDS + ROUNDS)]
    rounds = all_rounds[WARMUP_ROUNDS:]
    # Each reading is (seconds, query count, bytes); zip regroups the rounds by instance.
    return [
        PageCost(1000 * median(seconds for seconds, *_ in readings), readings[-1][1], readings[-1][2] / 1000)
        for readings in zip(*rounds, strict=True)
    ]


def format_table(costs_by_url: Mapping[str, Sequence[PageCost]]) -> str:
    """Format the costs as Markdown, largest growth first, with the number above `MAX_RATIO`."""
    ratios = {
        url: [tenfold.milliseconds / baseline.milliseconds for baseline in smaller]
        for url, (*smaller, tenfold) in costs_by_url.items()
    }
    lines = ["| URL | ratio to demo | ratio to large company | ms | queries | kB |", "|---|---|---|---|---|---|"]
    for url in sorted(costs_by_url, key=ratios.__getitem__, reverse=True):
        metrics = zip(*((cost.milliseconds, cost.queries, cost.kilobytes) for cost in costs_by_url[url]), strict=True)
        cells = [f"{ratio:.1f}" for ratio in ratios[url]] + [
            " → ".join(f"{metric:.0f}" for metric in row) for row in metrics
        ]
        lines.append(f"| `{UUID_RE.sub('…', url)}` | {' | '.join(cells)} |")
    demo, large = (
        sum(round(ratio, 1) > MAX_RATIO for ratio in column) for column in zip(*ratios.values(), strict=True)
    )
    lines.append(
        f"\nOf {len(costs_by_url)}, above {MAX_RATIO} times the demo: {demo}; "
        f"above {MAX_RATIO} times a large company: {large}."
    )
    return "\n".join(lines)


def _run_in_instance(instance: Instance, call: str) -> None:
    subprocess.run(_build_shell_command(instance.data, f"from tests.benchmarks import filled; {call}"), check=True)


def _build_shell_command(data_dir: Path, code: str) -> list[str]:
    return [str(ROOT / "bin" / "portal"), "--data-dir", str(data_dir), "shell", "-v", "0", "-c", code]


def request_measurement(reader: Reader, url: str) -> Any:
    """Return the seconds, query count and size of one request."""
    print(url, file=reader.stdin, flush=True)
    return read_reply(reader)


def read_reply(reader: Reader) -> Any:
    """Return the reader's next line of JSON."""
    assert reader.stdout
    if not (line := reader.stdout.readline()):
        raise RuntimeError("A reader process exited without responding. See its output above.")
    return json.loads(line)


if __name__ == "__main__":
    main()
