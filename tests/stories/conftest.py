"""One demo instance and one browser shared by all end-to-end tests; any page error fails the test."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, expect

from tests.chromium import shared_browser
from tests.stories.cast import TIMEOUT_MS, DemoUsers
from tests.stories.demo import Demo, running_instance

expect.set_options(timeout=TIMEOUT_MS)
MODULE_ORDER = {"test_first_rollback": -2, "test_rollback_and_roll_forward": -1, "test_restart": 1}


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark tests in this folder as stories; run those needing a fresh demo first and the one stopping it last."""
    positions = [index for index, item in enumerate(items) if "/stories/" in str(item.path)]
    story_items = sorted((items[index] for index in positions), key=lambda item: MODULE_ORDER.get(item.path.stem, 0))
    for index, item in zip(positions, story_items, strict=True):
        item.add_marker(pytest.mark.story)
        items[index] = item


@pytest.fixture(scope="package")
def demo() -> Iterator[Demo]:
    """A freshly started demo instance."""
    with running_instance(Demo) as instance:
        yield instance


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    """The browser shared by all stories."""
    with shared_browser() as browser:
        yield browser


@pytest.fixture(scope="package")
def browser_cache() -> dict[str, Any]:
    """Sign-in sessions and browser contexts that are reused between tests."""
    return {"sessions": {}, "contexts": {}}


@pytest.fixture
def cast(demo: Demo, browser: Browser, browser_cache: dict[str, Any]) -> Iterator[DemoUsers]:
    """The demo users. Fails the test on any console error, CSP violation or unexpected HTTP error."""
    users = DemoUsers(browser, demo.url, demo.password, **browser_cache)
    yield users
    page_errors = list(users.page_errors)  # ignore errors raised while pages close
    users.close()
    assert page_errors == []
