"""Pytest plugin that fails a test when a page has an uncaught script error, an unhandled rejection or a CSP violation.

`tests/chromium.py` reports the errors of every browser context, so tests need no listeners of their own.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from playwright.sync_api import ConsoleMessage, WebError

CSP_MARKER = "Content Security Policy"
# Chromium does not log every violation, and a page without JavaScript cannot report any, so both sources are read.
CSP_REPORTER_SCRIPT = f"""addEventListener("securitypolicyviolation", (event) =>
  console.error(`{CSP_MARKER}: ${{event.violatedDirective}} blocked ${{event.blockedURI}} ${{event.sourceFile}}`));"""

_errors: list[str] = []


def record_script_error(event: WebError) -> None:
    url = event.page.url if event.page else "unknown page"
    _errors.append(f"{url}: {event.error.stack or event.error.message}")


def record_csp_violation(message: ConsoleMessage) -> None:
    if CSP_MARKER in message.text:
        _errors.append(f"{message.page.url if message.page else 'unknown page'}: {message.text}")


def pop_script_errors() -> list[str]:
    """Return and clear the errors so far. A test that causes one on purpose asserts on the result."""
    errors = _errors.copy()
    _errors.clear()
    return errors


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Iterator[None]:
    """Also report the errors of a test that has already failed, because they are the likely cause."""
    try:
        return (yield)
    finally:
        if errors := pop_script_errors():
            pytest.fail("Script errors or CSP violations:\n" + "\n".join(dict.fromkeys(errors)))


# Errors can arrive until a fixture, of any scope, has closed its pages.
pytest_runtest_teardown = pytest_runtest_call
