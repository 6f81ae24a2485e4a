"""Emit dicts, lists and scalars as YAML that `reader.parse_yaml` parses back to the same values."""

from __future__ import annotations

import re
from collections.abc import Mapping
from io import StringIO

from ruamel.yaml import YAML
from ruamel.yaml.nodes import ScalarNode
from ruamel.yaml.representer import SafeRepresenter

from apps.playbooks.yaml_text.pasted import UNICODE_SPACE_RE
from apps.playbooks.yaml_text.reader import resolve_scalar

PLAIN_SCALAR_RE = re.compile(r"[A-Za-z/][A-Za-z0-9 _./()+%~=;$'“”’–—…-]*")
# Words that other YAML parsers do not read as strings.
AMBIGUOUS_WORDS = frozenset({"yes", "no", "on", "off", "y", "n"})
EMOJI_RE = re.compile("[\U00010000-\U0010ffff]")


class PlaybookRepresenter(SafeRepresenter):
    """Writes no aliases, which the reader rejects, and quotes every string that a parser could misread."""

    def ignore_aliases(self, data: object) -> bool:
        return True

    def represent_text(self, text: str) -> ScalarNode:
        style = None if is_plain_scalar(text) else "|" if _fits_literal_block(text) else '"'
        return ScalarNode("tag:yaml.org,2002:str", str.__str__(text), style=style)  # libyaml rejects a subclass


PlaybookRepresenter.add_representer(str, PlaybookRepresenter.represent_text)
PlaybookRepresenter.add_multi_representer(str, PlaybookRepresenter.represent_text)  # subclasses, such as enums


def emit(document: Mapping[str, object]) -> str:
    """Return the document as block-style YAML, with its keys in their given order."""
    # libyaml is four times faster than pure Python, but writes emoji as escape sequences.
    yaml = YAML(typ="safe", pure=bool(EMOJI_RE.search(str(document))))
    yaml.Representer = PlaybookRepresenter
    yaml.default_flow_style = False
    yaml.sort_base_mapping_type_on_output = False  # type: ignore[assignment]
    yaml.width = 1_000_000  # never wrap lines
    buffer = StringIO()
    yaml.dump(dict(document), buffer)
    # The reader may replace Unicode spaces as pasted indentation. They occur only in double quotes, so escape them.
    return UNICODE_SPACE_RE.sub(lambda match: f"\\u{ord(match[0]):04x}", buffer.getvalue())


def is_plain_scalar(text: str) -> bool:
    """Return True if the string needs no quotes, in this parser and in others."""
    is_safe = PLAIN_SCALAR_RE.fullmatch(text) and not text.endswith(" ") and resolve_scalar(text) == text
    return bool(is_safe) and text.lower() not in AMBIGUOUS_WORDS


def _fits_literal_block(text: str) -> bool:
    """Return whether the text has several lines and only whitespace that a YAML `|` block reliably preserves."""
    if UNICODE_SPACE_RE.search(text):
        return False
    lines = text.removesuffix("\n").split("\n")
    if len(lines) < 2:
        return False
    starts_or_ends_with_blank_line = not lines[0] or not lines[-1]
    if starts_or_ends_with_blank_line or text.startswith(" "):
        return False
    return all(line == line.rstrip() and "\t" not in line for line in lines)
