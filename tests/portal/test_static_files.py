"""Versioned static files are cached indefinitely, and never under another version's URL."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest
from django.templatetags.static import static
from django.test import Client

from apps.portal.assets import static_files
from apps.portal.assets.bundles import BUNDLES, Bundle
from rollback_portal.instance.data_dir import ROOT

IMMUTABLE_CACHE_CONTROL = "max-age=315360000, public, immutable"


@pytest.fixture(params=[True, False], ids=["autorefresh", "no-autorefresh"])
def browser(request: pytest.FixtureRequest, settings: Any) -> Client:
    """A test client, with WhiteNoise autorefresh on (development) and off (production)."""
    settings.WHITENOISE_AUTOREFRESH, settings.STATIC_ROOT = request.param, None
    return Client()


def test_stylesheets_and_referenced_assets_are_immutable(browser: Client) -> None:
    reference_count = 0
    for sheet in (ROOT / "static" / "css").glob("*.css"):
        url = static(f"css/{sheet.name}")
        response = browser.get(url)
        assert (response.getvalue(), response["Cache-Control"]) == (sheet.read_bytes(), IMMUTABLE_CACHE_CONTROL)
        for reference in re.findall(r'url\("([^"]+)"\)', sheet.read_text()):
            reference_count += 1
            assert browser.head(urljoin(url, reference))["Cache-Control"] == IMMUTABLE_CACHE_CONTROL
    assert reference_count


@pytest.mark.parametrize("bundle", BUNDLES.values(), ids=lambda bundle: bundle.name)
def test_bundle_concatenates_files_in_order_and_is_cached_like_them(
    bundle: Bundle, browser: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    response = browser.get(static(bundle.name))
    offsets = [response.text.index(bundle.omitted.sub("", path.read_text())) for path in bundle.paths]
    assert (offsets, response["Cache-Control"]) == (sorted(offsets), IMMUTABLE_CACHE_CONTROL)
    assert browser.get(static(bundle.name), headers={"Accept-Encoding": "gzip"})["Content-Encoding"] == "gzip"
    # 0123456789ab stands for another version's hash.
    assert browser.get(f"/static/0123456789ab/{bundle.name}")["Cache-Control"] == "no-store"
    # A file modified after the process started must not be cached.
    monkeypatch.setattr(static_files, "PROCESS_STARTED_AT", max(path.stat().st_mtime for path in bundle.paths) - 1)
    assert browser.get(static(bundle.name))["Cache-Control"] == "no-store"


def test_other_version_url_is_served_without_caching(browser: Client) -> None:
    response = browser.get("/static/0123456789ab/js/theme.js")
    assert response.getvalue() == (ROOT / "static" / "js" / "theme.js").read_bytes()
    assert response["Cache-Control"] == "no-store"


def test_file_modified_after_startup_is_not_cached(browser: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(static_files, "PROCESS_STARTED_AT", (ROOT / "static" / "js" / "theme.js").stat().st_mtime - 1)
    assert browser.get(static("js/theme.js"))["Cache-Control"] == "no-store"


@pytest.mark.parametrize("name", ["embed/status-notice.js", "manifest.webmanifest"])
def test_externally_referenced_files_have_unversioned_urls(name: str, browser: Client) -> None:
    assert static(name) == f"/static/{name}"
    assert "immutable" not in browser.get(static(name))["Cache-Control"]


def test_version_changes_with_file_content_or_name(tmp_path: Path, settings: Any) -> None:
    settings.STATICFILES_DIRS = [tmp_path]
    versions = set()
    for name, text in (("one.css", "a"), ("one.css", "b"), ("two.css", "b")):
        (tmp_path / name).write_text(text)
        # __wrapped__ bypasses the function's cache.
        versions.add(static_files.get_version.__wrapped__())
    assert len(versions) == 3
    # With no further change, the version is stable.
    assert static_files.get_version.__wrapped__() in versions
