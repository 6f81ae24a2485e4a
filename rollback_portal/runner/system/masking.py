"""Turns a process's bytes into plain text without secrets, wherever the chunks happen to be split.

Each stage holds back the end of its input for as long as it could be the start of something to replace.
"""

from __future__ import annotations

import base64
import codecs
import json
import math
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
        self._forms: set[str] = set()
        for secret in secrets:
            self._forms.update(form for form in _list_forms(secret) if len(form) >= MIN_SECRET_LENGTH)

    def with_secrets(self, secrets: Iterable[str]) -> Masker:
        """Return a masker for these secrets too."""
        masker = Masker(secrets)
        masker._forms |= self._forms
        return masker

    def mask(self, text: str) -> str:
        """Return a complete text without secrets, and otherwise unchanged."""
        without_secrets = _SecretStage(self._forms).feed(text, is_final=True)
        return _UrlPasswordStage().feed(without_secrets, is_final=True)

    def sanitise(self, text: str) -> str:
        """Return a complete text without secrets or control characters."""
        output_filter = self.create_filter()
        return output_filter.feed(text.encode(errors="replace")) + output_filter.finish()

    def sanitise_fragment(self, text: str) -> str:
        """Sanitise a text that may have been cut at either end, masking what is left of a secret there."""
        for stage in (_FragmentStage(self._forms), _ControlStage(), _FragmentStage(self._forms), _UrlPasswordStage()):
            text = stage.feed(text, is_final=True)
        return text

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
        """Return the buffered end of the output, masked. `was_cut_off` means that the process was killed.

        Each masking stage buffers text that could be the start of a secret until more output arrives.
        """
        if was_cut_off:
            pending_length = sum(len(stage.pending) for stage in self._stages)
            if pending_length >= MIN_SECRET_LENGTH:  # text shorter than this is never masked
                return MASK  # the process may have been killed partway through printing a secret
            text = ""  # discard any incomplete character left in the decoder
        else:
            text = self._decoder.decode(b"", final=True)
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
        """Add a chunk of output, and return the text that can be emitted now, with its secrets masked.

        A secret can span chunks, so a suffix that could be the start of one is kept in `pending` for the next call.
        """
        text = self.pending + chunk
        pending_start = len(text) if is_final else self._find_unfinished(text)
        parts = []
        cursor = self._masked_length  # skip any prefix that the previous call's last mask already covered
        for start, end in sorted(self._find_spans(text, pending_start)):
            if start >= cursor:  # otherwise it overlaps the previous secret and shares its mask
                parts += [text[cursor:start], MASK]
            cursor = max(cursor, end)
        parts.append(text[cursor:pending_start])

        self.pending = text[pending_start:]
        self._masked_length = max(cursor - pending_start, 0)  # how far the last mask reaches into the pending text
        return "".join(parts)

    def _find_spans(self, text: str, boundary: int) -> Iterator[tuple[int, int]]:
        """Yield the start and end of each occurrence of a secret that starts before `boundary`, even overlapping."""
        for form in self._forms:
            start = text.find(form)
            while 0 <= start < boundary:
                yield start, start + len(form)
                start = text.find(form, start + 1)

    def _find_unfinished(self, text: str) -> int:
        """Return the index from which the text may be the start of a secret, or the text's length if there is none.

        With the secret "hunter2", the result for "pw=hun" is 3.
        """
        boundary = len(text)  # the earliest such index so far
        for secret in self._forms:
            first_character = secret[0]
            earliest_start = max(len(text) - len(secret) + 1, 0)  # the suffix must be shorter than the secret
            start = text.find(first_character, earliest_start, boundary)
            while start != -1:
                if secret.startswith(text[start:]):
                    boundary = start
                    break
                start = text.find(first_character, start + 1, boundary)
        return boundary


class _FragmentStage(_SecretStage):
    """Also masks the end of a secret at the start of a complete text, and the start of one at its end."""

    def _find_spans(self, text: str, boundary: int) -> Iterator[tuple[int, int]]:
        yield from super()._find_spans(text, boundary)
        if len(text) < MIN_SECRET_LENGTH:
            return
        unfinished_start = self._find_unfinished(text)
        if len(text) - unfinished_start >= MIN_SECRET_LENGTH:
            yield unfinished_start, len(text)
        opening = text[:MIN_SECRET_LENGTH]
        for form in self._forms:
            start = form.find(opening)
            while start != -1:
                if text.startswith(form[start:]):
                    yield 0, len(form) - start
                start = form.find(opening, start + 1)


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
    """Split off an ending that matches `pattern`, which the next chunk may complete. The final chunk is not split."""
    if is_final:
        return _Split(finished=text, unfinished="")
    search_start = max(len(text) - _MAX_UNFINISHED_LENGTH, 0)
    match = pattern.search(text, search_start)
    if not match:
        return _Split(finished=text, unfinished="")
    return _Split(finished=text[: match.start()], unfinished=match.group())


def _list_forms(secret: str) -> Iterator[str]:
    """Yield the ways in which a secret, or the password inside it, may be printed."""
    values = {secret, secret.strip()}
    for _url_prefix, password in _URL_PASSWORD_RE.findall(secret):
        values.add(password)
        values.add(unquote(password))

    for value in values:
        raw = value.encode(errors="surrogateescape")  # environment variables can hold any bytes
        text = raw.decode(errors="replace")
        if len(text) < MIN_SECRET_LENGTH:
            continue
        yield text
        yield from (quote(raw), quote(raw, safe=""), quote_plus(raw))  # percent-encoded
        yield json.dumps(text)[1:-1]  # JSON-escaped, without the enclosing quotes
        yield json.dumps(text, ensure_ascii=False)[1:-1]
        yield from (line.strip() for line in text.splitlines())
        yield from _list_base64_forms(raw)


def _list_base64_forms(raw: bytes) -> Iterator[str]:
    """Yield the Base64 substrings that reveal `raw`, whether it is encoded alone or inside a longer value."""
    # Base64 encodes three bytes at a time, so `raw` has three possible alignments.
    for offset in range(3):
        encoded = base64.b64encode(b"\0" * offset + raw).decode()
        # Each character holds six bits. Keep the characters whose bits all come from `raw`.
        start_bit = offset * 8
        end_bit = start_bit + len(raw) * 8
        stable_part = encoded[math.ceil(start_bit / 6) : end_bit // 6]
        yield stable_part
        yield stable_part.replace("+", "-").replace("/", "_")  # the URL-safe alphabet
        if offset == 0:
            # Encoded alone, it also appears with its padding, or wrapped into lines.
            yield encoded
            for line_length in BASE64_LINE_LENGTHS:
                for start in range(0, len(stable_part), line_length):
                    yield stable_part[start : start + line_length]
