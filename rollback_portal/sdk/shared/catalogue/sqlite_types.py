"""Compatibility rules for SQLite's declared types, which select an affinity and enforce no length or range."""

from __future__ import annotations

from rollback_portal.sdk.shared.catalogue.changes import Severity

AFFINITIES = {  # the first substring that a declared type contains decides
    "int": "integer",
    **dict.fromkeys(("char", "clob", "text"), "text"),
    "blob": "blob",
    **dict.fromkeys(("real", "floa", "doub"), "real"),
}


def classify_type_change(old_type: str, new_type: str) -> Severity:
    """Rate a change of a column's declared type by whether the same values are stored and returned."""
    if old_type.partition("(")[0].strip() == new_type.partition("(")[0].strip():
        return Severity.COMPATIBLE
    affinities = {_get_affinity(old_type), _get_affinity(new_type)}
    if affinities in ({"numeric"}, {"numeric", "integer"}):
        # SQLite stores the same values, but drivers convert them by names such as `datetime` and `boolean`.
        return Severity.UNKNOWN
    return Severity.COMPATIBLE if len(affinities) == 1 else Severity.MAY_BREAK


def _get_affinity(type_name: str) -> str:
    if not type_name:
        return "blob"
    return next((affinity for substring, affinity in AFFINITIES.items() if substring in type_name), "numeric")
