"""bin/check applies Ruff's security rules, and a suppressed injection warning states its reason."""

import json
import re
import subprocess
import sys

from rollback_portal.instance.commands import check
from tests.conventions.sources import ROOT, list_module_paths

SUPPRESSION_RE = re.compile(r"# noqa:[ ,A-Z\d]*S(?:102|301|307|308|602|608|610|611)\b(.*)")
REASON_RE = re.compile(r"# \w.{8,}")
UNSAFE_SOURCE = """
def find(cursor, name):
    cursor.execute(f"SELECT * FROM users WHERE name = '{name}'")
    return eval(name)
"""


def test_every_suppressed_injection_warning_has_a_reason():
    suppressions = [
        (name, comment) for name in list_module_paths() for comment in SUPPRESSION_RE.findall((ROOT / name).read_text())
    ]
    assert len(suppressions) > 5
    assert [name for name, comment in suppressions if not REASON_RE.search(comment)] == []


def test_ci_reports_injection():
    command = [sys.executable, "-m", "ruff", "check", "--output-format=json", "--stdin-filename=apps/web/sample.py"]
    result = subprocess.run(command, cwd=ROOT, input=UNSAFE_SOURCE, capture_output=True, text=True)
    assert {finding["code"] for finding in json.loads(result.stdout)} == {"S307", "S608"}
    assert any("-m ruff check" in step.arguments for step in check.CHECKS)
    assert "bin/check" in (ROOT / ".ci" / "run").read_text()
