"""Decode an uploaded document to text lines and repair mojibake, or reject it with a reason."""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass
from functools import cache

from apps.core.parsing import ParseError
from apps.core.parsing.uploads import decode_upload
from apps.playbooks.yaml_text import INVISIBLE_CHARACTER_RE

MAX_DOCUMENT_BYTES = 256 * 1024
MAX_LINES = 5_000
UNICODE_SPACE_RE = re.compile("[\u00a0\u2000-\u200a\u202f\u205f\u3000]")  # from web pages and some keyboards
CONTROL_CHARACTER_RE = re.compile("[\x00-\x08\x0e-\x1a\x1c-\x1f]")
COLOUR_CODE_RE = re.compile(r"\x1b\[[0-9;]{0,20}m")  # in text copied from a terminal
# UTF-8 lead bytes of check marks, arrows and emoji, with their number of continuation bytes. Lead bytes of other
# alphabets are excluded: they are rarely garbled, and a valid “É” next to a quotation mark must not change.
SYMBOL_LEAD_BYTES = ((0xE2, 2), (0xEF, 2), (0xF0, 3))
LATIN_LEAD_BYTES = slice(0xC2, 0xC4)  # accented letters; repaired only if a garbled symbol confirms the encoding
CONTINUATION_BYTES = slice(0x80, 0xC0)
SYMBOL_CATEGORIES = frozenset({"So", "Sm", "Sc", "Sk", "Po", "Pd", "Pi", "Pf", "Ps", "Pe", "Mn"})


class UnreadableDocumentError(Exception):
    """The input cannot be imported. The message is a user-facing sentence that gives the reason."""


@dataclass(frozen=True)
class DocumentSource:
    """A document's lines, without garbled or invisible characters."""

    lines: tuple[str, ...]


def read_source(data: bytes) -> DocumentSource:
    """Return the cleaned lines of a document. The only exception raised is `UnreadableDocumentError`."""
    if len(data) > MAX_DOCUMENT_BYTES:
        raise UnreadableDocumentError(
            "The document exceeds the 256 KB limit. Split the document or remove embedded images."
        )
    _require_text(data)
    source = decode_source(data)
    line_count = len(source.lines)
    if source.lines[-1] == "":  # a final line break does not start another line
        line_count -= 1
    if line_count > MAX_LINES:
        raise UnreadableDocumentError(
            f"The document has {line_count} lines, which exceeds the limit of {MAX_LINES}. Split it into smaller files."
        )
    return source


def _require_text(data: bytes) -> None:
    """Raise UnreadableDocumentError if the document is empty, binary or not UTF-8."""
    try:
        text = _normalise(decode_upload(data))
    except ParseError as error:
        raise UnreadableDocumentError(f"{error} Only Markdown and plain text are supported.") from error
    if not text.strip():
        raise UnreadableDocumentError("The document is empty.")
    control_count = len(CONTROL_CHARACTER_RE.findall(text))
    is_binary = control_count > len(text) / 100  # up to 1% may be stray control characters
    if is_binary:
        raise UnreadableDocumentError("Unsupported file type. Save the document as Markdown or plain text.")


def decode_source(data: bytes) -> DocumentSource:
    """Return the cleaned lines without applying the upload limits, which a document may exceed after redaction."""
    text = _normalise(data.decode("utf-8-sig"))
    repaired = INVISIBLE_CHARACTER_RE.sub("", repair_mojibake(text))
    return DocumentSource(tuple(repaired.split("\n")))


def _normalise(text: str) -> str:
    text = UNICODE_SPACE_RE.sub(" ", text.replace("\r\n", "\n").replace("\r", "\n"))
    return COLOUR_CODE_RE.sub("", text).replace("\x0c", " ").replace("\x0b", " ")


def repair_mojibake(text: str) -> str:
    """Repair UTF-8 that was decoded as Mac Roman or Windows-1252: “‚úÖ” and “âœ…” both become “✅”.

    Correct text is left unchanged. `ftfy.fix_encoding` is no substitute: it changes “Ø±0.1” and misses “‚úÖ”.
    """
    return _repair_encoding(_repair_encoding(text, "mac_roman"), "cp1252")


def _repair_encoding(text: str, encoding: str) -> str:
    """Repair UTF-8 text that was wrongly decoded with the single-byte `encoding`, such as "â†’" for "→"."""
    character_by_byte = _decode_all_bytes(encoding)  # a string of 256 characters, indexed or sliced by byte value

    def redecode(garbled: re.Match[str]) -> str:
        original_bytes = bytes(character_by_byte.index(character) for character in garbled.group())
        return original_bytes.decode("utf-8", "replace")

    def repair_symbol(garbled: re.Match[str]) -> str:
        symbol = redecode(garbled)
        is_symbol = len(symbol) == 1 and unicodedata.category(symbol) in SYMBOL_CATEGORIES
        return symbol if is_symbol else garbled.group()

    # A garbled character is a UTF-8 lead byte and its continuation bytes, each decoded as a character of its own.
    continuation_characters = character_by_byte[CONTINUATION_BYTES]
    continuation_pattern = f"[{continuation_characters}]"
    symbol_patterns = [
        character_by_byte[lead_byte] + continuation_pattern * continuation_count
        for lead_byte, continuation_count in SYMBOL_LEAD_BYTES
    ]
    repaired = re.sub("|".join(symbol_patterns), repair_symbol, text)

    # Valid text can look like a garbled letter, so repair letters only if a garbled symbol confirms the encoding.
    had_garbled_symbol = repaired != text
    if not had_garbled_symbol:
        return text
    letter_pattern = f"[{character_by_byte[LATIN_LEAD_BYTES]}]{continuation_pattern}"
    return re.sub(letter_pattern, redecode, repaired)


@cache
def _decode_all_bytes(encoding: str) -> str:
    """Return the character for each byte. Bytes that Windows-1252 leaves undefined are decoded as Latin-1."""
    return "".join(bytes([byte]).decode(encoding, "ignore") or chr(byte) for byte in range(0x100))
