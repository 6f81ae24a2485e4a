"""The selection rules of the tiers and the reports of a run, checked with a real pytest on a small project."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.version import Version

from tests import tiers
from tests.compose.engine_specs import ENGINES
from tests.conventions.sources import ROOT
from tests.extended_groups import CURRENT_DOCKER_SMOKE_TESTS, EXTENDED_GROUPS, NEWEST_SNAPSHOT, OLDEST_SNAPSHOT

TEST_MODULE = """
from pathlib import Path
import pytest

Path(__file__).with_suffix(".imported").touch()

@pytest.fixture
def django_db_setup(): pass
@pytest.fixture
def db(django_db_setup): pass

def test_plain(): pass
def test_database_fixture(db): pass
@pytest.mark.django_db
def test_database_marker(): pass
@pytest.mark.core
def test_core(db): pass
@pytest.mark.core
@pytest.mark.story
def test_story(): pass
"""
EVERY_TEST = {"plain", "database_fixture", "database_marker", "core", "story"}
UNLISTED = "tests/incidents/test_unlisted.py"
SYSTEM = "tests/runners/docker/test_end_to_end.py"
EXTENDED = "tests/runners/docker/test_variant.py"
FILES = (UNLISTED, SYSTEM, EXTENDED)


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "pytest.ini").write_text("[pytest]\ntestpaths = tests\nmarkers =\n core\n story\n django_db\n")
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(TEST_MODULE)
    return tmp_path


def run_pytest(project: Path, *arguments: str) -> str:
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-ptests.tiers", "-rp", *arguments]
    return subprocess.run(command, cwd=project, env=env, capture_output=True, text=True).stdout


def list_passed_tests(output: str) -> dict[str, set[str]]:
    passed: dict[str, set[str]] = {}
    for file, name in re.findall(r"^PASSED (\S+)::test_(\w+)", output, re.MULTILINE):
        passed.setdefault(file, set()).add(name)
    return passed


def test_default_tier_imports_only_its_files_and_says_how_to_run_the_rest(project: Path) -> None:
    output = run_pytest(project)
    expected = {UNLISTED: {"plain", "core"}}
    assert list_passed_tests(output) == expected
    assert {name for name in FILES if (project / name).with_suffix(".imported").exists()} == set(expected)
    assert "bin/test --all" in output


def test_all_leaves_out_only_extended_tests(project: Path) -> None:
    output = run_pytest(project, "--all")
    assert list_passed_tests(output) == {name: EVERY_TEST for name in FILES if name != EXTENDED}
    assert "bin/test --extended" in output


@pytest.mark.parametrize("arguments", [["--extended"], ["--all", "--extended"], ["tests"]], ids=" ".join)
def test_extended_option_or_path_runs_everything(project: Path, arguments: list[str]) -> None:
    assert list_passed_tests(run_pytest(project, *arguments)) == dict.fromkeys(FILES, EVERY_TEST)


def test_parallel_run_reports_each_failure_at_once_and_its_time_in_units(project: Path) -> None:
    (project / UNLISTED).write_text("def test_broken(): assert False")
    output = run_pytest(project, "-ptests.live_failures", "-ptests.timing", "-pxdist.plugin", "-n1", UNLISTED)
    assert f"Failed during call: {UNLISTED}::test_broken" in output
    assert re.search(r"setup.*call.*teardown.*units +1 tests +tests/incidents$", output, re.MULTILINE), output
    assert re.search(r"\d+ units of \d+\.\d\d s", output), output


def test_ci_runs_every_security_test_and_generated_story() -> None:
    assert [group for group in EXTENDED_GROUPS if group.prefix.startswith("tests/security/")] == []
    generated = [
        f"{path.relative_to(ROOT).as_posix()}::{name}[1]"
        for path in ROOT.glob("tests/story_model/test_*.py")
        for name in re.findall(r"^def (test_\w*generated_story\w*)", path.read_text(), re.MULTILINE)
    ]
    assert generated
    assert [node_id for node_id in generated if any(group.includes(node_id) for group in EXTENDED_GROUPS)] == []
    assert "bin/test --all " in (ROOT / ".ci" / "run").read_text()


def test_ci_upgrades_the_oldest_and_the_newest_snapshot() -> None:
    versions = {
        f"[{path.parent.name}]": Version(json.loads(path.read_text())["version"])
        for path in ROOT.glob("tests/released/*/release.json")
    }
    assert versions[OLDEST_SNAPSHOT] == min(versions.values())
    assert versions[NEWEST_SNAPSHOT] == max(versions.values())


@pytest.mark.parametrize(
    ("test", "expected"),
    [
        ("test_databases.py::test_server", {"system_docker"}),
        (f"test_target.py::{CURRENT_DOCKER_SMOKE_TESTS[0]}", {"current_docker"}),
        ("test_target.py::test_unlisted", set()),
    ],
    ids=["system", "current", "unlisted"],
)
def test_ci_selects_smoke_tests_for_each_container_engine(test: str, expected: set[str]) -> None:
    node_ids = {spec.name: f"tests/runners/docker/{test}[{spec.name}]" for spec in ENGINES}
    extended = {name for name in node_ids for group in EXTENDED_GROUPS if group.includes(node_ids[name])}
    assert node_ids.keys() - extended == expected


def test_listed_paths_and_functions_exist() -> None:
    assert [path for path in tiers.SYSTEM_DIRECTORIES if path.endswith("/") or not (ROOT / path).is_dir()] == []
    for group in EXTENDED_GROUPS:
        path, _, function = group.prefix.partition("::")
        assert (ROOT / path).exists(), group
        assert not function or f"def {function}" in (ROOT / path).read_text(), group
        smoke_files = [name for name in group.smoke_tests if name.endswith(".py")]
        assert all((ROOT / path / name).exists() for name in smoke_files), group


def test_smoke_tests_exist() -> None:
    """Otherwise renaming a smoke test would remove it from CI."""
    for group in EXTENDED_GROUPS:
        path = ROOT / tiers.get_file(group.prefix)
        functions = [match[1] for name in group.smoke_tests if (match := re.fullmatch(r"(test_\w+)(\[.*)?", name))]
        source = "".join(file.read_text() for file in (path.rglob("test_*.py") if path.is_dir() else [path]))
        assert [name for name in functions if f"def {name}" not in source] == [], group
