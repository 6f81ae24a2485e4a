"""Helpers shared by `test_example_plugin.py` and related tests."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.conventions.sources import DOCS

EXAMPLE = DOCS / "examples" / "acme-provider"


@pytest.fixture(scope="module")
def installed_example(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory into which pip has installed the example, without network access."""
    target = tmp_path_factory.mktemp("plugin")
    options = ["--no-deps", "--no-index", "--no-build-isolation", "--no-cache-dir", "--disable-pip-version-check"]
    command = [sys.executable, "-m", "pip", "--isolated", "install", *options, "--target", str(target), str(EXAMPLE)]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return target
