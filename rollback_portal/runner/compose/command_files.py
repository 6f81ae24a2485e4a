"""Finds the files that a command line names, and decides which of them an approval is bound to."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

SYSTEM_DIRECTORIES = ("/usr", "/bin", "/sbin", "/snap")
BINARY_HEADER, SQLITE_HEADER = b"\x7fELF", b"SQLite format 3\0"
SCRIPT_SUFFIXES = (".sh", ".bash", ".py", ".rb", ".pl", ".php", ".js", ".mjs", ".ts", ".sql", ".mk")
INTERPRETER_PATTERN = re.compile(r"(?:ba|da|z)?sh|python[0-9.]*|ruby|perl|php|node|source|\.")
ENV_FILE_PATTERN = re.compile(r".*\.env(?:\..+)?|env(?:\.(?!ya?ml$|json$|toml$)[\w-]+)?")
COMPOSE_FILE_PATTERN = re.compile(r"(?:docker-)?compose(?:\..+)?\.ya?ml")
COMPOSE_PROGRAMS = ("compose", "docker-compose", "podman-compose")
OPERATOR_CHARACTERS = ";&|()<>`\n"
DIRECTORY_WORDS = ("cd", "pushd", "-C", "--chdir", "--cwd", "--directory", "--prefix")
WRITING_PROGRAMS = ("rm", "tee", "touch", "truncate")
COPY_PROGRAMS = ("cp", "mv", "ln")


class Exemption(StrEnum):
    """Why a named file is not bound. Most change with a deployment, or when the command runs."""

    ENV_FILE = "variables"
    COMPOSE_FILE = "Compose file"
    OUTPUT = "written by the command"
    STATE = "log, lock or database"
    UNREADABLE = "unreadable"


class NamedFile(NamedTuple):
    path: Path
    exemption: Exemption | None


class Word(NamedTuple):
    """An argument, and what its place in the command says about it."""

    text: str
    previous: str = ""
    is_executed: bool = False
    usage: Exemption | None = None


def list_named_files(argv: Sequence[str], directory: Path, env_files: Collection[Path]) -> list[NamedFile]:
    """Return each mention of an existing file, in order, except for the system's binaries."""
    files = []
    directories = [directory]  # earlier ones stay, because a `cd` may be in a subshell
    env_paths = set(map(os.path.normpath, env_files))
    for word in _iter_words(argv, directory):
        paths = list(dict.fromkeys(parent / word.text for parent in directories))
        if word.previous in DIRECTORY_WORDS:
            directories += filter(os.path.isdir, paths)
        for path in filter(os.path.isfile, paths):
            header = _read_header(path)
            is_system_file = any(Path(os.path.realpath(path)).is_relative_to(name) for name in SYSTEM_DIRECTORIES)
            if not (is_system_file and header and header.startswith(BINARY_HEADER)):
                files.append(NamedFile(path, _find_exemption(path, word, header, os.path.normpath(path) in env_paths)))
    return files


def is_interpreter(word: str) -> bool:
    return bool(INTERPRETER_PATTERN.fullmatch(os.path.basename(word)))


def _find_exemption(path: Path, word: Word, header: bytes | None, is_env_file: bool) -> Exemption | None:
    if word.usage is Exemption.OUTPUT:
        return Exemption.OUTPUT
    if path.suffix in SCRIPT_SUFFIXES or (header or b"").startswith((b"#!", BINARY_HEADER)):
        return None
    if is_env_file or ENV_FILE_PATTERN.fullmatch(path.name):  # a command may source one that the rollback edits
        return Exemption.ENV_FILE
    if word.is_executed:
        return None
    if word.usage:
        return word.usage
    if COMPOSE_FILE_PATTERN.fullmatch(path.name):
        return Exemption.COMPOSE_FILE
    if header is None:
        return Exemption.UNREADABLE
    # A lock file is empty. Any other empty file is bound once it has content, which changes the fingerprint.
    return Exemption.STATE if path.suffix in (".log", ".pid") or header in (b"", SQLITE_HEADER) else None


def _read_header(path: Path) -> bytes | None:
    try:
        with path.open("rb") as file:
            return file.read(len(SQLITE_HEADER))
    except OSError:
        return None


def _iter_words(tokens: Sequence[str], directory: Path) -> Iterator[Word]:
    """Yield the arguments, the words of any that is a command line itself, and the parts of one such as `--file=a`."""
    command: list[str] = []  # the words since the last operator
    for index, token in enumerate(tokens):
        if _is_operator(token):
            command = command if set(token) & set("<>") else []
            continue
        previous = tokens[index - 1] if index else ""
        is_last = index + 1 == len(tokens) or _is_operator(tokens[index + 1])
        operands = [text for text in command if not text.startswith("-")]
        is_executed = bool(operands) and is_interpreter(operands[-1])
        yield Word(token, previous, is_executed, _find_usage(command, previous, is_last=is_last))
        if not os.path.isfile(directory / token):
            if (nested := _split(token)) != [token]:
                yield from _iter_words(nested, directory)
            elif len(parts := re.split(r"[=:,@]", token)) > 1:
                usage = _find_usage([*command, parts[0]], parts[0], is_last=False)
                yield from (Word(part, parts[0], usage=usage) for part in parts if part)
        command.append(token)


def _find_usage(command: Sequence[str], previous: str, *, is_last: bool) -> Exemption | None:
    """Return the exemption that an argument gets from the words before it."""
    program = os.path.basename(command[0]) if command else ""
    if _is_operator(previous):
        return Exemption.OUTPUT if ">" in previous else None
    if previous == "--output" or program in WRITING_PROGRAMS:
        return Exemption.OUTPUT
    if (is_last and program in COPY_PROGRAMS) or (program, previous) in (("curl", "-o"), ("wget", "-O")):
        return Exemption.OUTPUT
    if previous in ("--env-file", "COMPOSE_ENV_FILES"):
        return Exemption.ENV_FILE
    if previous == "COMPOSE_FILE" or (previous in ("-f", "--file") and _ends_in_compose_options(command)):
        return Exemption.COMPOSE_FILE
    return None


def _ends_in_compose_options(command: Sequence[str]) -> bool:
    """Return whether only options and their values follow `compose`, unlike in `compose exec db psql -f`."""
    for index in reversed(range(len(command))):
        if os.path.basename(command[index]) in COMPOSE_PROGRAMS:
            return True
        if not command[index].startswith("-") and not command[index - 1].startswith("-"):
            break
    return False


def _split(text: str) -> list[str]:
    lexer = shlex.shlex(text, posix=True, punctuation_chars=OPERATOR_CHARACTERS)
    lexer.whitespace, lexer.whitespace_split, lexer.commenters = " \t\r", True, ""
    try:
        return list(lexer)
    except ValueError:  # an unpaired quote or escape, as in a comment
        return _split(re.sub(r"""['"\\]""", " ", text))


def _is_operator(token: str) -> bool:
    return bool(token) and not token.strip(OPERATOR_CHARACTERS)
