"""Normalises user-entered text: uniform line endings, and no characters that cannot be stored."""

from __future__ import annotations

from apps.deployments import validation


def clean_text(text: str, field: str, *, limit: int, required: bool = True) -> str:
    """Strip the text and convert the browser's CRLF to LF. Raises `InvalidInputError`."""
    return validation.clean_text(text.replace("\r\n", "\n").replace("\r", "\n"), field, limit=limit, required=required)
