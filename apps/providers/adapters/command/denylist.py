"""A net for slips in the list of allowed commands: what destroys more than it takes back, however it is written.

A tool is known by its program, whatever stands before it: variables, `env`, `npx`, `bundle exec`, a container's `exec`,
or a text for a shell elsewhere. What keeps a command from being run is that the operator has not allowed it.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from itertools import takewhile
from pathlib import Path

from apps.providers.adapters.command.tools import TOOLS, Tool

SHELLS = frozenset({"sh", "bash", "dash", "zsh", "ksh", "fish", "cmd", "powershell", "pwsh"})
TEXT_FOLLOWS = re.compile(r"-\w*c\w*|--command.*|/c", re.IGNORECASE)
ENDINGS = re.compile(r"(@[\w.^~-]+)?(\.(exe|cmd|bat|js|mjs|rb|py))?")  # prisma@7, manage.py
BEFORE_A_PROGRAM = re.compile(r"\w+=.*|-.*|(.*/)?(env|sudo|exec|nice|time|timeout)", re.DOTALL)
DEEPEST = 3  # texts in texts


def unfit(tool: Tool, argv: Sequence[str], variables: Sequence[str] = ()) -> str:
    """Return why a command line may not be on the list, or an empty text. `variables` are NAME=value."""
    words = [*variables, *_spelled(argv)]
    if any(_hands_over_a_text(words[at:]) for at in range(len(words))):
        return "It would hand a text to a shell."
    for one, found in ((tool, [*variables, *_spelled(argv[1:])]), *_recognised(words)):
        if why := _never(one, found):
            return why
    if lacking := [need for need in tool.needs if need not in argv]:
        return f"{tool.name} needs {', '.join(lacking)}, or a failed script counts as done."
    if tool.name == "golang-migrate" and tuple(argv[-1:]) == ("down",):
        return "“down” without a number takes everything back, and asks first."
    return ""


def _never(tool: Tool, words: Sequence[str]) -> str:
    for never in tool.never:
        found = [next((word for word in words if re.fullmatch(one, word, re.IGNORECASE)), "") for one in never]
        if all(found) and not any(re.fullmatch(tool.unless, word) for word in words):
            return f"“{' '.join(found)}” of {tool.name} destroys more than it takes back and is never allowed."
    return ""


def _recognised(words: Sequence[str]) -> Iterator[tuple[Tool, list[str]]]:
    """Yield each tool whose program is among the words, with the variables before it and all from there on."""
    for at, word in enumerate(words):
        name = Path(word).name.lower()
        for tool in TOOLS.values():
            known = re.match(tool.programs, name) if tool.programs else None
            if not known or not ENDINGS.fullmatch(name, known.end()):
                continue
            # “migrate” is a word of many tools, and a program only where a command line begins.
            if name != "migrate" or all(BEFORE_A_PROGRAM.fullmatch(one) for one in words[:at]):
                yield tool, [*(one for one in words[:at] if "=" in one), *words[at:]]


def _hands_over_a_text(words: Sequence[str]) -> bool:
    """Say whether a command line is a shell with a text to run."""
    if Path(words[0]).name.lower().removesuffix(".exe") not in SHELLS:
        return False
    options = takewhile(lambda word: word.startswith(("-", "+")) or word in ("/c", "/C", "pipefail"), words[1:])
    return any(TEXT_FOLLOWS.fullmatch(option) for option in options)


def _spelled(words: Sequence[str], depth: int = 0) -> Iterator[str]:
    """Yield every word, and behind a text the words in it, as a shell would read them."""
    for word in words:
        yield word
        if depth < DEEPEST and re.search(r"[\s;&|`(]", word):
            lexer = shlex.shlex(word.replace("`", " "), posix=True, punctuation_chars=True)
            lexer.commenters, lexer.whitespace_split = "", True
            try:
                inner = list(lexer)
            except ValueError:  # a quotation mark without its other
                inner = word.split()
            yield from _spelled([one for one in inner if one != word], depth + 1)
