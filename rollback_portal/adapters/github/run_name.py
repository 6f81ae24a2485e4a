"""Reads the `run-name` of a workflow file."""

from __future__ import annotations

import re

from ruamel.yaml import YAML
from ruamel.yaml.events import AliasEvent, CollectionEndEvent, CollectionStartEvent, NodeEvent, ScalarEvent


def parse_run_name(source: str) -> str:
    """Return the top-level `run-name`, or "". Raises YAMLError.

    Parsing stops there, so that later syntax on which GitHub's parser is more lenient cannot block a rollback.
    """
    depth = 0
    top_level: list[str] = []  # keys and values alternate
    anchors: dict[str, str] = {}
    for event in YAML(typ="safe").parse(source):
        text = ""
        if isinstance(event, ScalarEvent):
            text = anchors[event.anchor] = str(event.value)
        elif isinstance(event, AliasEvent):
            text = anchors.get(event.anchor, "")
        if depth == 1 and isinstance(event, NodeEvent):
            if len(top_level) % 2 and top_level[-1] == "run-name":
                return text
            top_level.append(text)
        if isinstance(event, CollectionStartEvent):
            depth += 1
        elif isinstance(event, CollectionEndEvent):
            depth -= 1
    return ""


def uses_input(run_name: str, input_name: str) -> bool:
    """Return True if an expression reads the input, as a property or by index. GitHub ignores case in both."""
    name = re.escape(input_name)
    pattern = re.compile(rf"\binputs(\.{name}(?![\w-])|\[\s*'{name}'\s*\])", re.IGNORECASE)
    return any(pattern.search(text.rpartition("}}")[0]) for text in run_name.split("${{")[1:])
