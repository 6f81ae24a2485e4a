"""Access to the project's Python sources, templates and documents for the convention tests."""

from __future__ import annotations

import ast
import gc
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
DOCUMENTS = (*sorted(ROOT.glob("*.md")), *sorted(DOCS.rglob("*.md")))
EXCLUDED_DIRS = {".git", ".venv", "node_modules", "__pycache__", "staticfiles", "vendor", ".hypothesis"}


def get_relative_path(path: Path) -> str:
    """Return the POSIX path relative to the project root."""
    return path.relative_to(ROOT).as_posix()


@cache
def list_module_paths() -> tuple[str, ...]:
    """Return the path of every product module, excluding migrations."""
    paths = sorted([*(ROOT / "apps").rglob("*.py"), *(ROOT / "rollback_portal").rglob("*.py")])
    return tuple(get_relative_path(path) for path in paths if "migrations" not in path.parts)


@cache
def parse_modules() -> dict[str, ast.Module]:
    """Return each module's AST by path. Takes a second, so do not call it during test collection.

    GC is disabled meanwhile: scanning a million long-lived nodes would take longer than creating them.
    """
    gc.disable()
    try:
        return {name: ast.parse((ROOT / name).read_text()) for name in list_module_paths()}
    finally:
        gc.freeze()
        gc.enable()


@cache
def list_nodes(tree: ast.Module) -> tuple[ast.AST, ...]:
    """Return every node of a module. Cached because many tests walk the same trees."""
    return tuple(ast.walk(tree))


@cache
def get_callee(node: ast.Call) -> str:
    """Return the source text of the called expression."""
    return ast.unparse(node.func)


def count_lines(name: str) -> int:
    return len((ROOT / name).read_text().splitlines())


def format_locations(name: str, nodes: Iterator[ast.AST]) -> list[str]:
    """Return "file:line" for each node."""
    return [f"{name}:{getattr(node, 'lineno', 0)}" for node in nodes]


def iter_text_files() -> Iterator[tuple[str, str]]:
    """Yield (name, text) for every text file in the project, excluding vendored and generated files."""
    for path in _iter_project_files(ROOT):
        if path.suffix in {".lock", ".woff2", ".png", ".ico", ".pyc"} or path.name == "package-lock.json":
            continue
        try:
            yield get_relative_path(path), path.read_text()
        except UnicodeDecodeError:
            continue


def _iter_project_files(directory: Path) -> Iterator[Path]:
    """Yield files in order, without entering excluded directories, which hold most of the files."""
    for path in sorted(directory.iterdir()):
        is_generated = directory == ROOT and (path.name.startswith(".data") or "_cache" in path.name)
        if path.name in EXCLUDED_DIRS or is_generated:
            continue
        if path.is_file():
            yield path
        elif path.is_dir() and not path.is_symlink():
            yield from _iter_project_files(path)


def read_document(name: str) -> str:
    """Return the text of a document below docs/."""
    return (DOCS / name).read_text()


def read_playbook_reference() -> str:
    """Return the combined text of the pages that describe the playbook format."""
    pages = ("playbooks", "playbook-steps", "playbook-triggers", "playbook-example")
    return "\n".join(read_document(f"reference/{page}.md") for page in pages)


def get_section(text: str, title: str) -> str:
    """Return the text under the heading `title`, up to the next level 1 or 2 heading."""
    match = re.search(rf"^(#+) {re.escape(title)}\n(.*?)(?=^#{{1,2}} |\Z)", text, re.MULTILINE | re.DOTALL)
    assert match, f"There is no heading “{title}”."
    return match[2]


def parse_table_rows(text: str) -> list[list[str]]:
    """Return the cells of every Markdown table row, excluding headers and separators."""
    lines = [line.strip() for line in text.splitlines() if line.strip().startswith("|")]
    table = [[cell.strip() for cell in re.split(r"(?<!\\)\|", line.strip("|"))] for line in lines]
    separator_rows = {
        number for number, cells in enumerate(table) if all(re.fullmatch(r":?-+:?", cell) for cell in cells)
    }
    # The row above a separator is the header.
    return [
        cells for number, cells in enumerate(table) if number not in separator_rows and number + 1 not in separator_rows
    ]


def find_code_spans(text: str) -> list[str]:
    """Return the contents of all backtick spans."""
    return re.findall(r"`([^`\n]+)`", text)
