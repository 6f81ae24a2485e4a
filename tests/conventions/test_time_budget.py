"""`bin/test --quick` and `--ci`, run by a real pytest on a small project."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import changes, ci, quick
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
from tests.budget import TimeBudget

def test_uses_up_the_budget(request):
    [tier] = [plugin for plugin in request.config.pluginmanager.get_plugins() if isinstance(plugin, TimeBudget)]
    tier.deadline = 0
"""
CI_MODULE = """
import pytest

@pytest.mark.parametrize("kind", [pytest.param("slow", marks=pytest.mark.slow), "fast"])
def test_sample(request, kind):
    with open("executed.txt", "a") as log:
        print(f"{request.path.parent.name}:{kind}", file=log)
"""
CI_APPS = ("accounts", "chat", "checks", "drills", "health", "paging")
CI_REQUIRED = ["released:slow", "released:fast", *(f"{app}:fast" for app in CI_APPS)]
TEST_FILES = ("accounts/test_long", "accounts/test_short", "drills/test_drills", "stories/test_story")


def git(project: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *identity, *arguments], cwd=project, check=True, capture_output=True)


def write(project: Path, name: str, text: str = "") -> None:
    (project / name).parent.mkdir(parents=True, exist_ok=True)
    (project / name).write_text(text)


def run_pytest(project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    plugins = [f"-ptests.{name}" for name in ("scheduling", "tiers", "budget", "quick", "ci")]
    command = [sys.executable, "-m", "pytest", "-pxdist.plugin", *plugins, *arguments]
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
    assert changes.find_changed_paths(project) == []
    git(project, "switch", "--create", "feature")
    write(project, "apps/drills/models.py")
    git(project, "add", ".")
    git(project, "commit", "--message=Add a model")
    write(project, "pytest.ini")
    write(project, "docs/new page.md")
    assert changes.find_changed_paths(project) == ["apps/drills/models.py", "docs/new page.md", "pytest.ini"]


def test_changed_provider_tests_run_before_other_providers() -> None:
    files = ("adapters/test_vercel_builds", "adapters/test_neon", "drills/test_drills")
    changed_paths = ["rollback_portal/adapters/vercel/provider.py"]
    # Lower runs first: the changed provider, then other providers, then other apps.
    assert [changes.priority(f"tests/{name}.py", changed_paths) for name in files] == [0, 1, 2]


def test_every_configured_path_exists() -> None:
    paths = {*changes.TEST_DIRECTORIES, *changes.TEST_DIRECTORIES.values(), *ci.REQUIRED_PATHS}
    assert [path for path in paths if not (ROOT / path).exists()] == []


def commit(project, date):
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("GIT_COMMITTER_DATE", date)
        git(project, "add", ".")
        git(project, "commit", "--allow-empty", "--message=Change", f"--date={date}")


def run_ci(project, *arguments):
    (project / "executed.txt").unlink(missing_ok=True)
    result = run_pytest(project, "--ci", *arguments)
    assert result.returncode == 0, result.stdout
    return result.stdout


@pytest.fixture
def main_branch(tmp_path):
    """A clean main branch, whose last commit but one changed the health app."""
    write(tmp_path, "pytest.ini", "[pytest]\nmarkers = slow\n")
    write(tmp_path, ".gitignore", "executed.txt\n__pycache__\n")
    for name in (*CI_APPS, "released"):
        write(tmp_path, f"tests/{name}/test_{name}.py", CI_MODULE)
    git(tmp_path, "init", "--initial-branch=main")
    commit(tmp_path, "2026-03-01T09:00:00Z")
    write(tmp_path, "apps/health/models.py")
    commit(tmp_path, "2026-03-02T09:00:00Z")
    write(tmp_path, "README.md")
    commit(tmp_path, "2026-03-02T10:00:00Z")
    return tmp_path


@pytest.mark.parametrize("processes", ["0", "1"], ids=["single process", "xdist"])
def test_ci_runs_required_tests_then_changed_areas_then_the_rest(main_branch, processes):
    assert changes.find_recently_committed_paths(main_branch) == ["README.md", "apps/health/models.py"]
    output = run_ci(main_branch, "-n", processes)
    assert read_executed_tests(main_branch)[:9] == [*CI_REQUIRED, "health:slow"]
    assert "Ran 14 of 14 tests" in output


def test_ci_order_is_seeded_by_the_commit(main_branch):
    run_ci(main_branch)
    first_order = read_executed_tests(main_branch)
    run_ci(main_branch)
    assert read_executed_tests(main_branch) == first_order

    commit(main_branch, "2026-03-02T11:00:00Z")
    run_ci(main_branch)
    assert read_executed_tests(main_branch) != first_order


@pytest.mark.parametrize("processes", ["0", "1"], ids=["single process", "xdist"])
def test_ci_runs_required_tests_after_the_deadline_and_lists_the_rest(main_branch, processes):
    # This group stays together, so optional tests lie between its required ones.
    for name in ("first", "second"):
        write(main_branch, f"tests/conventions/test_{name}.py", CI_MODULE)
    write(main_branch, "tests/conventions/test_third.py", "import pytest\n@pytest.mark.slow\ndef test_slow(): pass\n")
    output = run_ci(main_branch, "--budget=0", "-n", processes)
    assert sorted(read_executed_tests(main_branch)) == sorted([*CI_REQUIRED, "conventions:fast", "conventions:fast"])
    for app in CI_APPS:
        assert f"tests/{app}/test_{app}.py: 1 of 2" in output


def test_ci_reports_a_failure_without_git(tmp_path):
    write(tmp_path, "tests/drills/test_drills.py", "def test_broken():\n    assert False\n")
    assert run_pytest(tmp_path, "--ci", "--budget=0").returncode == pytest.ExitCode.TESTS_FAILED


def test_all_has_no_budget(main_branch):
    assert " 14 passed " in run_pytest(main_branch, "--all", "--budget=0").stdout
