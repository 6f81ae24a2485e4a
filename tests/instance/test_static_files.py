"""Browsers keep scripts and styles for ever, and never one version's file for another's."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest
from django.templatetags.static import static
from django.test import Client

from rollback_portal import static_files
from rollback_portal.bundles import BUNDLES, Bundle
from rollback_portal.instance.data_dir import ROOT

FOR_EVER = "max-age=315360000, public, immutable"


@pytest.fixture(params=[True, False], ids=["looked up each time", "listed at the start"])
def browser(request: pytest.FixtureRequest, settings: Any) -> Client:
    """One that asks as in tests and development, and one that asks as in production."""
    settings.WHITENOISE_AUTOREFRESH, settings.STATIC_ROOT = request.param, None
    return Client()


def test_a_style_sheet_and_what_it_names_are_kept_for_ever(browser: Client) -> None:
    named = 0
    for sheet in (ROOT / "static" / "css").glob("*.css"):
        address = static(f"css/{sheet.name}")
        answer = browser.get(address)
        assert (answer.getvalue(), answer["Cache-Control"]) == (sheet.read_bytes(), FOR_EVER)
        for reference in re.findall(r'url\("([^"]+)"\)', sheet.read_text()):
            named += 1
            assert browser.head(urljoin(address, reference))["Cache-Control"] == FOR_EVER
    assert named


@pytest.mark.parametrize("bundle", BUNDLES.values(), ids=lambda bundle: bundle.name)
def test_a_bundle_has_its_parts_in_order_and_is_kept_as_they_are(
    bundle: Bundle, browser: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer = browser.get(static(bundle.name))
    places = [answer.text.index(path.read_text()) for path in bundle.paths]
    assert (places, answer["Cache-Control"]) == (sorted(places), FOR_EVER)
    assert browser.get(static(bundle.name), headers={"Accept-Encoding": "gzip"})["Content-Encoding"] == "gzip"
    assert browser.get(f"/static/0123456789ab/{bundle.name}")["Cache-Control"] == "no-store"
    monkeypatch.setattr(static_files, "BEGAN", max(path.stat().st_mtime for path in bundle.paths) - 1)
    assert browser.get(static(bundle.name))["Cache-Control"] == "no-store"


def test_during_an_upgrade_the_other_versions_pages_find_files_that_nobody_keeps(browser: Client) -> None:
    answer = browser.get("/static/0123456789ab/js/theme.js")
    assert answer.getvalue() == (ROOT / "static" / "js" / "theme.js").read_bytes()
    assert answer["Cache-Control"] == "no-store"


def test_a_file_that_changed_under_the_running_portal_is_not_kept(
    browser: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(static_files, "BEGAN", (ROOT / "static" / "js" / "theme.js").stat().st_mtime - 1)
    assert browser.get(static("js/theme.js"))["Cache-Control"] == "no-store"


@pytest.mark.parametrize("name", ["embed/status-notice.js", "manifest.webmanifest"])
def test_what_others_remember_keeps_its_address(name: str, browser: Client) -> None:
    assert static(name) == f"/static/{name}"
    assert "immutable" not in browser.get(static(name))["Cache-Control"]


def test_the_version_changes_with_any_file_or_its_name(tmp_path: Path, settings: Any) -> None:
    settings.STATICFILES_DIRS = [tmp_path]
    seen = set()
    for name, text in (("one.css", "a"), ("one.css", "b"), ("two.css", "b")):
        (tmp_path / name).write_text(text)
        seen.add(static_files.version.__wrapped__())
    assert len(seen) == 3
    assert static_files.version.__wrapped__() in seen
