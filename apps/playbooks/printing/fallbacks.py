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
    """Return the connections that a printed runbook needs for these actions, with only the settings that it shows.

    `uses` are action names in the form "<connection role>.<action>".
    """
    # The text of the manual instructions by role and provider. A setting is shown if it occurs there as `{name}`.
    templates: dict[tuple[str, str], str] = defaultdict(str)
    provider_names = {}
    for use in uses:
        role, _, _ = use.partition(".")
        for action in _get_declared_actions(use).values():
            provider_names[action.provider] = action.name
            templates[role, action.provider] += _join_templates(action)

    relevant = [connection for connection in connections if (connection.role, connection.provider) in templates]
    count_by_role = Counter(connection.role for connection in relevant)
    selected = []
    for connection in relevant:
        if count_by_role[connection.role] > MAX_LISTED_CONNECTIONS:
            # Too many to list: these collapse into one generic entry per provider when duplicates are removed.
            selected.append(replace(connection, label=provider_names[connection.provider], settings=None))
        elif connection.settings:
            template = templates[connection.role, connection.provider]
            used_settings = {name: value for name, value in connection.settings.items() if f"{{{name}}}" in template}
            selected.append(replace(connection, settings=used_settings))
        else:
            selected.append(connection)
    return list(dict.fromkeys(selected))


def _join_templates(action: ProviderAction) -> str:
    """Return a text that contains a `{name}` field for every value that the action's fallback uses."""
    templates = [action.action.manual_instructions]
    for command in action.action.commands:
        templates += [command.template, command.instructions]
        templates += [f"{{{name}}}" for name in command.values]
    return "".join(templates)


def _get_declared_actions(use: str) -> dict[str, ProviderAction]:
    """Return the implementations of an action by provider, unless none of them says how to perform it manually."""
    actions = get_installed_catalogue().get_actions(use)
    for candidate in actions:
        has_command_instructions = any(command.instructions for command in candidate.action.commands)
        if candidate.action.manual_instructions or has_command_instructions:
            return {action.provider: action for action in actions}
    return {}


def format_fallbacks(use: str, parameters: Mapping[str, object], connections: Sequence[PrintedConnection]) -> list[str]:
    """Return instructions for performing the action `use` ("<connection role>.<action>") by hand.

    There is one text per suitable connection or, if there is none, per provider that implements the action. Identical
    texts are merged under one label.
    """
    actions = _get_declared_actions(use)
    if not actions:
        return [format_manual_instruction(use, parameters)]
    role, _, _ = use.partition(".")
    connected = [connection for connection in connections if connection.role == role and connection.provider in actions]
    if not connected:
        connected = [PrintedConnection(action.name, role, slug) for slug, action in actions.items()]

    labels_by_text: dict[str, list[str]] = {}
    for connection in connected:
        text = _format_fallback(actions[connection.provider], parameters, connection.settings)
        labels_by_text.setdefault(text, []).append(connection.label)
    has_settings = any(connection.settings for connection in connected)
    if len(labels_by_text) == 1 and not has_settings:
        return list(labels_by_text)  # a single generic instruction needs no label

    fallbacks = []
    for text, labels in labels_by_text.items():
        label = ", ".join(labels)
        is_labelled = text.startswith(f"In {label}:")  # the generic sentence already names the provider
        fallbacks.append(text if is_labelled else f"{label}: {text}")
    return fallbacks


def _format_fallback(
    action: ProviderAction, parameters: Mapping[str, object], settings: Mapping[str, str] | None
) -> str:
    """Return instructions for performing an automated action by hand.

    They come from the first of its CLI commands that applies, else from its manual instructions, else from a generic
    sentence. `settings` are those of the connection, or None if they are unknown.
    """
    known_values = {**(settings or {}), **parameters}
    for command in action.action.commands:
        values = _resolve_fields(command, known_values)
        if not command.instructions or values is None:
            continue
        blank_names = []
        if settings is None:  # unknown settings are printed as blanks to fill in
            blank_names = [setting.name for setting in get_provider(action.provider).settings]
        lines = [format_command(command, variant, blank_names) for variant in _expand_list(command, values)]
        command_text = " and ".join(f"`{line}`" for line in lines)
        return _fill_text(command.instructions, {**values, "command": command_text})

    if instructions := _fill_text(action.action.manual_instructions, known_values):
        return instructions
    details = ", ".join(f"{name}: {format_parameter(value)}" for name, value in parameters.items())
    suffix = f" ({details})" if details else ""
    return f"In {action.name}: {action.action.title}{suffix}."


def _expand_list(command: CommandLine, values: dict[str, object]) -> list[dict[str, object]]:
    """Return the values for each run of the command: one run per element of its first list field, if it has one."""
    for name in FIELD_RE.findall(command.template):
        value = values.get(name)
        if isinstance(value, list | tuple):
            if not value:
                return [{}]  # print the command once, with blanks
            return [{**values, name: element} for element in value]
    return [values]


def _resolve_fields(command: CommandLine, known: Mapping[str, object]) -> dict[str, object] | None:
    """Return the values to print in a command template, or None if the command does not apply to them.

    `known` has the connection's settings and the step's parameters. One that the template does not use directly is
    split by its pattern in `command.values`: with `{owner}/{name}`, "acme/shop" supplies both of those fields.
    """
    values = dict(known)
    for name, pattern in command.values.items():
        is_in_template = f"{{{name}}}" in command.template
        if name in known and not is_in_template:
            fields = match_pattern(pattern, format_parameter(known[name]))
            if fields is None:
                return None
            values |= fields

    # A value with a <blank> is filled in by the reader, so it cannot be validated.
    literals = {name: [value] for name, value in known.items() if isinstance(value, str) and not BLANK_RE.search(value)}
    return values if is_allowed(command, literals) else None


def format_command(command: CommandLine, values: Mapping[str, object], blank_names: Sequence[str] = ()) -> str:
    """Return the command line, with blanks for unknown values.

    An optional argument whose value is unknown is left out, unless it is one of `blank_names`.
    """
    stages = []
    for arguments in command.pipeline:
        words: list[str] = []
        for argument in arguments:
            words.extend(_iter_words(argument, values, blank_names))
        stages.append(" ".join(words))
    return " | ".join(stages)


def _iter_words(argument: Argument, values: Mapping[str, object], blank_names: Sequence[str]) -> Iterator[str]:
    """Yield the shell words for one argument of a command template, such as `--namespace` and `shop`.

    An optional argument without a value is omitted, unless `blank_names` lists it to be printed as a `<blank>`.
    """
    option = argument.names[:1]  # the option's first spelling; empty for a positional argument
    if not argument.fields:  # a switch, or a literal such as `undo|rollback`
        if option:
            yield from option
        elif not argument.is_optional:
            first_alternative, _, _ = argument.pattern.partition("|")
            yield first_alternative
        return

    first_field = argument.fields[0]
    if first_field.endswith(".key"):  # `{inputs.key}={inputs.value}` is repeated for each entry of `inputs`
        mapping = values.get(first_field.removesuffix(".key"))
        if isinstance(mapping, Mapping):
            for key_and_value in mapping.items():
                entry_values = dict(zip(argument.fields, key_and_value, strict=True))
                yield from option
                yield _fill_word(argument.pattern, entry_values)
        return

    has_value_or_blank = any(values.get(name) or name in blank_names for name in argument.fields)
    if has_value_or_blank or not argument.is_optional:
        yield from option
        yield _fill_word(argument.pattern, values)


def _fill_word(pattern: str, values: Mapping[str, object]) -> str:
    """Fill in one word of a command, quoted if the shell needs it.

    A value with a backtick or a line break would break the Markdown, so a `<blank>` is printed in its place.
    """
    printable = {name: value for name, value in values.items() if not re.search("[`\n]", format_parameter(value))}
    word = _fill_text(pattern, printable)
    without_blanks = BLANK_RE.sub("x", word)  # the brackets of a <blank> are no reason to quote
    needs_quotes = shlex.quote(without_blanks) != without_blanks
    return shlex.quote(word) if needs_quotes else word


def _fill_text(text: str, values: Mapping[str, object]) -> str:
    """Replace each `{field_name}` with its value, or with the blank `<field name>` if it has none."""

    def fill_field(match: re.Match[str]) -> str:
        name = match[1]
        label = name.replace("_", " ")
        return format_parameter(values.get(name, "")) or f"<{label}>"

    return FIELD_RE.sub(fill_field, text)


def dump_connections(connections: Sequence[PrintedConnection]) -> str:
    """Serialise connections as one line, so that an import can tell printed commands from edited ones."""
    return json.dumps([vars(connection) for connection in connections]).replace("`", "\\u0060")


def load_connections(line: str) -> list[PrintedConnection]:
    """Parse the output of `dump_connections`. Return no connections if it is damaged."""
    try:
        entries = json.loads(line)[:MAX_LOADED_CONNECTIONS]
        connections = [PrintedConnection(**entry) for entry in entries]
        texts = []
        for connection in connections:
            settings = connection.settings or {}
            texts += [connection.label, connection.role, connection.provider, *settings.values()]
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError):
        return []
    return connections if all(isinstance(text, str) for text in texts) else []
