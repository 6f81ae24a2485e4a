"""The check for banned names that `bin/check` runs."""

import ast
from pathlib import Path

import pytest

from rollback_portal.instance.commands.check import CHECKS
from tests.conventions import naming


def list_rejected_names(source: str) -> list[str]:
    return [name for _, name, _ in naming.iter_violations(ast.parse(source))]


def write_module(root: Path, path: str, source: str) -> None:
    (root / path).parent.mkdir(parents=True, exist_ok=True)
    (root / path).write_text(source)


@pytest.mark.parametrize(
    ("source", "name"),
    [
        ("found = search()", "found"),
        ("[one.pk for one in rows]", "one"),
        ("lambda each: each.pk", "each"),
        ("def create(**given): ...", "given"),
        ("async def _told(): ...", "_told"),
        ("class Wish: ...", "Wish"),
        ("class Step:\n    said: dict", "said"),
        ("self.kept = []", "kept"),
        ("import json as thing", "thing"),
        ("try: ...\nexcept OSError as trouble: ...", "trouble"),
        ("match row:\n    case [one]: ...", "one"),
        ("LONGEST_QUOTE = 80", "LONGEST_QUOTE"),
        ("_MOST_TRIES = 3", "_MOST_TRIES"),
        ("class Refused(Exception): ...", "Refused"),
        ("class Missing(exceptions.ApplicationError): ...", "Missing"),
    ],
)
def test_banned_name_is_rejected(source: str, name: str) -> None:
    assert list_rejected_names(source) == [name]


@pytest.mark.parametrize(
    "source",
    [
        "found_at = one_time_code = MAX_ATTEMPTS = MOSTLY_DONE = 1",
        "alert.told = Alarm(told=row.told, text='one')",
        "class NotFoundError(ApplicationError): ...",
        "class ErrorPage(Page): ...",
    ],
)
def test_specific_names_and_uses_of_stored_names_are_accepted(source: str) -> None:
    assert list_rejected_names(source) == []


def test_source_and_tests_are_checked_but_not_migrations(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    paths = ["apps/drills/views.py", "rollback_portal/sdk/results.py", "tests/test_drills.py"]
    for path in [*paths, "apps/drills/migrations/0001_initial.py"]:
        write_module(tmp_path, path, "\nfound = 1")
    assert naming.main(tmp_path, {}) == 1
    # The last line of output only points to STYLE.md.
    assert capsys.readouterr().out.splitlines()[:-1] == [
        f"{path}:2: `found`: name what it holds or does" for path in paths
    ]


def test_exemption_covers_one_name_in_one_file(tmp_path: Path) -> None:
    exempt_names = {"apps/drills/models.py": {"told"}}
    write_module(tmp_path, "apps/drills/models.py", "told = 1")
    assert naming.main(tmp_path, exempt_names) == 0

    write_module(tmp_path, "apps/drills/models.py", "told = said = 1")
    write_module(tmp_path, "apps/drills/views.py", "told = 1")
    assert [message.rpartition(":")[0] for message in naming.check_project(tmp_path, exempt_names)] == [
        "apps/drills/models.py:1: `said`",
        "apps/drills/views.py:1: `told`",
    ]


def test_unused_exemption_is_reported(tmp_path: Path) -> None:
    assert naming.check_project(tmp_path, {"apps/drills/models.py": {"told"}}) == [
        "apps/drills/models.py: remove the unused exemption `told`"
    ]


def test_bin_check_runs_the_check() -> None:
    assert f"-m {naming.__name__}" in [check.arguments for check in CHECKS]
