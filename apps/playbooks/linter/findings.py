"""A linter finding, with its location and message."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from apps.playbooks.yaml_text.nodes import SourceMap

ERROR, WARNING = "error", "warning"
STEP_PATH_RE = re.compile(r"steps\[(\d+)\]")
PATH_SEGMENT_RE = re.compile(r"[^.\[\]]+")
STEP_NUMBER_RE = re.compile(r"\bstep \d+", re.IGNORECASE)


@dataclass(frozen=True)
class Finding:
    """One linter error or warning. `message` states the problem and `advice` how to fix it.

    `path` locates it in the playbook, such as `steps[2].with.prefix`. `line`, `column` and `step` are 1-based. `key` is
    a fingerprint of the problem and the affected content that survives reordering; justifications are stored under it.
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

    def __str__(self) -> str:
        location = f"line {self.line}: " if self.line is not None else ""
        return f"{self.level}: {location}{self.message} {self.advice}".rstrip()

    def with_location(self, source_map: SourceMap, document: Mapping[str, Any]) -> Finding:
        """Return a copy with its step, line, column and key set. `document` is the serialized playbook."""
        line, column = source_map.locate(self.path)
        step_match = STEP_PATH_RE.match(self.path)
        # The message is part of the key, so rewording a warning invalidates its stored justifications.
        fingerprint = [self.code, STEP_NUMBER_RE.sub("step", self.message), resolve_path(document, self.path)]
        key = hashlib.sha256(json.dumps(fingerprint, sort_keys=True).encode()).hexdigest()[:16]
        return replace(self, step=int(step_match[1]) + 1 if step_match else None, line=line, column=column, key=key)


def resolve_path(document: Any, path: str) -> Any:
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


def warning(code: str, path: str, message: str, advice: str = "") -> Finding:
    """Return a finding that needs a justification before publication."""
    return Finding(WARNING, code, message, advice, path)
