"""A linter finding, with its location and message."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from apps.playbooks.definition.labelled_text import with_labels
from apps.playbooks.yaml_text.nodes import SourceMap

ERROR, WARNING = "error", "warning"
STEP_PATH_RE = re.compile(r"steps\[(\d+)\]")
PATH_SEGMENT_RE = re.compile(r"[^.\[\]]+")


@dataclass(frozen=True)
class Finding:
    """One linter error or warning. `message` states the problem and `advice` how to fix it.

    `path` locates it in the playbook, such as `steps[2].with.prefix`. `line`, `column` and `step` are 1-based. `key` is
    a fingerprint of the problem and the affected content that survives reordering; justifications are stored under it.

    The key covers `code`, the content at `path` and `subject`, but not the wording. `subject` lists the JSON values
    that distinguish findings with the same code and path, and those outside `path` that the finding depends on. It must
    not contain step positions or display text.
    """

    level: str
    code: str
    message: str
    advice: str = ""
    path: str = ""
    step: int | None = None
    line: int | None = None
    column: int | None = None
    key: str = ""
    subject: tuple[object, ...] = ()

    def __str__(self) -> str:
        location = f"line {self.line}: " if self.line is not None else ""
        return f"{self.level}: {location}{self.message} {self.advice}".rstrip()

    @property
    def labelled_message(self) -> str:
        return with_labels(self.message)

    @property
    def labelled_advice(self) -> str:
        return with_labels(self.advice)

    def as_json(self) -> dict[str, Any]:
        """Return the finding as it appears in API responses."""
        return {name: value for name, value in vars(self).items() if name != "subject"}

    def with_location(self, source_map: SourceMap, document: Mapping[str, object]) -> Finding:
        """Return a copy with its position in the source and a `key` that identifies it even if steps are reordered.

        `document` is the serialized playbook.
        """
        line, column = source_map.locate(self.path)
        step_match = STEP_PATH_RE.match(self.path)
        step_number = int(step_match[1]) + 1 if step_match else None
        fingerprint = [self.code, self.subject, resolve_path(document, self.path)]
        encoded = json.dumps(fingerprint, sort_keys=True).encode()
        key = hashlib.sha256(encoded).hexdigest()[:16]
        return replace(self, step=step_number, line=line, column=column, key=key)


def resolve_path(document: object, path: str) -> object:
    """Return the value at `path`, or at its deepest ancestor that exists."""
    for segment in PATH_SEGMENT_RE.findall(path):
        if isinstance(document, list) and segment.isdecimal() and int(segment) < len(document):
            document = document[int(segment)]
        elif isinstance(document, dict) and segment in document:
            document = document[segment]
        else:
            break
    return document


def error(code: str, path: str, message: str, advice: str = "") -> Finding:
    """Return a finding that blocks publication."""
    return Finding(ERROR, code, message, advice, path)


def warning(code: str, path: str, message: str, advice: str = "", *, subject: Sequence[object] = ()) -> Finding:
    """Return a finding that needs a justification before publication."""
    return Finding(WARNING, code, message, advice, path, subject=tuple(subject))
