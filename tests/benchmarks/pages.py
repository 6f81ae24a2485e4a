"""`python -m tests.benchmarks.pages FOLDER`: what each page costs in the demo, in a large company, and in ten of them.

The three instances begin as copies of one, so an address means the same thing in each. They run side by side and are
asked in turn, so that noise hits all alike. They are made once, which takes some minutes, and stay in the folder.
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
COMPANIES = {"demo": 0, "large": 1, "tenfold": 10}  # how many large companies each holds
UNFREEZING = ("--user", f"incident-commander@{TEAM}.example", "--second", f"technical-lead@{TEAM}.example")
WARM, ROUNDS = 3, 9
AIM = 1.5
ID = re.compile(r"[0-9a-f-]{36}")
Reader = subprocess.Popen[str]


@dataclass(frozen=True)
class Cost:
    """Half of the readings took at most `milliseconds`."""

    milliseconds: float
    queries: int
    kilobytes: float


def main() -> None:
    """Print the table."""
    asked = argparse.ArgumentParser(prog="python -m tests.benchmarks.pages", description=__doc__)
    asked.add_argument("folder", type=Path, help="where the three instances are kept")
    asked.add_argument("--only", default="", help="a pattern: only the addresses in which it is found")
    given = asked.parse_args()
    folder = given.folder.resolve()
    if not (folder / "made").exists():
        make(folder)
    with ExitStack() as stack:
        instances = [stack.enter_context(running(folder / name)) for name in COMPANIES]
        readers = [stack.enter_context(reading(instance)) for instance in instances]
        addresses, *_ = [_said(reader) for reader in readers]
        print(table({address: costs(readers, address) for address in addresses if re.search(given.only, address)}))


def make(folder: Path) -> None:
    """Let a demo run one rollback to its end, copy it, and fill the copies."""
    folder.mkdir(mode=0o711)
    (folder / "demo").mkdir(mode=0o711)
    with running(folder / "demo") as demo:
        _do(demo, f"filled.finished_rollback({TEAM!r})")
    for name, companies in COMPANIES.items():
        if companies:
            subprocess.run(["cp", "-aL", folder / "demo", folder / name], check=True)
            with running(folder / name) as copy:
                copy.portal("unfreeze", "--all", "--reason", "A copy for a benchmark", *UNFREEZING)
                _do(copy, f"filled.fill({TEAM!r}, {companies})")
    (folder / "made").touch()


@contextmanager
def running(folder: Path) -> Iterator[Instance]:
    """Start the demo that lies in the folder."""
    instance = Instance("demo", folder)
    try:
        instance.until_ready()
        yield instance
    finally:
        instance.stop()


@contextmanager
def reading(instance: Instance) -> Iterator[Reader]:
    """Start a reader within the instance."""
    command = _shell(instance, f"from tests.benchmarks import page_reader; page_reader.answer({TEAM!r})")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
        yield reader


def costs(readers: Sequence[Reader], address: str) -> list[Cost]:
    """Return what an address costs each of the readers."""
    rounds = [[_ask(reader, address) for reader in readers] for _ in range(WARM + ROUNDS)][WARM:]
    return [
        Cost(1000 * median(seconds for seconds, *_ in readings), readings[-1][1], readings[-1][2] / 1000)
        for readings in zip(*rounds, strict=True)
    ]


def table(found: Mapping[str, Sequence[Cost]]) -> str:
    """Return the costs as a table in Markdown, what has grown most first, and how many are above the aim."""
    times = {
        address: [tenfold.milliseconds / each.milliseconds for each in smaller]
        for address, (*smaller, tenfold) in found.items()
    }
    lines = ["| address | times the demo | times a large company | ms | queries | kB |", "|---|---|---|---|---|---|"]
    for address in sorted(found, key=times.__getitem__, reverse=True):
        figures = zip(*((one.milliseconds, one.queries, one.kilobytes) for one in found[address]), strict=True)
        cells = [f"{one:.1f}" for one in times[address]] + [" → ".join(f"{one:.0f}" for one in row) for row in figures]
        lines.append(f"| `{ID.sub('…', address)}` | {' | '.join(cells)} |")
    demo, large = (sum(round(one, 1) > AIM for one in column) for column in zip(*times.values(), strict=True))
    lines.append(f"\nOf {len(found)}, above {AIM} times the demo: {demo}; above {AIM} times a large company: {large}.")
    return "\n".join(lines)


def _do(instance: Instance, call: str) -> None:
    subprocess.run(_shell(instance, f"from tests.benchmarks import filled; {call}"), check=True)


def _shell(instance: Instance, code: str) -> list[str]:
    return [str(ROOT / "bin" / "portal"), "--data-dir", str(instance.data), "shell", "-v", "0", "-c", code]


def _ask(reader: Reader, address: str) -> Any:
    print(address, file=reader.stdin, flush=True)
    return _said(reader)


def _said(reader: Reader) -> Any:
    assert reader.stdout
    if not (line := reader.stdout.readline()):
        raise RuntimeError("A reader has ended without an answer; above stands why.")
    return json.loads(line)


if __name__ == "__main__":
    main()
