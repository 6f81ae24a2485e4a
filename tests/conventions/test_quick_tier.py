"""`bin/test --quick`, run by a real pytest on a small project."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import quick
from tests.conventions.sources import ROOT

TEST_MODULE = """
import pytest

def test_unit(request):
    with open("executed.txt", "a") as log:
        print(request.path.stem, file=log)

@pytest.mark.story
def test_in_browser():
    pass
"""
EXHAUST_BUDGET = """
from tests.quick import QuickTier

def test_uses_up_the_budget(request):
    [tier] = [plugin for plugin in request.config.pluginmanager.get_plugins() if isinstance(plugin, QuickTier)]
    tier.deadline = 0
"""
TEST_FILES = ("accounts/test_long", "accounts/test_short", "drills/test_drills", "stories/test_story")


def git(project: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *identity, *arguments], cwd=project, check=True, capture_output=True)


def write(project: Path, name: str, text: str = "") -> None:
    (project / name).parent.mkdir(parents=True, exist_ok=True)
    (project / name).write_text(text)


def run_pytest(project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-ptests.tiers", "-ptests.quick", "-pxdist.plugin", *arguments]
    return subprocess.run(command, cwd=project, env=env, capture_output=True, text=True)


def read_executed_tests(project: Path) -> list[str]:
    return (project / "executed.txt").read_text().split()


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A clean checkout of the main branch, with recorded durations."""
    write(tmp_path, "pytest.ini", "[pytest]\nmarkers = story\n")
    for name in TEST_FILES:
        write(tmp_path, f"tests/{name}.py", TEST_MODULE)
    durations = {"tests/accounts/test_long.py": 5, "tests/accounts/test_short.py": 1, "tests/drills/test_drills.py": 9}
    write(tmp_path, quick.DURATIONS_FILE, json.dumps(durations))
    git(tmp_path, "init", "--initial-branch=main")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "--message=Initial commit")
    return tmp_path


def test_changed_apps_run_first_then_the_fastest_files_and_no_system_test(project: Path) -> None:
    write(project, "apps/drills/models.py")
    result = run_pytest(project, "--quick")
    assert result.returncode == 0, result.stdout
    # The drills app changed; the other two files have recorded durations of 1s and 5s.
    assert read_executed_tests(project) == ["test_drills", "test_short", "test_long"]
    assert " 3 passed, 3 deselected " in result.stdout


@pytest.mark.parametrize("processes", ["0", "1"], ids=["single process", "xdist"])
def test_no_test_starts_after_the_deadline_and_the_rest_is_listed(project: Path, processes: str) -> None:
    # This test runs first and moves the deadline into the past.
    write(project, "tests/drills/test_budget.py", EXHAUST_BUDGET)
    result = run_pytest(project, "--quick", "-n", processes)
    assert result.returncode == 0, result.stdout
    assert not (project / "executed.txt").exists()
    # The counts are the tests that did not run.
    for expected in ("tests/accounts: 2 of 2", "tests/drills: 1 of 2", "tests/drills (INCOMPLETE)", "tests/stories"):
        assert expected in result.stdout


def test_run_without_tests_does_not_succeed(project: Path) -> None:
    assert run_pytest(project, "--quick", "--budget=0").returncode == pytest.ExitCode.NO_TESTS_COLLECTED


def test_failure_is_reported_without_git_or_recorded_durations(tmp_path: Path) -> None:
    write(tmp_path, "tests/drills/test_drills.py", "def test_broken():\n    assert False\n")
    assert run_pytest(tmp_path, "--quick").returncode == pytest.ExitCode.TESTS_FAILED


def test_full_run_runs_everything_and_records_durations(project: Path) -> None:
    write(project, quick.DURATIONS_FILE, json.dumps({"tests/test_deleted.py": 1}))
    # Four files with two tests each. Durations are not recorded for the last file, a system test.
    assert " 8 passed " in run_pytest(project, "--record-durations").stdout
    assert set(quick.load_durations(project)) == {f"tests/{name}.py" for name in TEST_FILES[:3]}


def test_changes_include_the_commits_of_a_branch_and_uncommitted_files(project: Path) -> None:
    assert quick.find_changed_paths(project) == []
    git(project, "switch", "--create", "feature")
    write(project, "apps/drills/models.py")
    git(project, "add", ".")
    git(project, "commit", "--message=Add a model")
    write(project, "pytest.ini")
    write(project, "docs/new page.md")
    assert quick.find_changed_paths(project) == ["apps/drills/models.py", "docs/new page.md", "pytest.ini"]


def test_changed_provider_tests_run_before_other_providers() -> None:
    files = ("adapters/test_vercel_builds", "adapters/test_neon", "drills/test_drills")
    changed_paths = ["rollback_portal/adapters/vercel/provider.py"]
    # Lower runs first: the changed provider, then other providers, then other apps.
    assert [quick.priority(f"tests/{name}.py", changed_paths) for name in files] == [0, 1, 2]


def test_every_configured_path_exists() -> None:
    paths = {*quick.TEST_DIRECTORIES, *quick.TEST_DIRECTORIES.values()}
    assert [path for path in paths if not (ROOT / path).exists()] == []
