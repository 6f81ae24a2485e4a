"""The rules in `pipelines/alerts.yml` fire when they should."""

import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow


@pytest.mark.skipif(not shutil.which("promtool"), reason="the locked Prometheus build does not include promtool")
def test_alert_rules_pass_their_unit_tests() -> None:
    cases = Path(__file__).with_name("alert_rule_cases.yml")
    result = subprocess.run(["promtool", "test", "rules", cases], capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
