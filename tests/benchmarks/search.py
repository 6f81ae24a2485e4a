"""Compares search with the incident list on large data: `python -m tests.benchmarks.search FOLDER`.

Each round requests the list and then every search, so noise affects them equally. FOLDER is shared with `pages`.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median
from urllib.parse import urlencode

from tests.benchmarks import pages

BASELINE_URL = "/incidents/"
QUERIES = ("INC-10150", "RB-10250", "exports time", "service 012", "v3.42.0", "9f3c2ab", "person 04", "e", "zebra")
WARMUP_ROUNDS, ROUNDS = 3, 21


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.search", description=__doc__)
    parser.add_argument("folder", type=Path, help="directory for the instances")
    parser.add_argument("--size", choices=pages.COMPANIES, default="large")
    args = parser.parse_args()
    folder = args.folder.resolve()
    pages.create_instances(folder, [args.size])
    urls = [BASELINE_URL, *(f"/search/?{urlencode({'q': query})}" for query in QUERIES)]
    with pages.run_instance(folder / args.size) as instance, pages.start_reader(instance) as reader:
        pages.read_reply(reader)  # the list of pages, which is not needed here
        rounds = [
            {url: pages.request_measurement(reader, url)[0] for url in urls} for _ in range(WARMUP_ROUNDS + ROUNDS)
        ]
    print(format_table(rounds[WARMUP_ROUNDS:]))


def format_table(rounds: Sequence[Mapping[str, float]]) -> str:
    """Format each URL's median time, and its median ratio to the incident list within a round, as Markdown."""
    lines = ["| URL | Median (ms) | Ratio to the incident list |", "|---|---|---|"]
    for url in rounds[0]:
        milliseconds = 1000 * median(seconds[url] for seconds in rounds)
        ratio = median(seconds[url] / seconds[BASELINE_URL] for seconds in rounds)
        lines.append(f"| `{url}` | {milliseconds:.0f} | {ratio:.2f} |")
    return "\n".join(lines)


if __name__ == "__main__":
    main()
