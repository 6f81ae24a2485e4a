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
    """A command or pipeline from the command line at `command_index`.

    `wrapper` is the command that runs it as a script, such as `ssh web1`. It `is_conditional` in a loop, in an `if`
    and on either side of `||`.
    """

    text: str
    pipeline: tuple[Words, ...]
    command_index: int
    is_conditional: bool = False
    wrapper: str = ""

    @property
    def words(self) -> Words:
        return self.pipeline[0] if self.pipeline else ()

    @property
    def program(self) -> str:
        """The program that the pipeline's first command runs, or "" if there is none."""
        return self.words[0] if self.words else ""


def split_invocations(lines: Sequence[str]) -> list[Invocation]:
    """Split shell lines into commands at `&&`, `||` and `;`, and mark those in an `if` or a loop as conditional."""
    invocations: list[Invocation] = []
    block_depth = 0  # the number of open shell blocks, such as `if` and `for`
    for index, line in enumerate(lines):
        if len(line) > MAX_LINE_LENGTH:
            line_invocations = [Invocation(text=line, pipeline=(), command_index=index)]  # left unparsed
        else:
            line_invocations = list(_split_line(line, index))
        for invocation in line_invocations:
            keyword, _, _ = invocation.text.partition(" ")
            if keyword in BLOCK_OPENERS:
                block_depth += 1
            elif keyword in BLOCK_CLOSERS and block_depth > 0:
                block_depth -= 1
            for inner in _unwrap(invocation):  # the commands inside `ssh HOST "…"`, or else the invocation itself
                is_conditional = inner.is_conditional or block_depth > 0
                invocations.append(replace(inner, is_conditional=is_conditional))
    return invocations


def join_invocations(invocations: Sequence[Invocation]) -> str:
    """Join commands into one shell line with `&&`, restoring any wrapper, such as `ssh web1`, that they ran through."""
    has_mixed_wrappers = len({invocation.wrapper for invocation in invocations}) > 1
    if has_mixed_wrappers:
        return " && ".join(join_invocations([invocation]) for invocation in invocations)
    shared_wrapper = invocations[0].wrapper
    script = " && ".join(invocation.text for invocation in invocations)
    return f"{shared_wrapper} {shlex.quote(script)}" if shared_wrapper else script


def _split_line(line: str, index: int) -> Iterator[Invocation]:
    """Yield an invocation for each pipeline in a shell line: `a | b && c` gives `a | b` and `c`.

    `index` is the line's position in its script.
    """
    tokens: list[re.Match[str]] = []  # of the current pipeline
    previous_operator = ""
    for token in TOKEN_RE.finditer(f"{line}\n"):  # the newline ends the last pipeline
        if token["comment"]:
            continue
        operator = token["operator"]  # None for a word or an output redirection
        continues_pipeline = operator in (None, "|", "<")
        if continues_pipeline:
            tokens.append(token)
            continue
        # In `a || b`, `b` runs only if `a` fails, so neither is treated as a standalone command.
        is_conditional = previous_operator == "||" or operator == "||"
        if invocation := _build_invocation(line, index, tokens, is_conditional=is_conditional):
            yield invocation
        tokens = []
        previous_operator = operator


def _build_invocation(
    line: str, index: int, tokens: Sequence[re.Match[str]], *, is_conditional: bool
) -> Invocation | None:
    """Build an invocation from the tokens of one pipeline in script line `index`. Return None if it has no command."""
    # Output redirections and pipes do not make a command, but `< FILE` can start one.
    command_tokens = [token for token in tokens if token["word"] or token["operator"] == "<"]
    if not command_tokens:
        return None
    text = line[command_tokens[0].start() : tokens[-1].end()]
    pipeline = tuple(_strip_prefixes(words) for words in _split_pipeline(tokens))
    return Invocation(text, pipeline, index, is_conditional)


def _split_pipeline(tokens: Sequence[re.Match[str]]) -> list[list[str]]:
    """Return the unquoted words of each command in a pipeline: `a -x | b` gives `[["a", "-x"], ["b"]]`."""
    pipeline: list[list[str]] = [[]]
    for token in tokens:
        operator = token["operator"]
        if token["word"]:
            pipeline[-1].append(QUOTED_RE.sub(_unquote, token["word"]))
        elif operator == "|":
            pipeline.append([])
        elif operator == "<":
            # Represent redirected input as a pipe: `a < file` gives `[["cat"], ["a", "file"]]`.
            pipeline.insert(0, ["cat"])
    return pipeline


def _unquote(match: re.Match[str]) -> str:
    """Return the literal text of a matched quoted string or backslash escape."""
    double_quoted, single_quoted = match.group(1, 2)
    if double_quoted is not None:
        return double_quoted.replace('\\"', '"')
    if single_quoted is not None:
        return single_quoted
    return match.group().removeprefix("\\")


def _strip_prefixes(words: list[str]) -> Words:
    """Return the bare program and its arguments: `sudo -u app X=1 /bin/tool@2 run` gives `("tool", "run")`.

    Assignments, shell keywords and wrappers such as sudo are removed, as are the program's directory and version.
    """
    index = 0
    while index < len(words):
        word = words[index]
        is_wrapper_option = index > 0 and word.startswith("-")
        is_two_word_wrapper = " ".join(words[index : index + 2]) in WRAPPERS  # such as `pnpm exec`
        is_option_with_value = is_wrapper_option and word in ("-u", "--user")  # as in `sudo -u app`
        is_prefix = word in WRAPPERS or word in KEYWORDS or ASSIGNMENT_RE.match(word)
        if is_two_word_wrapper or is_option_with_value:
            index += 2
        elif is_prefix or is_wrapper_option:
            index += 1
        else:
            _directory, _, filename = word.rpartition("/")
            program, _, _version = filename.partition("@")
            return (program.removesuffix(".exe"), *words[index + 1 :])
    return ()


def _unwrap(invocation: Invocation) -> list[Invocation]:
    """Return the commands in the quoted script of `ssh HOST "…"` or `sh -c "…"`, or else the invocation itself."""
    if len(invocation.pipeline) != 1 or invocation.program not in SCRIPT_RUNNERS:
        return [invocation]
    *wrapper_words, script = invocation.words
    has_host_or_option = len(wrapper_words) > 1
    is_quoted_script = " " in script  # a word can contain a space only if it was quoted or escaped
    if not has_host_or_option or not is_quoted_script:
        return [invocation]

    # The wrapper is the original text before the script, such as `ssh web1`.
    script_token = list(TOKEN_RE.finditer(invocation.text))[-1]
    wrapper = invocation.text[: script_token.start()].strip()
    inner_invocations = [
        replace(inner, wrapper=wrapper, is_conditional=inner.is_conditional or invocation.is_conditional)
        for inner in _split_line(script, invocation.command_index)
    ]
    return inner_invocations or [invocation]
