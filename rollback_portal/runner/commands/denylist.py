"""Denylist that catches mistakes in the allowlist: commands that destroy more than they roll back.

A tool is recognised by its executable, whatever precedes it: variables, `env`, `npx`, `bundle exec`, a container's
`exec` or a command string for a remote shell. This is only a safety net; the allowlist is what prevents a command from
running.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from rollback_portal.runner.commands.tools import TOOLS, Tool

SHELLS = frozenset({"sh", "bash", "dash", "zsh", "ksh", "fish", "cmd", "powershell", "pwsh"})
SHELL_COMMAND_OPTION_RE = re.compile(r"-\w*c\w*|--command.*|/c", re.IGNORECASE)
EXECUTABLE_SUFFIX_RE = re.compile(r"(@[\w.^~-]+)?(\.(exe|cmd|bat|js|mjs|rb|py))?")  # prisma@7, manage.py
COMMAND_PREFIX_RE = re.compile(r"\w+=.*|-.*|(.*/)?(env|sudo|exec|nice|time|timeout)", re.DOTALL)
MAX_NESTING_DEPTH = 3  # nested command strings


def get_denial_reason(tool: Tool, argv: Sequence[str], variables: Sequence[str] = ()) -> str:
    """Return why a command line may not be allowlisted, or "". `variables` are environment entries, as NAME=value."""
    args = [*variables, *_expand_args(argv)]  # includes the words inside quoted command strings
    # A shell can be invoked at any position, as in `env sh -c`.
    for index in range(len(args)):
        if _is_shell_with_command(args[index:]):
            return "Passing a command string to a shell is not allowed."

    # Apply the rules of the tool that the configuration declares, then of any other tool that the command line invokes.
    args_without_executable = [*variables, *_expand_args(argv[1:])]
    if reason := _check_forbidden_args(tool, args_without_executable):
        return reason
    for invoked_tool, tool_args in _iter_invoked_tools(args):
        if reason := _check_forbidden_args(invoked_tool, tool_args):
            return reason

    missing_args = [required_arg for required_arg in tool.required_args if required_arg not in argv]
    if missing_args:
        return f"{tool.name} requires {', '.join(missing_args)}; otherwise a failed script is reported as successful."
    last_arg = argv[-1] if argv else ""
    if tool.name == "golang-migrate" and last_arg == "down":
        return "“down” without a number reverts all migrations and prompts for confirmation."
    return ""


def _check_forbidden_args(tool: Tool, args: Sequence[str]) -> str:
    """Return a denial reason if `args` contain one of the tool's forbidden combinations, or an empty string."""
    # A tool can declare an argument, such as --to, that makes its forbidden combinations acceptable.
    is_exempt = any(re.fullmatch(tool.exemption_pattern, arg) for arg in args)
    if is_exempt:
        return ""
    for patterns in tool.forbidden_args:  # a combination is present if each of its patterns matches some argument
        matching_args = [_find_matching_arg(pattern, args) for pattern in patterns]
        if all(matching_args):
            combination = " ".join(matching_args)
            return f"“{combination}” is never allowed for {tool.name} because it can destroy data beyond the rollback."
    return ""


def _find_matching_arg(pattern: str, args: Sequence[str]) -> str:
    """Return the first argument that matches the pattern in full, ignoring case, or an empty string."""
    for arg in args:
        if re.fullmatch(pattern, arg, re.IGNORECASE):
            return arg
    return ""


def _is_executable_of(tool: Tool, name: str) -> bool:
    """Return True if `name` is the tool's executable, optionally followed by a version or a file extension."""
    if not tool.executable_pattern:
        return False
    match = re.match(tool.executable_pattern, name)
    if not match:
        return False
    suffix = name[match.end() :]
    return EXECUTABLE_SUFFIX_RE.fullmatch(suffix) is not None


def _iter_invoked_tools(args: Sequence[str]) -> Iterator[tuple[Tool, list[str]]]:
    """Yield each known tool whose executable appears in `args`, with the arguments that apply to it.

    For `env A=1 psql -f x.sql`, yields psql with `["A=1", "psql", "-f", "x.sql"]`.
    """
    for index, arg in enumerate(args):
        name = Path(arg).name.lower()
        earlier_args = args[:index]
        # “migrate” is also a common subcommand. It is an executable only after prefixes such as `sudo` or `A=1`.
        if name == "migrate":
            starts_command = all(COMMAND_PREFIX_RE.fullmatch(earlier_arg) for earlier_arg in earlier_args)
            if not starts_command:
                continue
        for tool in TOOLS.values():
            if _is_executable_of(tool, name):
                variables = [earlier_arg for earlier_arg in earlier_args if "=" in earlier_arg]
                yield tool, [*variables, *args[index:]]


def _is_shell_with_command(args: Sequence[str]) -> bool:
    """Return True if the arguments invoke a shell with a command string, as in `sh -c`."""
    executable, *shell_args = args
    name = Path(executable).name.lower().removesuffix(".exe")
    if name not in SHELLS:
        return False
    for arg in shell_args:
        # "/c" is cmd's option, and "pipefail" is the value in `-o pipefail`.
        is_option = arg.startswith(("-", "+")) or arg in ("/c", "/C", "pipefail")
        if not is_option:
            return False  # the shell's own options end here
        if SHELL_COMMAND_OPTION_RE.fullmatch(arg):
            return True
    return False


def _expand_args(args: Sequence[str], depth: int = 0) -> Iterator[str]:
    """Yield each argument, followed by its shell tokens if it is itself a command string."""
    for arg in args:
        yield arg
        has_shell_syntax = re.search(r"[\s;&|`(]", arg)
        if has_shell_syntax and depth < MAX_NESTING_DEPTH:
            inner_tokens = [token for token in _split_shell_words(arg) if token != arg]
            yield from _expand_args(inner_tokens, depth + 1)


def _split_shell_words(text: str) -> list[str]:
    """Split a command string into words and operators. Backticks separate words, and "#" starts no comment."""
    lexer = shlex.shlex(text.replace("`", " "), posix=True, punctuation_chars=True)
    lexer.commenters = ""
    lexer.whitespace_split = True
    try:
        return list(lexer)
    except ValueError:  # unbalanced quote
        return text.split()
