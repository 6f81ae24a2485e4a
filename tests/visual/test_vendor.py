"""Integrity of vendored files, and page weight budgets for phones on slow networks."""

from __future__ import annotations

import base64
import gzip
import hashlib
import re

from django.template.loader import render_to_string
from django.test import Client
from django.utils import timezone

from apps.portal.navigation.menu import SECTIONS
from apps.portal.templatetags.marks import MARKS
from apps.portal.views import gallery
from tests.visual.conftest import ROOT

STATIC = ROOT / "static"


def test_vendored_files_match_documented_hashes() -> None:
    hashes = dict(
        re.findall(r"\| `([\w.-]+\.js)` \|.*`(sha384-[^`]+)` \|", (STATIC / "vendor" / "README.md").read_text())
    )
    assert set(hashes) == {"htmx.min.js", "hx-sse.min.js"}
    for name, integrity in hashes.items():
        digest = hashlib.sha384((STATIC / "vendor" / name).read_bytes()).digest()
        assert f"sha384-{base64.b64encode(digest).decode()}" == integrity


def test_page_is_at_most_ten_files_and_80_kb_without_fonts() -> None:
    html = render_to_string("gallery.html", gallery.build_sample_context(timezone.now()))
    asset_urls = re.findall(r'(?:href|src)="(/static/[^"#]+)', html)
    files = [html.encode(), *(Client().get(url).getvalue() for url in set(asset_urls) if not url.endswith(".woff2"))]
    assert len(files) <= 10
    assert sum(len(gzip.compress(file)) for file in files) <= 80_000


def test_initial_fonts_are_at_most_60_kb() -> None:
    assert (
        sum((STATIC / "fonts" / name).stat().st_size for name in ("inter-latin.woff2", "jetbrains-mono-latin.woff2"))
        <= 60_000
    )


def test_every_referenced_icon_exists() -> None:
    sprite = set(re.findall(r'<symbol id="([\w-]+)"', (STATIC / "icons" / "sprite.svg").read_text()))
    templates = "".join(path.read_text() for path in (ROOT / "templates").rglob("*.html"))
    referenced_icons = set(re.findall(r'\bicon[ =]"([\w-]+)"', templates))
    referenced_icons |= {f"mark-{mark.shape}" for marks in MARKS.values() for mark in marks.values()}
    referenced_icons |= {section.icon for section in SECTIONS}
    assert referenced_icons - sprite == set()


def test_stylesheets_use_colour_tokens() -> None:
    for sheet in (STATIC / "css").glob("*.css"):
        hex_colours = re.findall(r":[^;{}]*#[0-9a-f]{3,8}\b", sheet.read_text())
        if sheet.name != "tokens.css":
            assert hex_colours == [], sheet.name


def test_only_known_scripts_exceed_80_lines() -> None:
    long_scripts = {script.name for script in (STATIC / "js").glob("*.js") if len(script.read_text().splitlines()) > 80}
    assert long_scripts == {
        "autosave.js",
        "command-palette.js",
        "composer.js",
        "live-stream.js",
        "pick-one.js",
        "sign-in-prompt.js",
    }
