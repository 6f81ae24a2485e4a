"""Five sample runbooks, written for these tests, and the requirements that they state.

`SEEDS` maps a slug to its file. `demands.tsv` lists each requirement's ID (`S1-03` is the third of the first runbook),
kind and text. The mojibake in runbooks 4 (Mac Roman) and 5 (Windows-1252) is deliberate.
"""

import csv
from pathlib import Path

FOLDER = Path(__file__).parent
SEEDS = {path.stem.split("-", 1)[1]: path for path in sorted(FOLDER.glob("*.txt"))}


def load_requirements() -> dict[str, str]:
    """Map each requirement ID to its text, in the order of the procedures."""
    with (FOLDER / "demands.tsv").open(encoding="utf-8", newline="") as lines:
        return {row["id"]: row["demand"] for row in csv.DictReader(lines, delimiter="\t", quoting=csv.QUOTE_NONE)}
