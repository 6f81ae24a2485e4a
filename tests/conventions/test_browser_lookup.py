"""A missing browser fails the tests that need one, with advice, and is never a reason to skip."""

from pathlib import Path

import pytest

from rollback_portal.instance.commands import browser
from rollback_portal.instance.terminal import LauncherError


@pytest.fixture(autouse=True)
def machine_without_browser(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delenv("CHROMIUM", raising=False)
    monkeypatch.setenv("PATH", str(tmp_path))  # also hides apt-get
    monkeypatch.setattr(browser, "LOCK_FILE", tmp_path / "lock")
    monkeypatch.setattr(browser, "_find_playwright_chromium", lambda: None)
    monkeypatch.setattr(browser, "_install_with_playwright", lambda: None)
    monkeypatch.setattr(browser, "_find_or_install", browser._find_or_install.__wrapped__)


def test_missing_browser_fails_the_test() -> None:
    with pytest.raises(LauncherError, match="CHROMIUM"):
        browser.ensure_chromium()


def test_configured_browser_that_does_not_run_fails_the_test(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("CHROMIUM", str(tmp_path / "missing"))
    with pytest.raises(LauncherError, match="missing"):
        browser.ensure_chromium()


def test_headless_shell_is_preferred(tmp_path: Path) -> None:
    for name in ("chromium", "chromium-headless-shell"):
        (tmp_path / name).write_text("#!/bin/sh\n")
        (tmp_path / name).chmod(0o755)
    assert browser.ensure_chromium() == str(tmp_path / "chromium-headless-shell")
