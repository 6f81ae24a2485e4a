"""Paths into JSON documents: `monitor.name`, `links[0].href`, `labels["app.kubernetes.io/name"]`, `$.status`."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from rollback_portal.text import format_count

MAX_TEXT_LENGTH = 500
ROOT_PREFIX_RE = re.compile(r"\$(?=[.\[,\s]|\Z)")
NAME_RE = re.compile(r'[^.\[\],"=]+')
INDEX_RE = re.compile(r"\[([0-9]{1,6})\]")
QUOTED_NAME_RE = re.compile(r'\[("(?:[^"\\]|\\.){0,500}")\]')
PLAIN_NAME_RE = re.compile(r"[\w@-]+")


class PathSyntaxError(ValueError):
    """The text is not a valid path. The message is for the user."""


class MissingFieldError(LookupError):
    """The path leads to no value. The message says where it ends."""


@dataclass(frozen=True)
class Path:
    """Object keys and list indexes to follow, from the current alert or, with `from_root`, from the whole body."""

    steps: tuple[str | int, ...]
    from_root: bool = False

    def __str__(self) -> str:
        text = "".join(map(_format_step, self.steps))
        return f"${text}" if self.from_root or not text else text.removeprefix(".")

    def resolve(self, node: Any, root: object) -> object:
        """Return the value at this path, starting from `node`, or from the document's `root` if the path is absolute.

        Raises MissingFieldError if the value is absent or null.
        """
        node = root if self.from_root else node
        for position, step in enumerate(self.steps):
            if isinstance(step, str):
                exists = isinstance(node, dict) and step in node
            else:
                exists = isinstance(node, list) and step < len(node)
            if not exists:
                raise MissingFieldError(self._describe_dead_end(position, node))
            node = node[step]
        if node is None:
            raise MissingFieldError(f"“{self}” is null")
        return node

    def _describe_dead_end(self, position: int, node: object) -> str:
        """Explain why the path cannot be followed from `node`, the value reached after `position` steps."""
        if position == 0 or isinstance(node, dict):
            return f"“{self}” is missing"
        parent = Path(self.steps[:position], self.from_root)
        return f"“{self}” is missing, because “{parent}” is {describe_type(node)}"


def parse_path(text: str) -> Path:
    """Parse one path. Raises PathSyntaxError."""
    first_path, *other_paths = parse_paths(text)
    if other_paths:
        raise PathSyntaxError("Enter only one path.")
    return first_path


def parse_paths(text: str) -> list[Path]:
    """Parse one or more comma-separated paths. Raises PathSyntaxError."""
    if len(text) > MAX_TEXT_LENGTH:
        raise PathSyntaxError(f"A path must be at most {MAX_TEXT_LENGTH} characters.")
    paths = []
    position = 0
    while True:
        path, position = _scan_path(text, _skip_spaces(text, position))
        paths.append(path)
        position = _skip_spaces(text, position)
        if position == len(text):
            return paths
        if text[position] != ",":
            raise _build_syntax_error(position)
        position += 1


def iter_leaves(node: object, steps: tuple[str | int, ...] = ()) -> Iterator[tuple[Path, object]]:
    """Yield the path and value of everything in a document that is not an object or a list."""
    if isinstance(node, dict | list):
        children = node.items() if isinstance(node, dict) else enumerate(node)
        for step, child in children:
            yield from iter_leaves(child, (*steps, step))
    else:
        yield Path(steps), node


def describe_type(node: object) -> str:
    """Return a JSON value's type for a message, such as “a list of 3 items”."""
    if isinstance(node, list):
        return f"a list of {format_count(len(node), 'item')}"
    if isinstance(node, dict):
        return "an object"
    return "null" if node is None else "a single value"


def _scan_path(text: str, position: int) -> tuple[Path, int]:
    """Parse the path that starts at `position`, such as `alerts[0].title`. Return it and the position after it."""
    steps: list[str | int] = []
    root_prefix = ROOT_PREFIX_RE.match(text, position)
    if root_prefix:
        position = root_prefix.end()
    elif not text.startswith("[", position):  # the first name has no leading dot
        name, position = _scan_name(text, position)
        steps.append(name)
    while text.startswith((".", "["), position):
        step: str | int
        if text[position] == ".":
            step, position = _scan_name(text, position + 1)
        else:
            step, position = _scan_brackets(text, position)
        steps.append(step)
    return Path(tuple(steps), from_root=bool(root_prefix)), position


def _scan_name(text: str, position: int) -> tuple[str, int]:
    match = NAME_RE.match(text, position)
    if not match or not match[0].strip():
        raise _build_syntax_error(position)
    return match[0].strip(), match.end()


def _scan_brackets(text: str, position: int) -> tuple[str | int, int]:
    """Return the list index in `[0]` or the key in `["name"]`, and the position after the brackets."""
    if match := INDEX_RE.match(text, position):
        return int(match[1]), match.end()
    if match := QUOTED_NAME_RE.match(text, position):
        try:
            return json.loads(match[1]), match.end()
        except ValueError:
            raise _build_syntax_error(position) from None
    raise _build_syntax_error(position)


def _skip_spaces(text: str, position: int) -> int:
    return len(text) - len(text[position:].lstrip())


def _format_step(step: str | int) -> str:
    """Format one segment of a path as `.name`, `[0]` or `["unusual name"]`."""
    if isinstance(step, str) and PLAIN_NAME_RE.fullmatch(step):
        return f".{step}"
    needs_escaping = not str(step).isprintable()
    return f"[{json.dumps(step, ensure_ascii=needs_escaping)}]"


def _build_syntax_error(position: int) -> PathSyntaxError:
    return PathSyntaxError(
        f'Invalid path at character {position + 1}. Use the form monitor.name, links[0].href or tags["key.with.dots"].'
    )
