"""The tables of commands and their options, from their argparse parsers."""

from __future__ import annotations

import argparse
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from django.core.management import BaseCommand, get_commands, load_command_class
from django.core.management.commands import migrate

from rollback_portal.client import command_line as client_command_line
from rollback_portal.client.playbooks import command as playbook_command
from rollback_portal.distribution import get_default_data_dirs
from rollback_portal.instance.commands import options as launcher_options
from rollback_portal.runner import command_line as runner_command_line
from rollback_portal.simulators.__main__ import main as simulators_main
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table
from tests.released.snapshot import capture_parser

HELP_OPTIONS = ("--help", "--version")
OPTION_OR_VARIABLE_RE = re.compile(r"(?<![\w`-])(--[a-z][a-z-]*|[A-Z]+(?:_[A-Z]+)+)\b")
EXIT_CODE_RE = re.compile(r"^ +(\d+) +(.+)$", re.MULTILINE)


@dataclass(frozen=True)
class Argument:
    """A row of a command's table."""

    usage: str
    description: str
    is_optional_flag: bool


@dataclass(frozen=True)
class Section:
    command: str
    description: str
    arguments: list[Argument]


def build_launcher_commands() -> str:
    parsers = {mode: capture_parser(partial(launcher_options.parse, mode, [])) for mode in ("up", "demo")}
    return _format_sections(section for mode, parser in parsers.items() for section in _iter_sections(mode, parser))


def build_management_commands() -> str:
    """Return a section for each of the project's commands, without the options that Django defines."""
    sections = {"simulators": list(_iter_sections("simulators", capture_parser(partial(simulators_main, []))))}
    for name, app in get_commands().items():
        if app.startswith("apps."):
            django_command = migrate.Command() if name == "migrate" else BaseCommand()
            django_arguments = {_get_name(action) for action in django_command.create_parser("", name)._actions}
            parser = load_command_class(app, name).create_parser("", name)
            sections[name] = list(_iter_sections(name, parser, django_arguments))
    return _format_sections(section for name in sorted(sections) for section in sections[name])


def build_runner_commands() -> str:
    return _format_sections(_iter_sections("runner", capture_parser(partial(runner_command_line.main, []))))


def build_cli_commands() -> str:
    parser = capture_parser(partial(client_command_line.main, []))
    return _format_sections(_iter_sections("", parser, omitted_arguments=("--json", *HELP_OPTIONS)))


def build_exit_codes_table(help_text: str) -> str:
    rows = [(code, _format_help(meaning)) for code, meaning in EXIT_CODE_RE.findall(help_text)]
    return format_table(("Code", "Meaning"), rows)


def _format_sections(sections: Iterable[Section]) -> str:
    """Return the sections as Markdown. Options that an earlier command describes are linked to instead of repeated."""
    described_by: dict[Argument, str] = {}
    blocks = []
    for section in sections:
        shared: dict[str, list[Argument]] = defaultdict(list)
        for argument in section.arguments:
            if argument.is_optional_flag and argument in described_by:
                shared[described_by[argument]].append(argument)
        # A link to a single option would be no shorter than its description.
        shared = {command: arguments for command, arguments in shared.items() if len(arguments) > 1}
        linked = {argument for arguments in shared.values() for argument in arguments}

        rows = []
        for argument in section.arguments:
            if argument not in linked:
                rows.append((argument.usage, argument.description))
                described_by.setdefault(argument, section.command)
        for command, arguments in shared.items():
            link = f"[`{command}`](#{command.replace(' ', '-')})"
            rows.append((", ".join(argument.usage for argument in arguments), f"As for {link}."))

        blocks.append(f"### `{section.command}`\n\n{section.description}")
        if rows:
            blocks.append(format_table(("Argument", "Description"), rows))
    return "\n\n".join(blocks)


def _iter_sections(
    command: str, parser: argparse.ArgumentParser, omitted_arguments: Collection[str] = HELP_OPTIONS, summary: str = ""
) -> Iterator[Section]:
    """Yield the command's section, or one for each subcommand if it has any."""
    description = parser.description or summary
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for choice in action._choices_actions:
                subcommand = f"{command} {choice.dest}".strip()
                yield from _iter_sections(subcommand, action.choices[choice.dest], omitted_arguments, choice.help or "")
            return

    arguments = [
        Argument(
            usage=_format_argument(action),
            description=_describe_argument(command, action),
            is_optional_flag=bool(action.option_strings) and not action.required,
        )
        for action in sorted(parser._actions, key=lambda action: bool(action.option_strings))  # positional ones first
        if _get_name(action) not in omitted_arguments and action.help != argparse.SUPPRESS
    ]
    yield Section(command, _format_help(description), arguments)


def _get_name(action: argparse.Action) -> str:
    return max(action.option_strings, key=len, default=action.dest)


def _format_argument(action: argparse.Action) -> str:
    """Return an argument as it is typed: `--role ROLE …`, or `[INC-12]` for an optional positional argument."""
    value = str(action.metavar or action.dest.upper())
    if isinstance(action.nargs, int):
        value = " ".join([value] * action.nargs)
    elif action.nargs in ("+", "*"):
        value += " …"
    if not action.option_strings:
        return f"`[{value}]`" if action.nargs in ("?", "*") else f"`{value}`"
    return format_code_list(f"{option} {value}".strip() for option in action.option_strings)


def _describe_argument(command: str, action: argparse.Action) -> str:
    assert action.help, f"Add a help text to `{command} {_get_name(action)}`."
    description = _format_help(action.help % {"default": f"`{action.default}`"})
    for directory in get_default_data_dirs():  # the launcher's help text names this machine's directory
        description = description.replace(f" or {directory})", ")")
    if action.choices:
        description += f" One of {format_code_list(action.choices)}."
    return f"{description} Required." if action.required and action.option_strings else description


def _format_help(text: str) -> str:
    """Return a help text as a sentence, with options and environment variables in code spans."""
    text = OPTION_OR_VARIABLE_RE.sub(r"`\1`", text)
    return f"{text[0].upper()}{text[1:].removesuffix('.')}."


TABLES = (
    GeneratedTable("docs/reference/commands.md", "launcher-commands", build_launcher_commands),
    GeneratedTable("docs/reference/commands.md", "management-commands", build_management_commands),
    GeneratedTable("docs/reference/cli.md", "cli-commands", build_cli_commands),
    GeneratedTable("docs/reference/cli.md", "runner-commands", build_runner_commands),
    GeneratedTable(
        "docs/reference/cli.md", "exit-codes", partial(build_exit_codes_table, client_command_line.EXIT_CODES_HELP)
    ),
    GeneratedTable(
        "docs/reference/cli.md",
        "playbook-exit-codes",
        partial(build_exit_codes_table, playbook_command.EXIT_CODES_HELP),
    ),
)
