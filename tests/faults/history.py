"""Client operation history: one JSON line per event, one file per process."""

from __future__ import annotations

import itertools
import json
import threading
import time
from pathlib import Path
from typing import Any


class History:
    """One process's history file. `info` marks an operation that may or may not have happened."""

    def __init__(self, path: Path, proc: str) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self.path, self.proc = path, proc
        self._file = path.open("a", buffering=1)
        self._lock = threading.Lock()
        self._numbers = itertools.count(1)

    def invoke(self, f: str, value: dict[str, Any]) -> str:
        """Record the start of an operation and return its ID."""
        op = f"{self.proc}-{next(self._numbers)}"
        self._write(op, "invoke", f, value)
        return op

    def end(self, op: str, type_: str, f: str, value: dict[str, Any]) -> None:
        """Record an operation's outcome: ok, fail or info."""
        self._write(op, type_, f, value)

    def note(self, f: str, **value: Any) -> None:
        """Record an action of the campaign itself."""
        self._write(f"{self.proc}-{next(self._numbers)}", "info", f, value)

    def _write(self, op: str, type_: str, f: str, value: dict[str, Any]) -> None:
        """Append one event; `op` is the operation's ID and `f` its name, as in Jepsen histories."""
        line = {
            "proc": self.proc,
            "op": op,
            "type": type_,
            "f": f,
            "value": value,
            "mono": time.monotonic(),
            "wall": time.time(),
        }
        with self._lock:
            self._file.write(json.dumps(line, default=str) + "\n")

    def close(self) -> None:
        """Close the file."""
        self._file.close()
