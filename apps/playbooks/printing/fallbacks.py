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
from apps.playbooks.printing.runner_commands import format_local_rollback, is_runner_hosted
from apps.providers.registry import get_provider
from rollback_portal.sdk.command_lines import FIELD_RE, Argument
from rollback_portal.sdk.contract import CommandLine, Risk
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE
from rollback_portal.stored_json import parse_stored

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
    url: str = ""  # the environment's public URL


def select_connections(uses: Iterable[str], connections: Sequence[PrintedConnection]) -> list[PrintedConnection]:
    """Return the connections that a printed runbook needs for these actions, with only the settings that it shows.

    `uses` are action names in the form "<connection role>.<action>", such as "hosting.rollback".
    """
    instructions: dict[tuple[str, str], str] = defaultdict(str)  # by role and provider
    provider_names = {}
    for use in uses:
        role, _, _ = use.partition(".")
        for action in _get_declared_actions(use).values():
            provider_names[action.provider] = action.name
            instructions[role, action.provider] += _join_templates(action)

    relevant = [connection for connection in connections if (connection.role, connection.provider) in instructions]
    count_by_role = Counter(connection.role for connection in relevant)
    fits_import_limit = len(relevant) <= MAX_LOADED_CONNECTIONS  # importing the runbook reads back only this many
    selected = []
    for connection in relevant:
        # A self-hosted server keeps all its settings, because there is no provider console in which to look it up.
        if is_runner_hosted(connection.provider) and fits_import_limit:
            entry = connection
        elif count_by_role[connection.role] > MAX_LISTED_CONNECTIONS:
            # Too many to list, so name only the provider. The resulting duplicates are removed below.
            entry = replace(connection, label=provider_names[connection.provider], settings=None, url="")
        else:
            entry = _drop_unused_settings(connection, instructions[connection.role, connection.provider])
        selected.append(entry)
    return list(dict.fromkeys(selected))


def _drop_unused_settings(connection: PrintedConnection, template: str) -> PrintedConnection:
    """Return the connection with only the settings that occur in the template as `{name}`."""
    if not connection.settings:
        return connection
    used_settings = {name: value for name, value in connection.settings.items() if f"{{{name}}}" in template}
    return replace(connection, settings=used_settings)


def _join_templates(action: ProviderAction) -> str:
    """Concatenate an action's instruction and command templates, so that callers can search them for a `{name}`."""
    templates = [action.action.manual_instructions]
    for command in action.action.commands:
        templates += [command.template, command.instructions]
        templates += [f"{{{name}}}" for name in command.values]  # values that the command uses indirectly
    return "".join(templates)


def _get_declared_actions(use: str) -> dict[str, ProviderAction]:
    """Return the action's implementations by provider, or {} if none has instructions for performing it manually."""
    implementations = get_installed_catalogue().get_actions(use)
    actions = [implementation.action for implementation in implementations]
    has_manual_instructions = any(action.manual_instructions for action in actions)
    has_command_instructions = any(command.instructions for action in actions for command in action.commands)
    if not has_manual_instructions and not has_command_instructions:
        return {}
    return {implementation.provider: implementation for implementation in implementations}


def format_fallbacks(use: str, parameters: Mapping[str, object], connections: Sequence[PrintedConnection]) -> list[str]:
    """Return instructions for performing the action `use` ("<connection role>.<action>") by hand.

    There is one text per suitable connection or, if there is none, per provider that implements the action. Identical
    texts are merged under one label.
    """
    actions = _get_declared_actions(use)
    if not actions:
        return [format_manual_instruction(use, parameters)]
    role, _, _ = use.partition(".")
    targets = [connection for connection in connections if connection.role == role and connection.provider in actions]
    if not targets:
        targets = [PrintedConnection(label=action.name, role=role, provider=slug) for slug, action in actions.items()]

    labels_by_text: dict[str, list[str]] = {}
    for target in targets:
        text = _format_fallback(actions[target.provider], parameters, target.settings)
        labels_by_text.setdefault(text, []).append(target.label)
    is_generic = not any(target.settings for target in targets)
    if is_generic and len(labels_by_text) == 1:
        return list(labels_by_text)  # a single generic instruction needs no label
    return _prefix_labels(labels_by_text)


def _prefix_labels(labels_by_text: Mapping[str, Sequence[str]]) -> list[str]:
    """Prefix each instruction with the labels of the connections to which it applies."""
    fallbacks = []
    for text, labels in labels_by_text.items():
        label = ", ".join(labels)
        is_labelled = text.startswith(f"In {label}:")  # such as "In Netlify: Roll back."
        fallbacks.append(text if is_labelled else f"{label}: {text}")
    return fallbacks


def _format_fallback(
    action: ProviderAction, parameters: Mapping[str, object], settings: Mapping[str, str] | None
) -> str:
    """Return instructions for performing an automated action manually. `settings` are the connection's, if known.

    A self-hosted (runner) rollback uses the runner's CLI. Any other action uses the first of its CLI commands that
    applies, else its manual instructions, else a generic sentence.
    """
    is_plain_switch = action.action.serves_traffic and action.action.risk is not Risk.DESTRUCTIVE
    if is_plain_switch and is_runner_hosted(action.provider):
        release = format_parameter(parameters.get("deployment", ""))
        literal_release = "" if BLANK_RE.search(release) else release  # the reader chooses it if it is a <placeholder>
        return format_local_rollback(action.provider, settings or {}, literal_release)
    if action.action.name == DRAIN_RELEASE.name and is_runner_hosted(action.provider):
        return "Skip this step. It changes nothing on your own server."

    known_values = {**(settings or {}), **parameters}
    for command in action.action.commands:
        values = _resolve_fields(command, known_values)
        if command.instructions and values is not None:
            return _format_command_instructions(command, values, action.provider, has_settings=settings is not None)

    if instructions := _fill_text(action.action.manual_instructions, known_values):
        return instructions
    details = ", ".join(f"{name}: {format_parameter(value)}" for name, value in parameters.items())
    suffix = f" ({details})" if details else ""
    return f"In {action.name}: {action.action.title}{suffix}."


def _format_command_instructions(
    command: CommandLine, values: dict[str, object], provider: str, *, has_settings: bool
) -> str:
    """Fill in a command's instructions, such as "Run {command}.". A list value gives one command line per element."""
    blank_names = []
    if not has_settings:  # print the connection's settings as blanks for the reader to fill in
        blank_names = [setting.name for setting in get_provider(provider).settings]
    lines = [format_command(command, line_values, blank_names) for line_values in _expand_list(command, values)]
    command_text = " and ".join(f"`{line}`" for line in lines)
    return _fill_text(command.instructions, {**values, "command": command_text})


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
    """Return the values for a command template's fields, or None if the command does not apply to this step.

    `known` has the connection's settings and the step's parameters.
    """
    values = dict(known)
    # If the template takes a value only in pieces, split it: "{owner}/{name}" turns "acme/shop" into two fields.
    for name, pattern in command.values.items():
        is_used_whole = f"{{{name}}}" in command.template
        if name in known and not is_used_whole:
            fields = match_pattern(pattern, format_parameter(known[name]))
            if fields is None:
                return None
            values |= fields

    # Check the command's restrictions on values, except on placeholders such as "<version>" that the reader fills in.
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
    option = argument.names[:1]  # such as ("--namespace",); empty for a positional argument
    if argument.fields:
        for word in _iter_value_words(argument, values, blank_names):
            yield from option
            yield word
    elif option:  # a switch, which takes no value
        yield from option
    elif not argument.is_optional:  # a literal such as `undo|rollback`
        first_spelling, _, _ = argument.pattern.partition("|")
        yield first_spelling


def _iter_value_words(argument: Argument, values: Mapping[str, object], blank_names: Sequence[str]) -> Iterator[str]:
    """Yield the argument's value as a shell word: once, once per entry of a mapping, or not at all.

    An optional argument without a value is omitted, unless `blank_names` lists it to be printed as a `<blank>`.
    """
    first_field = argument.fields[0]
    repeats_per_entry = first_field.endswith(".key")  # as in `{inputs.key}={inputs.value}`, for the mapping `inputs`
    if repeats_per_entry:
        mapping = values.get(first_field.removesuffix(".key"))
        if isinstance(mapping, Mapping):
            for key, value in mapping.items():
                key_field, value_field = argument.fields
                yield _fill_word(argument.pattern, {key_field: key, value_field: value})
        return

    has_value_or_placeholder = any(values.get(name) or name in blank_names for name in argument.fields)
    if has_value_or_placeholder or not argument.is_optional:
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
        connections = [parse_stored(PrintedConnection, entry) for entry in entries]
        for connection in connections:
            settings = connection.settings or {}
            values = [connection.label, connection.role, connection.provider, connection.url, *settings.values()]
            if not all(isinstance(value, str) for value in values):
                return []
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        return []
    return connections
