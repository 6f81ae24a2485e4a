"""Splits command lines into words for matching. Unlike `shell.parse`, it keeps options, blanks and the source text."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from apps.playbooks.commands.shell import ASSIGNMENT_RE, QUOTED_RE

MAX_LINE_LENGTH = 4_000  # longer lines are never matched
SUBSTITUTION = r"\$\((?:[^()]|\([^()]*+\))*+\)"
SPACED_BLANK = r"<[^\s<>][^<>\n]{0,90}(?<! )>|\[\w[\w -]{0,60}\]|\$?\{\{[^{}]{0,80}\}\}"
BLANK_RE = re.compile(rf"{SUBSTITUTION}|{SPACED_BLANK}|\$?\{{[\w.:-]{{1,80}}\}}|\$(?:env:)?\w+|`[^`]*+`")
TOKEN_RE = re.compile(
    r"(?P<comment>\#.*)|(?P<redirection>[\d&]?>>?&? ?[^\s<>|;&()]*+)"
    rf"""|(?P<word>(?:"(?:\\.|[^"\\])*+"|'[^']*+'|\\.|`[^`]*+`|{SUBSTITUTION}|{SPACED_BLANK}|[^\s<>|;&()])++)"""
    r"|(?P<operator>\|\||&&|[<|;&()\n])"
)
WRAPPERS = frozenset({"sudo", "env", "time", "nohup", "npx", "bunx", "pnpx", "pnpm exec", "pnpm dlx", "yarn dlx"})
BLOCK_OPENERS = frozenset({"if", "for", "while", "until", "case"})
BLOCK_CLOSERS = frozenset({"fi", "done", "esac"})
KEYWORDS = frozenset({"if", "elif", "while", "until", "then", "else", "do", "!", "{"})
SCRIPT_RUNNERS = frozenset({"ssh", "bash", "sh"})

Words = tuple[str, ...]


@dataclass(frozen=True)
class Invocation:
    """A command or pipeline from the command line with the index `line`.

    `wrapper` is the command that runs it as a script, such as `ssh web1`. It `is_conditional` in a loop, in an `if`
    and on either side of `||`.
    """

    text: str
    pipeline: tuple[Words, ...]
    line: int
    is_conditional: bool = False
    wrapper: str = ""


def split_invocations(lines: Sequence[str]) -> list[Invocation]:
    """Split logical command lines at `&&`, `||` and `;`."""
    invocations: list[Invocation] = []
    depth = 0
    for index, line in enumerate(lines):
        for invocation in _split_line(line, index) if len(line) <= MAX_LINE_LENGTH else [Invocation(line, (), index)]:
            keyword = invocation.text.partition(" ")[0]
            depth = max(0, depth + (keyword in BLOCK_OPENERS) - (keyword in BLOCK_CLOSERS))
            invocations += [
                replace(inner, is_conditional=inner.is_conditional or depth > 0) for inner in _unwrap(invocation)
            ]
    return invocations


def join_invocations(invocations: Sequence[Invocation]) -> str:
    """Return the command line that runs these invocations, which come from the same line."""
    script = " && ".join(invocation.text for invocation in invocations)
    wrappers = {invocation.wrapper for invocation in invocations}
    if len(wrappers) > 1:
        return " && ".join(join_invocations([invocation]) for invocation in invocations)
    return f"{invocations[0].wrapper} {shlex.quote(script)}" if invocations[0].wrapper else script


def _split_line(line: str, index: int) -> Iterator[Invocation]:
    pipeline: list[list[str]] = [[]]
    start, end, previous_operator = 0, 0, ""
    for token in TOKEN_RE.finditer(f"{line}\n"):
        operator = token["operator"]
        if token["comment"]:
            continue
        if operator in (None, "|", "<"):
            start, end = start if any(pipeline) else token.start(), token.end()
        if token["word"]:
            pipeline[-1].append(QUOTED_RE.sub(_unquote, token["word"]))
        elif operator == "|":
            pipeline.append([])
        elif operator == "<":
            pipeline.insert(0, ["cat"])  # input from a file is a pipeline too
        elif operator:
            if any(pipeline):
                is_conditional = "||" in (previous_operator, operator)
                yield Invocation(line[start:end], tuple(map(_strip_prefixes, pipeline)), index, is_conditional)
            pipeline, previous_operator = [[]], operator


def _unquote(match: re.Match[str]) -> str:
    return match[0][1:] if match.lastindex is None else match[2] or (match[1] or "").replace('\\"', '"')


def _strip_prefixes(words: list[str]) -> Words:
    """Remove assignments, shell keywords and wrappers such as sudo, and the program's directory and version."""
    index = 0
    while index < len(words):
        word = words[index]
        is_wrapper_option = index > 0 and word.startswith("-")
        if " ".join(words[index : index + 2]) in WRAPPERS or (is_wrapper_option and word in ("-u", "--user")):
            index += 2
        elif word in WRAPPERS or word in KEYWORDS or ASSIGNMENT_RE.match(word) or is_wrapper_option:
            index += 1
        else:
            return (word.rpartition("/")[2].partition("@")[0].removesuffix(".exe"), *words[index + 1 :])
    return ()


def _unwrap(invocation: Invocation) -> list[Invocation]:
    """Return the commands in the quoted script of `ssh HOST "…"` or `sh -c "…"`, or else the invocation itself."""
    words = invocation.pipeline[0] if len(invocation.pipeline) == 1 else ()
    if len(words) < 3 or words[0] not in SCRIPT_RUNNERS or " " not in words[-1]:
        return [invocation]
    *_, script = TOKEN_RE.finditer(invocation.text)
    wrapper = invocation.text[: script.start()].strip()
    return [
        replace(inner, wrapper=wrapper, is_conditional=inner.is_conditional or invocation.is_conditional)
        for inner in _split_line(words[-1], invocation.line)
    ] or [invocation]
