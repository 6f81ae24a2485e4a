"""Compares search on the large and the tenfold data: `python -m tests.benchmarks.search FOLDER`.

Each round sends a request to both instances in turn, so noise affects them equally. FOLDER is shared with `pages`.
"""

from __future__ import annotations

import argparse
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from urllib.parse import urlencode

from tests.benchmarks import pages

SIZES = ("large", "tenfold")
QUERIES = (
    *("INC-10150", "RB-10250", "exports time", "service 012", "v3.42.0", "9f3c2ab", "person 04", "e", "zebra"),
    *("INC-10151 exports", "ORD700150", "certificates expiring"),
    "03:12:09 OperationalError: too many clients already (pid 99172)",
    "share exports",  # common words that never occur together
    "zq",  # too short for a trigram
)
LIST_QUERIES = ("ORD700150", "certificates expiring")
WARMUP_ROUNDS, ROUNDS = 3, 21


@dataclass(frozen=True)
class Round:
    """The duration of one request in each instance."""

    large_seconds: float
    tenfold_seconds: float


def main() -> None:
    """Print each URL's median times, and the median of its ratios within a round, as Markdown."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.search", description=__doc__)
    parser.add_argument("folder", type=Path, help="directory for the instances")
    folder = parser.parse_args().folder.resolve()
    pages.create_instances(folder, SIZES)
    urls = [f"/search/?{urlencode({'q': query})}" for query in QUERIES]
    urls += [f"/api/v1/incidents?{urlencode({'q': query})}" for query in LIST_QUERIES]
    with ExitStack() as stack:
        # The instances stay stopped, because workers that monitor hundreds of environments would saturate the machine.
        large, tenfold = [
            stack.enter_context(pages.start_reader(folder / size / "data", crawl=False)) for size in SIZES
        ]
        pages.read_reply(large)  # each reader first lists its URLs
        (incident_url,) = pages.read_reply(tenfold)
        urls.append(f"{incident_url}similar/")
        print("| URL | Large (ms) | Tenfold (ms) | Ratio |\n|---|---|---|---|")
        for url in urls:
            rounds = [measure_round(large, tenfold, url) for _ in range(WARMUP_ROUNDS + ROUNDS)]
            print(format_row(url, rounds[WARMUP_ROUNDS:]), flush=True)


def measure_round(large: pages.Reader, tenfold: pages.Reader, url: str) -> Round:
    large_seconds, *_ = pages.request_measurement(large, url)
    tenfold_seconds, *_ = pages.request_measurement(tenfold, url)
    return Round(large_seconds, tenfold_seconds)


def format_row(url: str, rounds: list[Round]) -> str:
    large_ms = 1000 * median(sample.large_seconds for sample in rounds)
    tenfold_ms = 1000 * median(sample.tenfold_seconds for sample in rounds)
    ratio = median(sample.tenfold_seconds / sample.large_seconds for sample in rounds)
    return f"| `{url}` | {large_ms:.0f} | {tenfold_ms:.0f} | {ratio:.2f} |"


if __name__ == "__main__":
    main()
