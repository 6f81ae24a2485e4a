"""Models and tests are easy to find, and tests share code through support modules."""

import re
from collections import Counter

from tests.conventions.sources import ROOT

MAX_TEST_FILES = 40
TEST_MODULE_IMPORT_RE = re.compile(r"^\s*from tests[\w.]*\.test_\w+ import", re.MULTILINE)


def test_no_directory_has_too_many_test_files():
    counts = Counter(path.parent for path in (ROOT / "tests").rglob("test_*.py"))
    assert counts
    assert {directory: count for directory, count in counts.items() if count > MAX_TEST_FILES} == {}


def test_no_helper_is_imported_from_a_test_module():
    paths = list((ROOT / "tests").rglob("*.py"))
    assert paths
    assert [path for path in paths if TEST_MODULE_IMPORT_RE.search(path.read_text())] == []


def test_models_are_in_a_models_module_or_package():
    paths = [path for path in (ROOT / "apps").rglob("*models.py") if "migrations" not in path.parts]
    assert paths
    assert [path for path in paths if path.name != "models.py" or path.parent.parent.name != "apps"] == []
