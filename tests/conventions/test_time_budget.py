"""`--budget`, checked with a real pytest on a small project."""

import os
import subprocess
import sys

import pytest

from tests.conventions.sources import ROOT

TEST_MODULE = """
from tests.budget import TimeBudget

def test_uses_up_the_budget(request):
    [budget] = [plugin for plugin in request.config.pluginmanager.get_plugins() if isinstance(plugin, TimeBudget)]
    budget.deadline = 0

def test_late(): pass
"""


def run_pytest(project, *arguments):
    (project / "test_sample.py").write_text(TEST_MODULE)
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-pxdist.plugin", "-ptests.budget", "--budget=3600", *arguments]
    return subprocess.run(command, cwd=project, env=env, capture_output=True, text=True)


@pytest.mark.parametrize("processes", ["0", "1"], ids=["single process", "xdist"])
def test_run_fails_if_the_budget_leaves_a_test_out(tmp_path, processes):
    process = run_pytest(tmp_path, "-n", processes)
    assert process.returncode in (pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.INTERRUPTED), process.stdout
    assert " 1 passed " in process.stdout
    assert "3600 s" in process.stdout


def test_run_passes_if_its_last_test_ends_after_the_deadline(tmp_path):
    assert run_pytest(tmp_path, "-k", "uses_up").returncode == pytest.ExitCode.OK
