"""A background thread that runs for the duration of a `with` block."""

from __future__ import annotations

import threading
from typing import Self


class BackgroundThread:
    """Runs `work` in a thread; `work` must return soon after `stopping` is set."""

    def __init__(self) -> None:
        self.stopping = threading.Event()

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self.work, name=type(self).__name__, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        self._thread.join(10)

    def work(self) -> None:
        """Loop until `stopping` is set."""
        raise NotImplementedError
