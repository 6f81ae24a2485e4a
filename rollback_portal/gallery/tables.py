"""A helper for writing sample data as compact tables."""

from __future__ import annotations

from typing import Any


def build_rows(field_names: str, *values: tuple[object, ...]) -> list[dict[str, Any]]:
    """Return one dict per tuple, keyed by the space-separated `field_names`. Tuples may omit trailing fields."""
    return [dict(zip(field_names.split(), row, strict=False)) for row in values]
