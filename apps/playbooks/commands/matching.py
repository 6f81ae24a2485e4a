"""Matches commands against the command lines that the installed providers' actions declare."""

from __future__ import annotations

import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache
from itertools import chain

from apps.deployments.models import READ_ONLY_ROLES
from apps.playbooks.commands.invocations import Invocation, Words
from apps.providers.registry import list_providers
from rollback_portal.sdk.command_lines import FIELD_RE, Argument, CommandLine, parse_template
from rollback_portal.sdk.contract import Action, Provider

OUTPUT_FILTERS = frozenset({"tee", "jq", "cat", "head", "tail", "grep"})
DRY_RUN_OPTIONS = {"--help": "*", "--dry-run": "|client|server|true", "--generate-cli-skeleton": "*"}
# A command is not covered by an action if one of these makes it delete something, or include other changes.
UNCOVERED_OPTIONS = frozenset(
    {"--volumes", "-v", "--rmi", "--force", "--force-with-lease", "--delete", "--amend", "--mirror", "--tags", "--all"}
    | {"-a", "-am", "--"}
)

Captures = dict[str, list[str]]


@dataclass(frozen=True)
class Declaration:
    """A command line, with the provider and action that declare it."""

    provider: Provider
    role: str
    action: Action
    command: CommandLine

    @property
    def use(self) -> str:
        """`<connection role>.<action>`, as written in a playbook."""
        return f"{self.role}.{self.action.name}"


@dataclass
class ParsedArguments:
    """The values of a template's fields, and of the options that the template does not mention."""

    captures: Captures = field(default_factory=lambda: defaultdict(list))
    other_options: Captures = field(default_factory=lambda: defaultdict(list))


@dataclass(frozen=True)
class Match:
    """An invocation's values for a declaration. `values` includes those that the declaration derives."""

    declaration: Declaration
    values: Mapping[str, list[str]]
    other_options: Mapping[str, list[str]]


def list_declarations(providers: Iterable[Provider]) -> list[Declaration]:
    """Return every shell command that a provider action can replace.

    A command that names no connection role gets the first role that offers the action and is not read-only.
    """
    declarations = []
    for provider in providers:
        for action in provider.actions:
            roles = [role for role in provider.roles if role not in READ_ONLY_ROLES and provider.offers(role, action)]
            if not roles:
                continue
            for command in action.commands:
                declarations.append(Declaration(provider, command.role or roles[0], action, command))
    return declarations


def _list_program_names(command: CommandLine) -> list[str]:
    program_argument = command.pipeline[0][0]
    return program_argument.pattern.split("|")


@cache
def _index_declarations() -> Mapping[str, list[Declaration]]:
    """Return the installed providers' command lines by program name, preferred ones first."""
    declarations = list_declarations(list_providers())
    declarations.sort(key=lambda declaration: declaration.command.preferred, reverse=True)
    by_program = defaultdict(list)
    for declaration in declarations:
        for program in _list_program_names(declaration.command):
            by_program[program].append(declaration)
    return dict(by_program)


def iter_matches(invocation: Invocation) -> Iterator[Match]:
    """Yield a match for each provider's command template that the shell command fits, preferred templates first."""
    for declaration in _index_declarations().get(invocation.program, ()):
        command = declaration.command
        parsed = _match_pipeline(command.pipeline, command.switches.split(), invocation.pipeline)
        if parsed is None:
            continue
        field_and_option_values = {**parsed.captures, **parsed.other_options}
        if is_allowed(command, field_and_option_values):  # a template can exclude values, such as `--dry-run`
            yield Match(declaration, _derive_values(command, parsed.captures), dict(parsed.other_options))


def list_provider_names(declaration: Declaration) -> list[str]:
    """Return the names of all providers that declare the same command for the action, as code hosts do for Git."""
    program = _list_program_names(declaration.command)[0]
    names = [
        other.provider.name
        for other in _index_declarations()[program]
        if other.use == declaration.use and other.command.template == declaration.command.template
    ]
    return list(dict.fromkeys(names))


def list_programs(provider: Provider) -> set[str]:
    commands = (command for action in provider.actions for command in action.commands)
    return {program for command in commands for program in _list_program_names(command)}


def is_covered(invocation: Invocation, command: CommandLine) -> bool:
    """Return whether the provider action that replaces `command` makes a neighbouring shell command unnecessary.

    For example, rolling back a Compose project makes `docker pull` unnecessary. `command.covers` lists such templates.
    """
    words = [word.partition("=")[0] for word in chain.from_iterable(invocation.pipeline)]  # without option values
    if invocation.is_conditional or _is_unusual_push(words):
        return False
    if any(word in UNCOVERED_OPTIONS for word in words):  # such as `--force` or `--delete`, which do more
        return False
    return any(_match_pipeline(parse_template(template), (), invocation.pipeline) for template in command.covers)


def _is_unusual_push(words: Sequence[str]) -> bool:
    """Return True for a `git push` that is forced, or that deletes or updates another branch."""
    if "push" not in words:
        return False
    is_forced = any(word == "-f" or word.startswith("+") for word in words)  # `+main` is a forced refspec
    targets_other_branch = any(":" in word for word in words)  # as in `:old` or `main:production`
    return is_forced or targets_other_branch


def is_allowed(command: CommandLine, values: Mapping[str, Sequence[str]]) -> bool:
    """Return whether a command's field and option values satisfy its template's restrictions.

    They must match every glob in `command.only` and none in `command.unless`, and must not request a dry run.
    """
    for name, globs in command.only.items():
        if not _match_globs(values.get(name, ()), globs):
            return False
    exclusions = {**DRY_RUN_OPTIONS, **command.unless}
    is_excluded = any(_match_globs(values[name], globs) for name, globs in exclusions.items() if values.get(name))
    return not is_excluded


def _match_globs(values: Sequence[str], globs: str) -> bool:
    """Return whether every value matches at least one of the "|"-separated globs, ignoring case."""
    return all(any(fnmatchcase(value.lower(), glob) for glob in globs.lower().split("|")) for value in values)


def match_pattern(pattern: str, word: str) -> dict[str, str] | None:
    """Return the fields that a pattern captures from a word, or None if the word does not fit.

    `{deployment}=100` and `v2=100` give `{"deployment": "v2"}`. A pattern without fields, such as `undo|rollback`,
    gives `{}` for any of its spellings.
    """
    parts = FIELD_RE.split(pattern)  # literal text alternates with field names
    literals = parts[::2]
    names = parts[1::2]
    if not names:
        alternatives = pattern.lower().split("|")
        return {} if word.lower() in alternatives else None

    prefix, *separators, suffix = literals
    if not (word.startswith(prefix) and word.endswith(suffix)):
        return None
    remainder = word[len(prefix) : len(word) - len(suffix)]
    *leading_names, last_name = names
    values = {}
    for name, separator in zip(leading_names, separators, strict=True):
        values[name], has_separator, remainder = remainder.partition(separator)
        if not has_separator:
            return None
    values[last_name] = remainder

    # Only the value in a pair such as `{inputs.key}={inputs.value}` may be empty.
    required_names = [name for name in names if not name.endswith(".value")]
    return values if all(values[name] for name in required_names) else None


def _derive_values(command: CommandLine, captures: Captures) -> Captures:
    """Return the values captured from a shell command, plus those built from the patterns in `command.values`.

    For example, the pattern `deployment/{name}` and the captured names `web` and `api` give `deployment/web` and
    `deployment/api`. A captured value takes precedence over a derived one.
    """
    values = dict(captures)
    for name, pattern in command.values.items():
        # A placeholder is `{field}` or `{field:conversion}`.
        source_names = [placeholder.partition(":")[0] for placeholder in FIELD_RE.findall(pattern)]
        has_all_sources = all(captures.get(source) for source in source_names)
        if name not in values and has_all_sources:
            # A repeated field gives one derived value for each of its values. A constant pattern gives one.
            value_count = max((len(captures[source]) for source in source_names), default=1)
            values[name] = [_fill_pattern(pattern, captures, index) for index in range(value_count)]
    return values


def _fill_pattern(pattern: str, captures: Captures, index: int) -> str:
    """Replace each `{field}` or `{field:slug}` with the field's value at `index`, or its last value if it has fewer."""

    def fill(field_match: re.Match[str]) -> str:
        name, _, conversion = field_match[1].partition(":")
        values = captures[name]
        value = values[index] if index < len(values) else values[-1]
        return re.sub(r"[^a-z0-9]+", "-", value.lower()) if conversion == "slug" else value

    return FIELD_RE.sub(fill, pattern)


def _match_pipeline(
    template: Sequence[Sequence[Argument]], switches: Sequence[str], pipeline: Sequence[Words]
) -> ParsedArguments | None:
    """Parse a shell pipeline against a template with one argument list per command. Return None if it does not fit.

    `switches` are valueless options to ignore. Output filters such as `| jq` may follow the template's commands.
    """
    if len(pipeline) < len(template):
        return None
    extra_commands = pipeline[len(template) :]
    only_filters_follow = all(words and words[0] in OUTPUT_FILTERS for words in extra_commands)
    if not only_filters_follow:
        return None
    parsed = ParsedArguments()
    for arguments, words in zip(template, pipeline, strict=False):
        is_match = _match_words(arguments, switches, words, parsed)
        if not is_match:
            return None
    return parsed


def _match_words(arguments: Sequence[Argument], switches: Sequence[str], words: Words, parsed: ParsedArguments) -> bool:
    """Return whether a shell command's words fit a template's `arguments`, and add their values to `parsed`.

    `switches` are flags that make no difference to the match, such as `--yes`.
    """
    options = [argument for argument in arguments if argument.names]  # such as `--namespace` or `-n`
    positionals = [argument for argument in arguments if not argument.names]
    missing_options = {option for option in options if not option.is_optional}
    operands: list[str] = []
    pending = deque(words)
    while pending:
        word = pending.popleft()
        if not word.startswith("-"):
            operands.append(word)
            continue
        if word == "-h" and not pending:  # a trailing -h only prints help, whereas `-h VALUE` is an ordinary option
            return False

        name, equals_sign, value = word.partition("=")
        declarations = [option for option in options if name in option.names]
        is_declared = bool(declarations)
        if not is_declared and name in switches:
            continue
        if not equals_sign:  # `--name value` rather than `--name=value`
            value = _pop_option_value(name, declarations, positionals, pending)
        if not is_declared:
            parsed.other_options[name].append(value)
            continue
        is_match = _match_option(declarations, value, parsed)
        if not is_match:
            return False
        missing_options -= set(declarations)

    if missing_options:
        return False
    return _match_operands(positionals, operands, parsed)


def _pop_option_value(
    name: str, declarations: Sequence[Argument], positionals: Sequence[Argument], pending: deque[str]
) -> str:
    """Remove and return the next pending word if it is the value of the option `name`. Otherwise return ""."""
    if not pending:
        return ""
    if declarations:  # the command template's definitions of this option
        takes_value = bool(declarations[0].pattern)
    else:  # an unknown option, so guess from the next word
        takes_value = _is_option_value(name, pending[0], positionals)
    return pending.popleft() if takes_value else ""


def _is_option_value(option_name: str, next_word: str, positionals: Sequence[Argument]) -> bool:
    """Return whether the word after an undeclared option is its value, rather than another option or a subcommand."""
    if option_name in DRY_RUN_OPTIONS or next_word.startswith("-"):
        return False
    # A positional without `{fields}` is a literal subcommand, whose spellings are separated by "|".
    subcommand_patterns = [argument.pattern.lower() for argument in positionals if not argument.fields]
    is_subcommand = any(next_word.lower() in pattern.split("|") for pattern in subcommand_patterns)
    return not is_subcommand


def _match_option(candidates: Sequence[Argument], value: str, parsed: ParsedArguments) -> bool:
    """Return whether an option's value fits one of the `candidates` patterns, and add its fields to `parsed`.

    A template can declare the same option several times, each with a different value pattern. The first declaration
    decides whether it takes a value, and the last whether it can be repeated.
    """
    is_flag = not candidates[0].pattern
    if is_flag:
        return True
    last_candidate = candidates[-1]
    parts = value.split(",")
    # A repeatable option accepts a comma-separated list, if every part fits: `a:1,b:2` is a list, but `a:1,2` is not.
    is_list = last_candidate.is_repeated and all(match_pattern(last_candidate.pattern, part) for part in parts)
    entries = parts if is_list else [value]
    for entry in entries:
        is_captured = any(_capture(option, entry, parsed) for option in candidates)
        if not is_captured:
            return False
    return True


def _match_operands(positionals: Sequence[Argument], operands: Sequence[str], parsed: ParsedArguments) -> bool:
    """Return whether the operands fit the positional arguments in order, and add the captured fields to `parsed`."""
    remaining = deque(operands)
    for position, argument in enumerate(positionals):
        # Leave one operand for each required argument that follows.
        later_required = [later for later in positionals[position + 1 :] if not later.is_optional]
        has_matched = False
        while len(remaining) > len(later_required):
            is_captured = _capture(argument, remaining[0], parsed)
            if not is_captured:
                break
            remaining.popleft()
            has_matched = True
            if not argument.is_repeated:
                break
        if not has_matched and not argument.is_optional:
            return False
    return not remaining


def _capture(argument: Argument, word: str, parsed: ParsedArguments) -> bool:
    """Add the word's fields to `parsed` and return True, or return False if it does not fit the argument."""
    values = match_pattern(argument.pattern, word)
    if values is None:
        return False
    for name, value in values.items():
        parsed.captures[name].append(value)
    return True
