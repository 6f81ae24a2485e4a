"""`bin/test --ci`, run by a real pytest on a small project."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import changes, ci
from tests.conventions.sources import ROOT

pytestmark = pytest.mark.slow

CI_MODULE = """
import pytest

@pytest.mark.parametrize("kind", [pytest.param("slow", marks=pytest.mark.slow), "fast"])
def test_sample(request, kind):
    with open("executed.txt", "a") as log:
        print(f"{request.path.parent.name}:{kind}", file=log)
"""
CI_APPS = ("accounts", "chat", "checks", "drills", "health", "paging")
CI_REQUIRED = ["released:slow", "released:fast", *(f"{app}:fast" for app in CI_APPS)]


def git(project: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *identity, *arguments], cwd=project, check=True, capture_output=True)


def write(project: Path, name: str, text: str = "") -> None:
    (project / name).parent.mkdir(parents=True, exist_ok=True)
    (project / name).write_text(text)


def run_pytest(project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    plugins = [f"-ptests.{name}" for name in ("scheduling", "tiers", "budget", "ci")]
    command = [sys.executable, "-m", "pytest", "-pxdist.plugin", *plugins, *arguments]
    return subprocess.run(command, cwd=project, env=env, capture_output=True, text=True)


def read_executed_tests(project: Path) -> list[str]:
    return (project / "executed.txt").read_text().split()


def test_changes_include_the_commits_of_a_branch_and_uncommitted_files(main_branch: Path) -> None:
    assert changes.find_changed_paths(main_branch) == []
    git(main_branch, "switch", "--create", "feature")
    write(main_branch, "apps/drills/models.py")
    git(main_branch, "add", ".")
    git(main_branch, "commit", "--message=Add a model")
    write(main_branch, "pytest.ini")
    write(main_branch, "docs/new page.md")
    assert changes.find_changed_paths(main_branch) == ["apps/drills/models.py", "docs/new page.md", "pytest.ini"]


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
