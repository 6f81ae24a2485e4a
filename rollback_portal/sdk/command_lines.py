"""Declares the command lines that an action replaces, in the notation of a usage message."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

FIELD_RE = re.compile(r"\{([a-z_.:]{1,60})\}")
ARGUMENT_RE = re.compile(
    r"(?P<open>\[)?(?:(?P<names>-[\w|-]++)(?: (?=[^\s\[{]*+\{)|(?![^\s\]])))?"
    r"(?P<pattern>[^\s\[\]]*+)(?P<close>\])?(?P<ellipsis>\.\.\.)?(?: |\Z)"
)


@dataclass(frozen=True)
class Argument:
    """A positional argument, or an option if it has `names`. `pattern` is empty for an option without a value."""

    names: tuple[str, ...]
    pattern: str
    is_optional: bool
    is_repeated: bool

    @cached_property
    def fields(self) -> tuple[str, ...]:
        """The names of the fields in the pattern."""
        return tuple(FIELD_RE.findall(self.pattern))


@dataclass(frozen=True)
class CommandLine:
    """A command that an action replaces. It is recognised in manual steps, and printed as the action's fallback.

    `template` reads like `helm rollback {release} [{deployment}] [--namespace|-n {namespace}]`: `a|b` lists spellings,
    `[…]` is optional and `...` repeats. A field named after a parameter or a connection setting stands for it, and
    `{inputs.key}={inputs.value}` for the entries of the json parameter `inputs`. Options match in any position.

    `title` names the step; a part in brackets is left out unless its fields are known. `values` builds parameters and
    settings from other fields. `only` and `unless` restrict a field, or an option such as `--abort`, to glob patterns
    separated by `|`. `switches` lists the options that take no value and make no difference, and `ignored_options`
    those that take one. A command with an unknown option gets no offer. `covers` has the templates of adjacent commands
    that the action makes unnecessary.
    """

    template: str
    title: str
    values: Mapping[str, str] = field(default_factory=dict)
    only: Mapping[str, str] = field(default_factory=dict)
    unless: Mapping[str, str] = field(default_factory=dict)
    switches: str = ""
    covers: tuple[str, ...] = ()
    note: str = ""  # how the action differs from the command
    instructions: str = "Run {command}."  # the printed fallback; empty if the command is only recognised
    role: str = ""  # the connection role to offer; defaults to the first that has the action
    rolls_back: bool = False  # implied if the action `serves_traffic`
    also_restarts: bool = False  # also starts the same release again, so it is offered only after a release change
    exact: bool = False  # equivalent for every connection, so an import converts it without asking
    preferred: bool = False  # offered instead of earlier actions that declare the same command
    next_action: str = ""  # a second action that completes this one
    next_values: Mapping[str, str] = field(default_factory=dict)  # its parameters, built from this action's
    ignored_options: str = ""
    runs_script: bool = False  # runs the team's own script, so any option or variable may change what it does

    def __post_init__(self) -> None:
        for template in (self.template, *self.covers):
            parse_template(template)

    @cached_property
    def pipeline(self) -> tuple[tuple[Argument, ...], ...]:
        """The arguments of each command in the template's pipeline."""
        return parse_template(self.template)


def parse_template(template: str) -> tuple[tuple[Argument, ...], ...]:
    """Return the arguments of each command in a pipeline. Raises ValueError if the template is malformed."""
    return tuple(_parse_arguments(command) for command in template.split(" | "))


def _is_well_formed(argument: re.Match[str]) -> bool:
    has_balanced_brackets = bool(argument["open"]) == bool(argument["close"])
    return has_balanced_brackets and bool(argument["names"] or argument["pattern"])


def _parse_arguments(template: str) -> tuple[Argument, ...]:
    """Parse one command's template, such as `helm rollback {release} [--wait]`. Raises ValueError."""
    arguments: list[Argument] = []
    position = 0
    while position < len(template):
        match = ARGUMENT_RE.match(template, position)
        if match is None or not _is_well_formed(match):
            raise ValueError(f"Invalid command template at “{template[position:]}”.")
        option_names = match["names"].split("|") if match["names"] else []  # such as "-n|--namespace"
        # A repeated argument is written as "[{name}]..." or "{name}...". In the latter, the dots end up in `pattern`.
        is_repeated = bool(match["ellipsis"]) or match["pattern"].endswith("...")
        argument = Argument(
            names=tuple(option_names),
            pattern=match["pattern"].removesuffix("..."),
            is_optional=bool(match["open"]),  # it starts with "["
            is_repeated=is_repeated,
        )
        arguments.append(argument)
        position = match.end()
    if not arguments or not _is_literal_word(arguments[0]):
        raise ValueError(f"The command template “{template}” must begin with the name of a program.")
    return tuple(arguments)


def _is_literal_word(argument: Argument) -> bool:
    """Return True for a required positional argument without placeholders."""
    if argument.names or argument.fields:
        return False
    return not argument.is_optional
