"""What `bin/test` must cover, checked on a real collection of this repository."""

import subprocess
import sys

import pytest

from tests.conventions.sources import ROOT
from tests.tiers import get_file, is_under

GUARANTEES = (
    "tests/acceptance/test_end_to_end.py::test_each_approved_change_is_applied_exactly_once",
    "tests/approvals/test_voting.py",
    "tests/rollbacks/engine/test_engine.py",
    "tests/rollbacks/engine/test_leases.py",
    "tests/rollbacks/engine/test_provider_faults.py",
    "tests/rollbacks/races/",
    "tests/rollbacks/test_two_person_rule.py",
    "tests/security/test_matrix.py",
)
NEEDS_DOCKER_KUBERNETES_OR_BROWSER = (
    "tests/images",
    "tests/adapters/cluster",
    "tests/runners/docker",
    "tests/stories",
    "tests/visual",
)


@pytest.fixture(scope="module")
def node_ids() -> list[str]:
    command = [sys.executable, "-m", "pytest", "--collect-only"]
    process = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert process.returncode == 0, process.stdout[-3000:]
    return [line for line in process.stdout.splitlines() if line.startswith("tests/") and "::" in line]


def test_every_app_has_tests(node_ids: list[str]) -> None:
    apps = {path.parent.name for path in (ROOT / "apps").glob("*/__init__.py")}
    assert "rollbacks" in apps
    assert apps - {node_id.split("/")[1] for node_id in node_ids} == set()


def test_guarantees_are_tested(node_ids: list[str]) -> None:
    assert [prefix for prefix in GUARANTEES if not any(node_id.startswith(prefix) for node_id in node_ids)] == []


def test_no_test_needs_docker_kubernetes_or_a_browser(node_ids: list[str]) -> None:
    files = set(map(get_file, node_ids))
    assert [file for file in files if is_under(file, NEEDS_DOCKER_KUBERNETES_OR_BROWSER)] == []
    assert [file for file in files if file.endswith("_in_browser.py")] == []
