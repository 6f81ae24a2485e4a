"""Assesses the risk of an imported manual step. Commands are judged as commands; sample output is ignored."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from apps.playbooks.documents.commands import INLINE_CODE_RE, is_command
from apps.playbooks.documents.restore_commands import PROMPT, is_read_only, is_restore_command, logical_lines
from apps.playbooks.documents.topics import CONDITIONAL_RE, NEGATION_RE

QUOTED = re.compile(r"^(?:message|slack|nachricht)\b.*$|“[^”\n]*”", re.IGNORECASE | re.MULTILINE)  # message text
PODS = re.compile(r"kubectl\s+delete\s+pods?\b", re.IGNORECASE)
DELETES = re.compile(
    r"\bdropdb\b|\bdrop\s+(?:the\s+)?(?:database|db|table|schema|collection|column|index|user|role|keyspace|topic)\b|\btruncat(?:e|ing)\b|\brm\s+-\w*[rf]|\bdelet(?:e|es|ing)\b|\bdestroy\w*|\bwipe|\bpurge|\bflush(?:all|db)\b|\bunlink\b|\bredis-cli\b[^\n]*\bdel\b"
    r"|\bformat\s+/|\bmkfs|\b(?:pg_|mongo)restore\b|\brestor(?:e|ing)\b[^.\n]{0,60}\b(?:database|backup|snapshot|dump|db|data)\b"
    r"|\b(?:database|backup|snapshot|dump|db)\b[^.\n]{0,40}\brestore\b|--force(?!-with|-recreate)\b"
    r"|\bpush\b[^\n]* -f\b|reset\s+--hard"
    r"|\bpush\s+\S+\s+:\S|\bremove-item\b|--clean\b|-recurse\s+-force|\blösche?n?\b|gelöscht|einspielen|\bsupprim\w+|\beliminar?\b|\bborrar\b|\bapagar\b"
    r"|\bexcluir\b|\bcancella\w*|\bverwijder\w*|削除|삭제",
    re.IGNORECASE,
)
DATA = re.compile(
    r"\bdropdb\b|\bdrop\s+(?:table|database|schema|column)|\btruncate\b|\bdelete\s+from\b|restore|terraform\s+destroy|flush(?:all|db)|\brm\s+-\w*r|einspielen",
    re.I,
)
CODE_BLOCK = re.compile(r"^[ \t]*(`{3,}|~{3,})([^\n`]*)\n(.*?)\n[ \t]*\1[ \t]*$", re.MULTILINE | re.DOTALL)
OUTPUT_LANGUAGES = frozenset({"output", "log", "text", "txt", "plaintext"})
OUTPUT_INTRO = re.compile(r"\b(?:output|should (?:see|show|print)|prints)\b[^\n.]{0,30}\s*\Z", re.IGNORECASE)
SHELL_SYNTAX = re.compile(r" <|\|| --?[a-zA-Z]")
PROHIBITION = re.compile(r"\b(?:never|do not|don['’]?t|must not|avoid)\b(?! forget)[\w ]{0,30}\Z", re.IGNORECASE)
# A restore that has no command, such as one in a provider's console.
RESTORE_INSTRUCTION = re.compile(
    r"^[\W\d]*restore (?:the )?(?:(?:\w+ )?(?:database|db)\b(?:\W*$| (?:from|to|backup|snapshot|dump)\b)"
    r"|from [\w '’]{0,30}(?:backup|snapshot|dump)\b)",
    re.IGNORECASE,
)


@dataclass(frozen=True)
class Assessment:
    """What a manual step does. A restore loses data, and whatever loses data is destructive."""

    destructive: bool
    loses_data: bool
    restores: bool


def assess(text: str) -> Assessment:
    """Assess the Markdown instructions of a step."""
    commands: list[str] = []
    prose: list[str] = []
    position = 0
    for block in CODE_BLOCK.finditer(text):
        intro = text[position : block.start()]
        prose += QUOTED.sub("", intro).split("\n")
        commands += _commands_in_block(block[3], language=block[2].strip().lower(), intro=intro)
        position = block.end()
    prose += QUOTED.sub("", text[position:]).split("\n")

    # Words such as "no" and "if" qualify a sentence, but not a command: pg_restore --no-owner --if-exists.
    statements = [line for line in commands if not is_read_only(line)]
    # Comments explain commands that cannot be judged, but do not make a dump or a listing destructive.
    comments = [line for line in commands if line.lstrip().startswith("#")] if statements else []
    sentences = [
        INLINE_CODE_RE.sub(_strip_read_only_code, line) for line in prose + comments if not NEGATION_RE.search(line)
    ]
    unconditional = [line for line in sentences if not CONDITIONAL_RE.search(line)]
    restores = (
        any(map(is_restore_command, commands))
        or any(is_restore_command(command) for line in prose for command in _commands_in_prose(line))
        or any(map(RESTORE_INSTRUCTION.search, unconditional))
    )
    return Assessment(
        destructive=restores or any(map(_deletes, statements + sentences)),
        loses_data=restores or any(_deletes(line) and DATA.search(line) for line in statements + unconditional),
        restores=restores,
    )


def _commands_in_block(body: str, *, language: str, intro: str) -> list[str]:
    """Return the command lines of a code block, without sample output."""
    lines = logical_lines(body)
    if any(line.lstrip().startswith("$ ") for line in lines):  # a terminal session: the other lines are output
        return [line for line in lines if PROMPT.match(line) or is_restore_command(line)]
    if language in {"", *OUTPUT_LANGUAGES} and OUTPUT_INTRO.search(intro):
        return [line for line in lines if is_restore_command(line)]
    if language in OUTPUT_LANGUAGES:
        return [line for line in lines if is_command(line) or is_restore_command(line)]
    return lines


def _commands_in_prose(line: str) -> Iterator[str]:
    """Yield the inline code that is not prohibited, or the line itself if it has shell syntax without backticks."""
    for span in INLINE_CODE_RE.finditer(line):
        if " " in span[1].strip() and not PROHIBITION.search(line[: span.start()]):
            yield span[1]
    syntax = None if "`" in line else SHELL_SYNTAX.search(line)
    if syntax and not PROHIBITION.search(line[: syntax.start()]):
        yield line


def _strip_read_only_code(span: re.Match[str]) -> str:
    return "" if " " in span[1] and is_read_only(span[1]) else span[0]


def _deletes(line: str) -> bool:
    return bool(DELETES.search(PODS.sub("", line)))
