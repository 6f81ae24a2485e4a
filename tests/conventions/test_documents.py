"""Keeps the docs in sync with the code: what they mention exists, and what exists is documented."""

from __future__ import annotations

import ast
import configparser
import re
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest
import yaml
from django.core.management import get_commands

from apps.playbooks.file_format import parser, schema
from apps.rollbacks.states import ATTEMPT_TRANSITIONS, ROLLBACK_TRANSITIONS, STEP_TRANSITIONS
from rollback_portal.client.command_line import COMMANDS as REMOTE_COMMANDS
from tests.conventions.sources import (
    DOCUMENTS,
    ROOT,
    find_code_spans,
    get_callee,
    get_relative_path,
    get_section,
    iter_text_files,
    list_nodes,
    parse_modules,
    parse_table_rows,
    read_document,
    read_playbook_reference,
)
from tests.conventions.tables import settings
from tests.conventions.tables.markdown import GeneratedTable
from tests.conventions.tables.registry import GENERATED_TABLES

# A path, or `apps/x.py: f()`, alone or within a command. Patterns such as `tests/<app>/` do not match.
CODE_REFERENCE_RE = re.compile(
    r"(?<!\S)((?:apps|rollback_portal|tests|templates|static|bin|playbooks)/[\w./-]*)(?:: (\w+)\(\))?(?=\s|::|$)"
)
TEST_MODULE_RE = re.compile(r"-m (tests(?:\.\w+)+)")
SHELL_BLOCK_RE = re.compile(r"```sh\n(.*?)```", re.DOTALL)
TEST_READMES = tuple(sorted(ROOT.glob("tests/*/README.md")))
IMAGE_RE = re.compile(r"images/[\w-]+\.png")
DEFINITION_NODES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
LINK_RE = re.compile(r"\]\(([^)\s]+)\)")
# A page of the manual, with the heading that the text quotes before it. Adapters cite other projects' docs/ too.
MANUAL_REFERENCE_RE = re.compile(
    r"(?:[“\"]([^“”\"\n]+)[”\"] in )?"
    r"docs/((?:start|respond|configure|administer|behaviour|reference|architecture)/[\w-]+\.md)"
)
CODE_ARG_INDEX = {"error": 0, "warning": 0, "Finding": 1}  # position of a finding's code


# --- links and names of files ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("path", DOCUMENTS + TEST_READMES, ids=get_relative_path)
def test_every_relative_link_resolves(path: Path) -> None:
    broken = []
    for link in LINK_RE.findall(path.read_text()):
        file, _, anchor = link.partition("#")
        if re.match(r"https?:", link):
            continue
        target = (path.parent / file).resolve() if file else path
        if not target.exists() or (anchor and anchor not in _get_anchors(target)):
            broken.append(link)
    assert broken == []


def _get_anchors(path: Path) -> set[str]:
    """Return the URL fragments of a Markdown file's headings."""
    headings = re.findall(r"^#+ (.+)$", path.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("path", DOCUMENTS + TEST_READMES, ids=get_relative_path)
def test_referenced_files_and_functions_exist(path: Path) -> None:
    assert _find_missing_references(path.read_text()) == []


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        ("`ALL=1 bin/test tests/absent.py::test_x`", ["tests/absent.py"]),
        ("```sh\nbin/test tests/absent/ -x\n```", ["tests/absent/"]),
        ("`python -m tests.absent`", ["tests.absent"]),
        ("`apps/core/leases.py: absent()`", ["apps/core/leases.py: absent()"]),
        ("`tests/<app>/support/`", []),
    ],
    ids=["command", "shell block", "module", "function", "pattern"],
)
def test_missing_references_are_found(text: str, missing: list[str]) -> None:
    assert _find_missing_references(text) == missing


def _find_missing_references(text: str) -> list[str]:
    """Return the paths, functions and test modules that code spans or shell blocks name but that do not exist."""
    code = "\n".join([*find_code_spans(text), *SHELL_BLOCK_RE.findall(text)])
    missing = [module for module in TEST_MODULE_RE.findall(code) if find_spec(module) is None]
    for file_path, function in CODE_REFERENCE_RE.findall(code):
        if not (ROOT / file_path).exists():
            missing.append(file_path)
        elif function and function not in _get_function_names(file_path):
            missing.append(f"{file_path}: {function}()")
    return missing


def _get_function_names(name: str) -> set[str]:
    return {
        node.name
        for node in list_nodes(parse_modules()[name])
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }


def test_pages_and_headings_named_outside_the_manual_exist() -> None:
    references = {
        reference
        for name, text in iter_text_files()
        if not name.startswith("tests/") and " docs/" in text
        for reference in MANUAL_REFERENCE_RE.findall(text)
    }
    assert ("After a restore", "administer/backup-and-restore.md") in references
    assert ("Install a runner", "configure/runners.md") in references
    for heading, page in references:
        text = read_document(page)
        assert not heading or f"# {heading}\n" in text, f"{page} has no heading “{heading}”."


def test_index_links_to_every_document() -> None:
    """The home page links to every page, except the decision records, which the architecture overview lists."""
    linked = set(LINK_RE.findall(read_document("index.md")))
    architecture_links = LINK_RE.findall(read_document("architecture/index.md"))
    linked |= {f"architecture/{link}" for link in architecture_links if link.startswith("decisions/")}
    existing = {path.relative_to(ROOT / "docs").as_posix() for path in DOCUMENTS if "docs" in path.parts} - {"index.md"}
    assert existing <= linked


def test_index_links_to_each_page_once() -> None:
    pages = [link.partition("#")[0] for link in LINK_RE.findall(read_document("index.md"))]
    assert {page for page in pages if pages.count(page) > 1} == set()


def test_index_links_to_every_provider() -> None:
    linked = set(LINK_RE.findall(read_document("index.md")))
    readmes = {f"../{get_relative_path(path)}" for path in ROOT.glob("rollback_portal/adapters/*/README.md")}
    assert readmes - linked == set()


# --- settings and commands -------------------------------------------------------------------------------------------


def test_every_environment_variable_is_described_once() -> None:
    described = [name for declaration in settings.list_declarations() for name in declaration.names]
    in_use = settings.find_variables_in_use()
    assert sorted(described) == sorted(in_use), "Add a `#: NAME [section]: …` comment where the variable is read."


def get_project_commands() -> set[str]:
    """Return the project's management commands plus `simulators`, which bin/portal handles directly."""
    commands = {name for name, app in get_commands().items() if str(app).startswith(("apps.", "rollback_portal"))}
    return commands | {"simulators"}


@pytest.mark.parametrize("path", DOCUMENTS, ids=get_relative_path)
def test_referenced_commands_exist(path: Path) -> None:
    referenced = set(
        re.findall(r"(?:bin/|`rollback-|^ *rollback-)portal ([a-z][a-z-]+)", path.read_text(), re.MULTILINE)
    )
    referenced |= set(re.findall(r"manage\.py ([a-z][a-z-]+)", path.read_text()))
    existing = {*get_project_commands(), *get_commands(), *REMOTE_COMMANDS, "up", "demo", "runner", "help"}
    assert referenced - existing == set()


# --- providers, events, operations -----------------------------------------------------------------------------------


@pytest.mark.parametrize("table", GENERATED_TABLES, ids=lambda table: f"{table.document}:{table.marker}")
def test_generated_tables_are_up_to_date(table: GeneratedTable) -> None:
    assert table.read() == table.build(), "Run: python -m tests.conventions.tables"


# --- architecture/run-lifecycle.md -----------------------------------------------------------------------------------


def test_documented_states_match_transition_tables() -> None:
    # Each row is (source states, the states they may move to).
    documented: list[tuple[set[str], set[str]]] = []
    for cells in parse_table_rows(get_section(read_document("architecture/run-lifecycle.md"), "States")):
        documented.append((set(find_code_spans(cells[0])), set(find_code_spans(cells[1]))))
    transitions = [
        (str(state), set(map(str, targets)))
        for table in (ROLLBACK_TRANSITIONS, STEP_TRANSITIONS, ATTEMPT_TRANSITIONS)
        for state, targets in table.items()
    ]
    assert sorted((state, sorted(targets)) for states, targets in documented for state in states) == sorted(
        (state, sorted(targets)) for state, targets in transitions
    )


def test_state_diagram_matches_rollback_transitions() -> None:
    section = get_section(read_document("architecture/run-lifecycle.md"), "States")
    assert set(re.findall(r"^ +(\w+) --> (\w+)", section, re.MULTILINE)) == {
        (str(state), str(target)) for state, targets in ROLLBACK_TRANSITIONS.items() for target in targets
    }


def test_declared_failpoints_match_those_in_use() -> None:
    from apps.rollbacks.lease.failpoints import FAILPOINT_NAMES

    used = {
        node.args[0].value
        for tree in parse_modules().values()
        for node in list_nodes(tree)
        if isinstance(node, ast.Call) and get_callee(node) == "failpoint" and isinstance(node.args[0], ast.Constant)
    }
    assert used == set(FAILPOINT_NAMES)


# --- reference/playbooks.md ------------------------------------------------------------------------------------------


def test_documented_lint_codes_match_linter() -> None:
    documented = read_document("reference/playbook-linter.md")
    # A lint code is a literal argument of error(), warning() or Finding(); CODE_ARG_INDEX gives its position.
    lint_codes = {
        str(node.args[position].value)
        for name, tree in parse_modules().items()
        if name.startswith("apps/playbooks/linter/")
        for node in list_nodes(tree)
        if isinstance(node, ast.Call) and (position := CODE_ARG_INDEX.get(get_callee(node))) is not None
        if isinstance(node.args[position], ast.Constant)
    }
    assert {word for cells in parse_table_rows(documented) for word in find_code_spans(cells[0])} == lint_codes


def _iter_schema_fields(node: object) -> Iterator[str]:
    """Yield every property name in a JSON schema that is not deprecated, recursively."""
    if isinstance(node, dict):
        for name, child in node.items():
            if name == "properties" and isinstance(child, dict):
                yield from (field for field, field_schema in child.items() if not field_schema.get("deprecated"))
            yield from _iter_schema_fields(child)
    elif isinstance(node, list):
        for child in node:
            yield from _iter_schema_fields(child)


EXAMPLES = re.findall(r"```yaml\n(.*?)```", read_playbook_reference(), re.DOTALL)
GUIDE_EXAMPLES = re.findall(r"```yaml\n(.*?) *```", read_document("configure/write-a-playbook.md"), re.DOTALL)


@pytest.mark.parametrize("text", [*EXAMPLES, *GUIDE_EXAMPLES], ids=["minimal", "full", "guide"])
def test_example_playbooks_parse(text: str) -> None:
    definition = parser.parse(text)
    assert definition.steps


def test_full_example_playbook_uses_every_field() -> None:
    # EXAMPLES[1] is the full example in the playbook reference.
    used = set(_iter_keys(yaml.safe_load(EXAMPLES[1]))) | {"with"}
    assert set(_iter_schema_fields(schema.json_schema())) - used - {"description", "P1", "P2", "P3"} == set()


def _iter_keys(node: object) -> Iterator[str]:
    if isinstance(node, dict):
        for name, child in node.items():
            yield str(name)
            yield from _iter_keys(child)
    elif isinstance(node, list):
        for child in node:
            yield from _iter_keys(child)


# --- code map and images ---------------------------------------------------------------------------------------------


def test_code_map_lists_every_app_in_import_layer_order() -> None:
    documented = [
        find_code_spans(cells[0])[0]
        for cells in parse_table_rows(get_section(read_document("architecture/index.md"), "Code map"))
    ]
    assert sorted(documented) == sorted(path.name for path in (ROOT / "apps").iterdir() if (path / "apps.py").exists())
    contracts = configparser.ConfigParser()
    contracts.read(ROOT / ".importlinter")
    layers = contracts["importlinter:contract:top-level"]["layers"].strip().splitlines()
    depth = {name.removeprefix("apps."): index for index, layer in enumerate(layers) for name in layer.split(" | ")}
    assert sorted(documented, key=lambda name: depth[name]) == documented


def test_entry_points_listed_in_code_map_exist() -> None:
    functions = {
        node.name
        for tree in parse_modules().values()
        for node in list_nodes(tree)
        if isinstance(node, DEFINITION_NODES)
    }
    code_map = get_section(read_document("architecture/index.md"), "Code map")
    entry_points = {
        word.removesuffix("()")
        for cells in parse_table_rows(code_map)
        # The third column lists the app's entry points.
        for word in find_code_spans(cells[2])
        if word != "lifecycle"
    }
    assert entry_points - functions == set()


def test_doc_images_are_small_and_referenced() -> None:
    referenced = {Path(link).name for path in DOCUMENTS for link in IMAGE_RE.findall(path.read_text())}
    image_sizes = {path.name: path.stat().st_size for path in (ROOT / "docs" / "images").iterdir()}
    assert set(image_sizes) == referenced
    assert image_sizes.pop("rollback.png") < 1_250_000  # the animation has ten frames
    assert {name: size for name, size in image_sizes.items() if size > 250_000} == {}
