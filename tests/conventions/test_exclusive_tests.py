"""A test marked `exclusive` never overlaps with a test in another xdist worker."""

import os
import subprocess
import sys
from unittest.mock import Mock

import pytest

from tests.compose.engine_specs import ENGINES
from tests.conventions.sources import ROOT
from tests.scheduling import GroupedScheduling, get_scope, pytest_collection_modifyitems

pytestmark = pytest.mark.slow

SAMPLE_TESTS = """
import hashlib
import pytest

def work(name):
    with open(LOG, "a") as log:
        print("start", name, file=log, flush=True)
        hashlib.pbkdf2_hmac("sha256", b"", b"", 50_000)
        print("end", name, file=log, flush=True)

EXCLUSIVE = pytest.param("exclusive", marks=pytest.mark.exclusive)

@pytest.mark.parametrize("name", ["shared", "shared", EXCLUSIVE, EXCLUSIVE] * 8)
def test_sample(name):
    work(name)
"""


def run_pytest(project, *options):
    env = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "-p", "tests.exclusive", "-p", "xdist.plugin", "-n", "3", *options]
    subprocess.run([*command, f"--basetemp={project / 'temp'}"], cwd=project, env=env, check=True)


def test_leading_exclusive_tests_start_before_any_other(tmp_path):
    log_path = tmp_path / "log"
    for number, marker in enumerate(["exclusive", "slow", "slow"]):
        (tmp_path / f"test_{number}.py").write_text(
            f"import pytest\n@pytest.mark.{marker}\n@pytest.mark.parametrize('case', range(3))\n"
            f"def test_sample(case):\n    with open({str(log_path)!r}, 'a') as log: print({marker!r}, file=log)\n"
        )
    run_pytest(tmp_path, "-p", "tests.scheduling")
    assert log_path.read_text().split() == ["exclusive"] * 3 + ["slow"] * 6


def test_exclusive_test_overlaps_with_no_other(tmp_path):
    log_path = tmp_path / "log"
    (tmp_path / "test_sample.py").write_text(f"LOG = {str(log_path)!r}\n{SAMPLE_TESTS}")
    run_pytest(tmp_path)

    running = []
    lines = log_path.read_text().splitlines()
    for event, name in map(str.split, lines):
        if event == "start":
            running.append(name)
        else:
            running.remove(name)
        assert "exclusive" not in running or len(running) == 1
    assert lines.count("end exclusive") == 16


def test_waiting_groups_share_one_worker_while_there_is_other_work():
    nodes = [Mock(gateway=Mock(id=f"gw{number}"), shutting_down=False) for number in range(3)]
    files = ["tests/stories/test_a.py", "tests/visual/test_a.py", "tests/test_a.py", "tests/test_b.py"]
    scheduler = GroupedScheduling(Mock(getvalue=lambda name: ["3*popen"], option=Mock(loadscopereorder=False)), Mock())
    for node in nodes:
        scheduler.add_node(node)
        scheduler.add_node_collection(node, [f"{file}::test_{number}" for file in files for number in range(3)])
    scheduler.schedule()
    assigned_scopes = [list(scheduler.assigned_work[node]) for node in nodes]
    assert assigned_scopes == [["tests/stories/"], ["tests/test_a.py"], ["tests/test_b.py"]]

    scheduler.mark_test_complete(nodes[1], 6)
    assert list(scheduler.assigned_work[nodes[1]]) == ["tests/test_a.py", "tests/visual/"]


def test_each_container_engine_is_one_unit_of_work():
    items = [
        Mock(nodeid=f"tests/runners/docker/{test}[{spec.name}{case}]")
        for test, case in (("test_a.py::test_a", ""), ("generated/test_b.py::test_b", "-podman"))
        for spec in ENGINES
    ]
    pytest_collection_modifyitems(items)
    scopes = [get_scope(item.nodeid) for item in items]
    assert scopes[::2] == scopes[1::2]
    assert len(set(scopes)) == len(ENGINES)
