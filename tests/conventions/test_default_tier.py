"""What `bin/test` must cover."""

from tests.conventions.sources import ROOT

GUARANTEES = (
    "approvals/test_voting.py",
    "rollbacks/engine/test_engine.py",
    "rollbacks/engine/test_leases.py",
    "rollbacks/engine/test_provider_faults.py",
    "rollbacks/test_database_invariants.py",
    "rollbacks/test_two_person_rule.py",
)


def has_core_tests(path):
    return "pytest.mark.core" in path.read_text()


def test_every_app_has_core_tests():
    apps = [path.parent.name for path in (ROOT / "apps").glob("*/__init__.py")]
    assert "rollbacks" in apps
    assert [app for app in apps if not any(map(has_core_tests, (ROOT / "tests" / app).rglob("test_*.py")))] == []


def test_guarantees_are_core_tests():
    assert [path for path in GUARANTEES if not has_core_tests(ROOT / "tests" / path)] == []
