"""Turns a process's bytes into plain text without secrets, wherever the chunks happen to be split.

Each stage holds back the end of its input for as long as it could be the start of something to replace.
"""

from __future__ import annotations

import base64
import codecs
import json
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple
from urllib.parse import quote, quote_plus, unquote

MASK = "•••"
MIN_SECRET_LENGTH = 4  # masking shorter values would make output unreadable and reveal them by their context
BASE64_LINE_LENGTHS = (64, 76)  # of `openssl base64` and `base64`

# The lookahead spares image references such as docker://nginx:1.27@sha256:….
_URL_PASSWORD_RE = re.compile(r'(://[^\s/:"]{0,256}:)([^\s/"]{1,1024})@(?!sha256:)')
_UNFINISHED_URL_RE = re.compile(r':(?:/(?:/[^\s/"]{0,1300})?)?\Z')
_CONTROL_RE = re.compile(
    r"\x1b\[[0-?]{0,64}[ -/]{0,4}[@-~]|\x1b\][^\x07\x1b\n]{0,1024}(?:\x07|\x1b\\)|\x1b[ -/]{0,4}[0-Z\\^-~]"
    r"|[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]"
)
_UNFINISHED_CONTROL_RE = re.compile(r"(?:\r|\x1b(?:\[[0-?]{0,64}[ -/]{0,4}|\][^\x07\x1b\n]{0,1024}\x1b?|[ -/]{0,4}))\Z")
_MAX_UNFINISHED_LENGTH = 1400  # longer than any match of the two patterns for unfinished input


class Masker:
    """Masks a set of secrets, their lines and common encodings, and the password of any URL."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._forms = {form for secret in secrets for form in _list_forms(secret) if len(form) >= MIN_SECRET_LENGTH}

    def mask(self, text: str) -> str:
        """Return a complete text without secrets, and otherwise unchanged."""
        return _UrlPasswordStage().feed(_SecretStage(self._forms).feed(text, is_final=True), is_final=True)

    def sanitise(self, text: str) -> str:
        """Return a complete text without secrets or control characters."""
        output_filter = self.create_filter()
        return output_filter.feed(text.encode(errors="replace")) + output_filter.finish()

    def create_filter(self) -> OutputFilter:
        """Return a filter for one stream of output."""
        return OutputFilter(self._forms)


class OutputFilter:
    """Decodes one stream, removes its control characters and masks it."""

    def __init__(self, forms: Collection[str]) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")
        # Secrets are masked twice: a stray escape can swallow the start of one, and colour codes can split one.
        self._stages = (_SecretStage(forms), _ControlStage(), _SecretStage(forms), _UrlPasswordStage())

    def feed(self, chunk: bytes) -> str:
        """Return the text that is safe to show so far."""
        text = self._decoder.decode(chunk)
        for stage in self._stages:
            text = stage.feed(text)
        return text

    def finish(self, *, was_cut_off: bool = False) -> str:
        """Return the rest. If the process was killed, a trailing start of a secret is masked too."""
        text = "" if was_cut_off else self._decoder.decode(b"", final=True)
        if was_cut_off and sum(len(stage.pending) for stage in self._stages) >= MIN_SECRET_LENGTH:
            return MASK
        for stage in self._stages:
            text = stage.feed(text, is_final=True)
        return text


class _SecretStage:
    """Replaces each run of overlapping secrets with one mask."""

    def __init__(self, forms: Collection[str]) -> None:
        self.pending = ""
        self._forms = forms
        self._masked_length = 0  # how much of `pending` an earlier mask already stands for

    def feed(self, chunk: str, is_final: bool = False) -> str:
        text = self.pending + chunk
        boundary = len(text) if is_final else self._find_unfinished(text)
        parts, cursor = [], self._masked_length
        for start, end in sorted(self._find_spans(text, boundary)):
            if start >= cursor:
                parts += [text[cursor:start], MASK]
            cursor = max(cursor, end)
        self.pending, self._masked_length = text[boundary:], max(cursor - boundary, 0)
        return "".join(parts) + text[cursor:boundary]

    def _find_spans(self, text: str, boundary: int) -> Iterator[tuple[int, int]]:
        for form in self._forms:
            start = text.find(form)
            while 0 <= start < boundary:
                yield start, start + len(form)
                start = text.find(form, start + 1)

    def _find_unfinished(self, text: str) -> int:
        """Return the first position from which the text is the start of a secret, or the text's length."""
        boundary = len(text)
        for form in self._forms:
            start = text.find(form[0], max(len(text) - len(form) + 1, 0), boundary)
            while start >= 0 and not form.startswith(text[start:]):
                start = text.find(form[0], start + 1, boundary)
            if start >= 0:
                boundary = start
        return boundary


class _ControlStage:
    """Removes ANSI escapes and control characters, and turns carriage returns into newlines."""

    pending = ""

    def feed(self, chunk: str, is_final: bool = False) -> str:
        text, self.pending = _split_unfinished(self.pending + chunk, _UNFINISHED_CONTROL_RE, is_final)
        return _CONTROL_RE.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))


class _UrlPasswordStage:
    """Masks the password in `scheme://user:password@host`."""

    pending = ""

    def feed(self, chunk: str, is_final: bool = False) -> str:
        text, self.pending = _split_unfinished(self.pending + chunk, _UNFINISHED_URL_RE, is_final)
        return _URL_PASSWORD_RE.sub(rf"\1{MASK}@", text)


class _Split(NamedTuple):
    finished: str
    unfinished: str


def _split_unfinished(text: str, pattern: re.Pattern[str], is_final: bool) -> _Split:
    match = None if is_final else pattern.search(text, max(len(text) - _MAX_UNFINISHED_LENGTH, 0))
    return _Split(text[: match.start()], match[0]) if match else _Split(text, "")


def _list_forms(secret: str) -> Iterator[str]:
    """Yield the ways in which a secret, or the password inside it, may be printed."""
    passwords = [match[2] for match in _URL_PASSWORD_RE.finditer(secret)]
    for value in {secret, secret.strip(), *passwords, *map(unquote, passwords)}:
        raw = value.encode(errors="surrogateescape")  # environment variables can hold any bytes
        text = raw.decode(errors="replace")
        if len(text) < MIN_SECRET_LENGTH:
            continue
        yield from (text, quote(raw), quote(raw, safe=""), quote_plus(raw))
        yield from (json.dumps(text)[1:-1], json.dumps(text, ensure_ascii=False)[1:-1])
        yield from (line.strip() for line in text.splitlines())
        yield from _list_base64_forms(raw)


def _list_base64_forms(raw: bytes) -> Iterator[str]:
    """Yield the Base64 characters that depend only on `raw`, for each position that it can have in a longer value."""
    for offset in range(3):
        encoded = base64.b64encode(bytes(offset) + raw).decode()
        stable_part = encoded[(offset * 8 + 5) // 6 : (offset + len(raw)) * 8 // 6]
        yield from (stable_part, stable_part.replace("+", "-").replace("/", "_"))
        if offset == 0:
            yield encoded
            for length in BASE64_LINE_LENGTHS:
                yield from (stable_part[start : start + length] for start in range(0, len(stable_part), length))
