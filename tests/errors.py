"""Asserts on an application error's code, which clients rely on, instead of its wording."""

import pytest

from apps.core.exceptions import ApplicationError


def raises_code(code: str):
    """Like `pytest.raises`, for an `ApplicationError` with this code."""
    return pytest.raises(ApplicationError, check=lambda error: error.code == code)
