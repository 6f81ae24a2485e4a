"""Variable snapshots are compared by keyed fingerprint, or by timestamp when the value is unreadable."""

from datetime import UTC, datetime

from rollback_portal.sdk.capabilities.variables import Variable, VariableChange, compute_fingerprint, diff_variables

EARLIER, LATER = datetime(2026, 3, 1, tzinfo=UTC), datetime(2026, 3, 2, tzinfo=UTC)
KEY = b"a key of the portal"


def test_fingerprint_depends_on_key_and_name() -> None:
    digest = compute_fingerprint(KEY, "API_KEY", "12345")
    assert digest == compute_fingerprint(KEY, "API_KEY", "12345")
    assert len(digest) == 16
    other_digests = [compute_fingerprint(b"other", "API_KEY", "12345"), compute_fingerprint(KEY, "OTHER", "12345")]
    assert digest not in other_digests
    assert compute_fingerprint(KEY, "A", "B:C") != compute_fingerprint(KEY, "A:B", "C")


def test_diff_lists_added_removed_and_changed_variables() -> None:
    # Variable(name, fingerprint, changed_at); VariableChange(name, kind, old and new fingerprint, changed_at).
    before = [Variable("A", "1"), Variable("B", "2", EARLIER), Variable("C", "3")]
    after = [Variable("B", "9", LATER), Variable("C", "3", LATER), Variable("D", "4", LATER)]
    assert diff_variables(before, after) == [
        VariableChange("A", "removed", "1", ""),
        VariableChange("B", "changed", "2", "9", LATER),
        VariableChange("D", "added", "", "4", LATER),
    ]


def test_unreadable_variable_is_compared_by_timestamp() -> None:
    # An empty fingerprint (the second argument) means that the value cannot be read.
    assert diff_variables([Variable("A", "", EARLIER)], [Variable("A", "", EARLIER)]) == []
    assert diff_variables([Variable("A", "", EARLIER)], [Variable("A", "", LATER)]) == [
        VariableChange("A", "changed", "", "", LATER)
    ]
    assert [change.kind for change in diff_variables([Variable("A")], [Variable("A", "", LATER)])] == ["changed"]


def test_new_timestamp_with_same_value_is_not_a_change() -> None:
    assert diff_variables([Variable("A", "1", EARLIER)], [Variable("A", "1", LATER)]) == []
