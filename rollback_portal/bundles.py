"""The style sheets and scripts of every page, in order. Each kind is sent as one file; there is no build step.

A browser asks for six files at a time, so fifty small ones would cost a phone nine round trips before its first page.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from django.conf import settings

SHEETS = (
    *("layers", "tokens", "base", "shell", "card", "button", "form", "state", "approval", "steps", "chart"),
    *("timeline", "table", "difference", "dialog", "rollback", "document", "editor"),
)
VENDOR = ("htmx.min", "hx-sse.min")
SCRIPTS = (
    *("words", "ticking", "relative-time", "count-down", "elapsed-time", "wall-clock", "time-bar", "local-times"),
    *("your-time", "own-time-zone", "live-stream", "live-indicator", "page-state", "announce", "keep-open", "log-tail"),
    *("copy-button", "theme-switch", "dialogs", "menus", "unsaved-guard", "shortcuts", "request-errors"),
    *("fold-on-phone", "passkeys", "step-order", "print-button", "sent-once", "keep-typing", "code-margin", "pick-one"),
    "search-address",
)
# A script that fails is reported and leaves the others alone, as it would in a file of its own.
BY_ITSELF = "try {{\n{}\n}} catch (error) {{ setTimeout(() => {{ throw error; }}); }}\n"


@dataclass(frozen=True)
class Bundle:
    """Static files that are sent as one. `name` stands in their folder, so what they name beside them is found."""

    name: str
    content_type: str
    parts: Sequence[str]
    each: str = "{}\n"

    @property
    def paths(self) -> list[Path]:
        """Return where its parts are written."""
        return [settings.BASE_DIR / "static" / part for part in self.parts]

    @cached_property
    def text(self) -> str:
        """Return the parts, one after the other."""
        return "".join(self.each.format(path.read_text(encoding="utf-8")) for path in self.paths)


ALL_SHEETS = Bundle("css/all.css", "text/css; charset=utf-8", [f"css/{name}.css" for name in SHEETS])
ALL_SCRIPTS = Bundle(
    "js/all.js",
    "text/javascript; charset=utf-8",
    [*(f"vendor/{name}.js" for name in VENDOR), *(f"js/{name}.js" for name in SCRIPTS)],
    BY_ITSELF,
)
BUNDLES = {settings.STATIC_URL + bundle.name: bundle for bundle in (ALL_SHEETS, ALL_SCRIPTS)}  # by plain address
