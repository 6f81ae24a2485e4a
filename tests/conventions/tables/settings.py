"""The tables of environment variables, from the comments where they are read.

A variable is declared once, in this form:

    #: NAME [section]: The description, in Markdown, which may continue
    #: on further lines.

The default is the literal in the call that reads the variable. If it is computed, or the launcher supplies it, the
description ends with `Default: …` instead. A variable without either has no default.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, partial

from tests.conventions.sources import ROOT, get_callee, list_module_paths
from tests.conventions.tables.markdown import GeneratedTable, format_code_list, format_table

COMPOSE_FILE = "docker-compose.yml"
START_SCRIPT = "rollback_portal/instance/start.sh"
SETTINGS_MODULE = "rollback_portal/settings.py"
SECTIONS_WITH_DEFAULTS = (
    *("database", "keys", "web", "sessions", "sso", "email", "outbound", "providers", "audit", "operations"),
    *("engine", "compose"),
)
SECTIONS = (*SECTIONS_WITH_DEFAULTS, "cli", "internal", "test")
NAMES_PATTERN = r"[A-Z][A-Z0-9_]+(?:, [A-Z][A-Z0-9_]+)*"
DECLARATION_RE = re.compile(
    rf"^ *#: (?P<names>{NAMES_PATTERN}) \[(?P<section>\w+)\]:(?P<text>.*(?:\n *#: (?!{NAMES_PATTERN} \[).*)*)",
    re.MULTILINE,
)
READER_RE = re.compile(r"(os\.environ|env)\.(get|get_\w+|setdefault)")
ENV_ACCESS_RE = re.compile(r"os\.environ|\benv\.")


@dataclass(frozen=True)
class Declaration:
    """The comment that describes a variable, or several that belong together."""

    path: str
    names: tuple[str, ...]
    section: str
    description: str
    stated_default: str


@cache
def list_declarations() -> tuple[Declaration, ...]:
    """Return every declaration, beginning with those in the settings module."""
    declarations = []
    for path in dict.fromkeys((SETTINGS_MODULE, *list_module_paths(), START_SCRIPT, COMPOSE_FILE)):
        source = _read_source(path)
        if "#: " not in source:
            continue
        for match in DECLARATION_RE.finditer(source):
            assert match["section"] in SECTIONS, f"{path}: the section of {match['names']} must be one of {SECTIONS}."
            description, _, default = re.sub(r"\n *#:", "", match["text"]).strip().partition(" Default: ")
            names = tuple(match["names"].split(", "))
            declarations.append(Declaration(path, names, match["section"], description, default.removesuffix(".")))
    return tuple(declarations)


def find_variables_in_use() -> set[str]:
    """Return every environment variable that the product, its start script or its Compose file reads."""
    names = {name for path in list_module_paths() for name, _ in _list_reads(path)}
    names |= set(re.findall(r"\$\{([A-Z_]+):?-?\}", _read_source(START_SCRIPT)))
    names |= set(re.findall(r"(?<!\$)\$\{([A-Z_]+):", _read_source(COMPOSE_FILE)))
    for path in list_module_paths():  # these are read through a constant or a helper
        if path.startswith(("rollback_portal/sdk/shared/", "rollback_portal/runner/agent/")):
            names |= set(re.findall(r'"([A-Z_]+_TOKEN(?:_FILE)?)"', _read_source(path)))
    return names


def build_settings_table(section: str) -> str:
    declarations = [declaration for declaration in list_declarations() if declaration.section == section]
    if section not in SECTIONS_WITH_DEFAULTS:
        return format_table(
            ("Variable", "Description"),
            [(format_code_list(declaration.names), declaration.description) for declaration in declarations],
        )
    rows = [
        (
            format_code_list(declaration.names),
            declaration.stated_default or _find_default(declaration.path, declaration.names[0]),
            declaration.description,
        )
        for declaration in declarations
    ]
    return format_table(("Variable", "Default", "Description"), rows)


def _find_default(path: str, name: str) -> str:
    """Return the default with which a file reads a variable, in Markdown."""
    if path == COMPOSE_FILE:
        match = re.search(rf"\$\{{{name}:-([^}}]+)\}}", _read_source(path))
        return f"`{match[1]}`" if match else "None"
    calls = [node for read_name, node in _list_reads(path) if read_name == name and isinstance(node, ast.Call)]
    if not calls or get_callee(calls[0]) == "env.get_required":
        return "None"
    _, *arguments = *calls[0].args, *(keyword.value for keyword in calls[0].keywords)
    default = arguments[0] if arguments else ast.Constant("")
    assert isinstance(default, ast.Constant), f"{path}: end the description of {name} with `Default: …`."
    if get_callee(calls[0]) == "env.get_bool":
        return "On" if default.value else "Off"
    return f"`{default.value!s}`" if default.value else "None"


@cache
def _read_source(path: str) -> str:
    return (ROOT / path).read_text()


@cache
def _list_reads(path: str) -> tuple[tuple[str, ast.AST], ...]:
    source = _read_source(path)
    return tuple(_iter_reads(ast.parse(source))) if path.endswith(".py") and ENV_ACCESS_RE.search(source) else ()


def _iter_reads(tree: ast.Module) -> Iterator[tuple[str, ast.AST]]:
    """Yield each literal name that is passed to the `env` helpers or looked up in `os.environ`, with its node."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and node.args and READER_RE.fullmatch(get_callee(node)):
            name = node.args[0]
        elif isinstance(node, ast.Subscript) and ast.unparse(node.value) == "os.environ":
            name = node.slice
        else:
            continue
        if isinstance(name, ast.Constant) and isinstance(name.value, str):
            yield name.value, node


TABLES = tuple(
    GeneratedTable("docs/reference/settings.md", f"settings-{section}", partial(build_settings_table, section))
    for section in SECTIONS
)
