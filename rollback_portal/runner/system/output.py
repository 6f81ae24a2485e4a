"""Bounded buffers for output that is already masked, so that truncation can never expose part of a secret."""

from __future__ import annotations

import threading

HEAD_LENGTH, TAIL_LENGTH, MAX_LINE_LENGTH = 8 * 1024, 24 * 1024, 2 * 1024
MAX_STREAMED_BYTES = 256 * 1024
TRUNCATION_NOTICE = "\n… Live output is limited to 256 KB. The last lines follow when the job ends.\n"


class OutputExcerpt:
    """Keeps the start and the end of a text."""

    def __init__(self) -> None:
        self._head = ""
        self._tail = ""
        self._dropped_length = 0

    @property
    def is_at_line_start(self) -> bool:
        """Whether the text is empty or ends with a newline."""
        ending = self._tail or self._head
        return not ending or ending.endswith("\n")

    def append(self, text: str) -> None:
        """Add text to the head until that is full, then to the tail, dropping the tail's oldest characters."""
        head_room = HEAD_LENGTH - len(self._head)
        self._head += text[:head_room]
        tail = self._tail + text[head_room:]
        self._dropped_length += max(len(tail) - TAIL_LENGTH, 0)
        self._tail = tail[-TAIL_LENGTH:]

    def as_text(self) -> str:
        """Return the text, with a marker where some of it was dropped."""
        gap_marker = f"\n… {self._dropped_length} characters …\n" if self._dropped_length else ""
        return (self._head + gap_marker + self._tail).strip()

    def get_last_line(self) -> str:
        """Return the last complete line so far, or an empty string."""
        text = self._head + self._tail
        ending = text[-MAX_LINE_LENGTH:]
        complete_lines, _, _partial_line = ending.rpartition("\n")
        _, _, last_line = complete_lines.rstrip().rpartition("\n")
        return last_line


class JobOutput:
    """A job's output: the part to stream to the portal, and an excerpt for the result. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._excerpt = OutputExcerpt()
        self._streamed = ""
        self._remaining_bytes = MAX_STREAMED_BYTES - len(TRUNCATION_NOTICE.encode())

    def append(self, text: str) -> None:
        """Add masked text to the excerpt and, until the byte limit is exceeded, to the streamed output."""
        with self._lock:
            self._excerpt.append(text)
            if self._remaining_bytes < 0:
                return  # the stream has already been truncated
            encoded = text.encode()
            self._streamed += encoded[: self._remaining_bytes].decode(errors="ignore")
            self._remaining_bytes -= len(encoded)
            if self._remaining_bytes < 0:
                self._streamed += TRUNCATION_NOTICE

    def read(self, offset: int, max_length: int) -> str:
        """Return the text to stream from a character offset."""
        with self._lock:
            return self._streamed[offset : offset + max_length]

    def get_excerpt(self) -> str:
        """Return the start and the end of all output."""
        with self._lock:
            return self._excerpt.as_text()
