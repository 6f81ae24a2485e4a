"""The table of command lines that the importer and the editor offer to convert to actions."""

from collections import defaultdict

from apps.playbooks.commands.invocations import split_invocations
from apps.playbooks.commands.matching import Declaration, iter_matches, list_declarations
from apps.playbooks.printing.fallbacks import format_command
from apps.providers.registry import BUILT_IN_PROVIDERS, get_provider
from rollback_portal.sdk.command_lines import FIELD_RE
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table


def build_recognised_commands_table() -> str:
    commands: dict[tuple[str, str], list[str]] = defaultdict(list)
    for declaration in list_declarations(map(get_provider, BUILT_IN_PROVIDERS)):
        best_match = next(iter_matches(split_invocations([format_example(declaration)])[0]))
        if best_match.declaration.use == declaration.use:
            commands[declaration.provider.name, declaration.use] += _list_command_lines(declaration)
    rows = [
        (provider, format_code_list(dict.fromkeys(lines)), f"`{use}`")
        for (provider, use), lines in sorted(commands.items())
    ]
    return format_table(("Provider", "Command", "Action"), rows)


def _list_command_lines(declaration: Declaration) -> list[str]:
    """Return the command with its required options, once for each package script that it matches."""
    line = " ".join(
        argument.names[0] if argument.names else argument.pattern.partition("|")[0]
        for argument in declaration.command.pipeline[0]
        if not argument.is_optional and (argument.names or not argument.fields)
    )
    scripts = declaration.command.only.get("script", "").split("|")
    return [f"{line} run {script}" if script else line for script in scripts]


def format_example(declaration: Declaration) -> str:
    """Print a declaration with a value for each of its fields."""
    command = declaration.command
    values = dict.fromkeys(FIELD_RE.findall(command.template), "shop") | {"inputs": {"reason": "two words"}}
    values |= {name: globs.partition("|")[0].replace("*", "x").lstrip("x") for name, globs in command.only.items()}
    if command.runs_script:
        values["script"] = command.only["script"].partition("|")[0].strip("*").replace("*", ":")
    return format_command(command, values)


TABLES = (GeneratedTable("docs/configure/import-a-runbook.md", "recognised-commands", build_recognised_commands_table),)
