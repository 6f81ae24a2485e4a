"""Helpers shared by `connections/test_connection_pages.py` and related tests."""

from typing import Any


def page_text(response: Any) -> str:
    """Return the response's HTML with whitespace collapsed."""
    return " ".join(response.content.decode().split())
