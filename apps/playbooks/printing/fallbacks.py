"""Prints the manual fallback of an automated step, from the command lines that its action declares."""

from __future__ import annotations

import json
import re
import shlex
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from apps.playbooks.commands.matching import is_allowed, match_pattern
from apps.playbooks.definition.catalogue import ProviderAction, get_installed_catalogue
from apps.playbooks.printing.manual_instructions import format_manual_instruction, format_parameter
from apps.providers.registry import get_provider
from rollback_portal.sdk.command_lines import FIELD_RE, Argument
from rollback_portal.sdk.contract import CommandLine

MAX_LISTED_CONNECTIONS = 6  # above this, each provider's command is printed once, with blanks
MAX_LOADED_CONNECTIONS = 100
BLANK_RE = re.compile(r"<[^<>]{1,200}>")


@dataclass(frozen=True)
class PrintedConnection:
    """The provider that has a `role` in the environment `label`. `settings` has no secrets; None means unknown."""

    label: str
    role: str
    provider: str
    settings: Mapping[str, str] | None = field(default=None, hash=False)


def select_connections(uses: Iterable[str], connections: Sequence[PrintedConnection]) -> list[PrintedConnection]:
    """Return the connections that the fallbacks of these actions depend on, with only the settings that they print."""
    printed_text: dict[tuple[str, str], str] = defaultdict(str)
    names = {}
    for use in uses:
        for action in _get_declared_actions(use).values():
            names[action.provider] = action.name
            printed_text[use.partition(".")[0], action.provider] += action.action.manual_instructions + "".join(
                f"{command.template}{command.instructions}{''.join(f'{{{name}}}' for name in command.values)}"
                for command in action.action.commands
            )
    relevant = [connection for connection in connections if (connection.role, connection.provider) in printed_text]
    counts = Counter(connection.role for connection in relevant)
    selected = []
    for connection in relevant:
        if counts[connection.role] > MAX_LISTED_CONNECTIONS:
            selected.append(replace(connection, label=names[connection.provider], settings=None))
        else:
            text, settings = printed_text[connection.role, connection.provider], connection.settings
            used = settings and {name: value for name, value in settings.items() if f"{{{name}}}" in text}
            selected.append(replace(connection, settings=used))
    return list(dict.fromkeys(selected))


def _get_declared_actions(use: str) -> dict[str, ProviderAction]:
    """Return the implementations of an action by provider, unless none of them says how to perform it manually."""
    actions = get_installed_catalogue().get_actions(use)
    is_declared = any(
        action.action.manual_instructions or any(command.instructions for command in action.action.commands)
        for action in actions
    )
    return {action.provider: action for action in actions if is_declared}


def format_fallbacks(use: str, parameters: Mapping[str, object], connections: Sequence[PrintedConnection]) -> list[str]:
    """Return the instructions for performing an action manually: for each connection, or else for each provider."""
    actions = _get_declared_actions(use)
    if not actions:
        return [format_manual_instruction(use, parameters)]
    role = use.partition(".")[0]
    connected = [connection for connection in connections if connection.role == role and connection.provider in actions]
    connected = connected or [PrintedConnection(action.name, role, slug) for slug, action in actions.items()]
    labels_by_text: dict[str, list[str]] = {}
    for connection in connected:
        text = _format_fallback(actions[connection.provider], parameters, connection.settings)
        labels_by_text.setdefault(text, []).append(connection.label)
    if len(labels_by_text) == 1 and not any(connection.settings for connection in connected):
        return list(labels_by_text)
    labelled = ((", ".join(labels), text) for text, labels in labels_by_text.items())
    return [text if text.startswith(f"In {label}:") else f"{label}: {text}" for label, text in labelled]


def _format_fallback(
    action: ProviderAction, parameters: Mapping[str, object], settings: Mapping[str, str] | None
) -> str:
    known = {**(settings or {}), **parameters}
    for command in action.action.commands:
        values = _resolve_fields(command, known)
        if command.instructions and values is not None:
            blank_names = [setting.name for setting in get_provider(action.provider).settings if settings is None]
            lines = [f"`{format_command(command, variant, blank_names)}`" for variant in _expand_list(command, values)]
            return _fill_text(command.instructions, {**values, "command": " and ".join(lines)})
    details = ", ".join(f"{name}: {format_parameter(value)}" for name, value in parameters.items())
    generic_text = f"In {action.name}: {action.action.title}{f' ({details})' if details else ''}."
    return _fill_text(action.action.manual_instructions, known) or generic_text


def _expand_list(command: CommandLine, values: dict[str, object]) -> list[dict[str, object]]:
    """Return the values for each run of the command: one run per element of its first list field, if it has one."""
    for name in FIELD_RE.findall(command.template):
        value = values.get(name)
        if isinstance(value, list | tuple):
            return [{**values, name: element} for element in value] or [{}]
    return [values]


def _resolve_fields(command: CommandLine, known: Mapping[str, object]) -> dict[str, object] | None:
    """Add the fields that settings and parameters are built from. Return None if the command does not apply to them."""
    values = dict(known)
    for name, pattern in command.values.items():
        if name in known and f"{{{name}}}" not in command.template:
            fields = match_pattern(pattern, format_parameter(known[name]))
            if fields is None:
                return None
            values |= fields
    literals = {name: [value] for name, value in known.items() if isinstance(value, str) and not BLANK_RE.search(value)}
    return values if is_allowed(command, literals) else None


def format_command(command: CommandLine, values: Mapping[str, object], blank_names: Sequence[str] = ()) -> str:
    """Return the command line, with blanks for unknown values.

    An optional argument whose value is unknown is left out, unless it is one of `blank_names`.
    """
    return " | ".join(
        " ".join(word for argument in arguments for word in _iter_words(argument, values, blank_names))
        for arguments in command.pipeline
    )


def _iter_words(argument: Argument, values: Mapping[str, object], blank_names: Sequence[str]) -> Iterator[str]:
    option = argument.names[:1]
    if not argument.fields:
        yield from option or ([] if argument.is_optional else [argument.pattern.partition("|")[0]])
    elif argument.fields[0].endswith(".key"):
        entries = values.get(argument.fields[0].removesuffix(".key"))
        for entry in entries.items() if isinstance(entries, Mapping) else ():
            yield from (*option, _fill_word(argument.pattern, dict(zip(argument.fields, entry, strict=True))))
    elif not argument.is_optional or any(values.get(name) or name in blank_names for name in argument.fields):
        yield from (*option, _fill_word(argument.pattern, values))


def _fill_word(pattern: str, values: Mapping[str, object]) -> str:
    """Fill in one word of a command, quoted if the shell needs it. A value that would break the Markdown is blank."""
    printable = {name: value for name, value in values.items() if not set(format_parameter(value)) & set("`\n")}
    word = _fill_text(pattern, printable)
    without_blanks = BLANK_RE.sub("x", word)
    return word if shlex.quote(without_blanks) == without_blanks else shlex.quote(word)


def _fill_text(text: str, values: Mapping[str, object]) -> str:
    return FIELD_RE.sub(
        lambda match: format_parameter(values.get(match[1], "")) or f"<{match[1].replace('_', ' ')}>", text
    )


def dump_connections(connections: Sequence[PrintedConnection]) -> str:
    """Serialise connections as one line, so that an import can tell printed commands from edited ones."""
    return json.dumps([vars(connection) for connection in connections]).replace("`", "\\u0060")


def load_connections(line: str) -> list[PrintedConnection]:
    """Parse the output of `dump_connections`. Return no connections if it is damaged."""
    try:
        connections = [PrintedConnection(**entry) for entry in json.loads(line)[:MAX_LOADED_CONNECTIONS]]
        texts = [
            text
            for entry in connections
            for text in (entry.label, entry.role, entry.provider, *(entry.settings or {}).values())
        ]
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        return []
    return connections if all(isinstance(text, str) for text in texts) else []
