"""Output of the `playbook` subcommands: compiler-style diagnostics, GitHub annotations and JSON."""

from __future__ import annotations

import json
import os
import secrets
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from rollback_portal.client.terminal import sanitise
from rollback_portal.text import format_count

MESSAGE_ESCAPES = str.maketrans({"%": "%25", "\r": "%0D", "\n": "%0A"})
PROPERTY_ESCAPES = MESSAGE_ESCAPES | str.maketrans({":": "%3A", ",": "%2C"})


@dataclass(frozen=True)
class Diagnostic:
    """A message about a line. `file` is the path as the user gave it, and `path` is relative to the repository."""

    file: str
    path: str
    line: int
    severity: str  # error, warning or notice
    message: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.severity}: {self.message}"

    def format_annotation(self) -> str:
        """Return the GitHub Actions workflow command that shows the message on the file's line."""
        location = f"file={self.path.translate(PROPERTY_ESCAPES)},line={self.line}"
        return f"::{self.severity} {location}::{self.message.translate(MESSAGE_ESCAPES)}"


@dataclass(frozen=True)
class Report:
    """A subcommand's result. `document` is printed with `--json`, and `lines` otherwise."""

    document: Mapping[str, object]
    lines: Sequence[str | Diagnostic]
    exit_code: int


def print_report(report: Report, *, as_json: bool) -> None:
    """Print the report. Inside GitHub Actions, each diagnostic is also printed as an annotation."""
    if as_json:
        print(json.dumps(report.document, ensure_ascii=False, indent=2))
        return
    lines = [str(line).replace("\n", " ") for line in report.lines]
    #: GITHUB_ACTIONS [cli]: Set by GitHub Actions. The CLI then prints annotations.
    if os.environ.get("GITHUB_ACTIONS") == "true":
        # The lines quote files from a pull request, which must not be able to run workflow commands.
        resume_token = secrets.token_hex(16)
        annotations = [line.format_annotation() for line in report.lines if isinstance(line, Diagnostic)]
        lines = [f"::stop-commands::{resume_token}", *lines, f"::{resume_token}::", *annotations]
    print(sanitise("\n".join(lines)))


def summarise(statuses: Iterable[str]) -> str:
    """Return a sentence such as "3 playbooks: 1 created, 2 unchanged."."""
    counts = Counter(statuses)
    breakdown = []
    for status, count in counts.items():
        if status == "conflict":  # the only status that is a noun and needs a plural
            breakdown.append(format_count(count, status))
        else:
            breakdown.append(f"{count} {status}")
    total = format_count(counts.total(), "playbook")
    return f"{total}: {', '.join(breakdown)}."
