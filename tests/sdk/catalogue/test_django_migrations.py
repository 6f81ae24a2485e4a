"""The judge for migrations that Django generates from changed models. The old code is the old models."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.adapters.support.databases import get_connection_params

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[3]


def test_verdicts_for_django_migrations_match_the_old_models(database, tmp_path):
    parameters = json.dumps({**get_connection_params(), "dbname": database.info.dbname})
    process = subprocess.run(
        [sys.executable, "-m", "tests.sdk.catalogue.django_judge", str(tmp_path)],
        input=parameters,
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 0, process.stderr

    verdicts = json.loads(process.stdout)
    assert {
        name: verdict for name, verdict in verdicts.items() if bool(verdict["error"]) != bool(verdict["codes"])
    } == {}
    assert verdicts["default"]["codes"] == ["required_column_added"]
    assert verdicts["db_default"] == {"error": "", "codes": []}
