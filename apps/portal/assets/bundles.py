"""The stylesheets and scripts of every page, concatenated in order into one file each, with no build step.

A browser fetches six files at a time, so fifty small files would cost a phone nine round trips before the first page.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from django.conf import settings

STYLESHEETS = (
    "fonts",
    "tokens",
    "base",
    "shell",
    "layout",
    "buttons",
    "forms",
    "navigation",
    "labels",
    "data",
    "feedback",
    "charts",
    "lists",
    "overview",
    "approval",
    "decision",
    "incident",
    "proposal",
    "run",
    "services",
    "status-page",
    "message-templates",
    "settings",
    "accounts",
    "connections",
    "difference",
    "search",
    "document",
    "editor",
    "step-picker",
)
VENDOR_SCRIPTS = ("htmx.min", "hx-sse.min")
SCRIPTS = (
    "formatting",
    "storage",
    "ticking",
    "relative-time",
    "count-down",
    "elapsed-time",
    "time-zone",
    "sign-in-prompt",
    "live-stream",
    "live-indicator",
    "live-list",
    "page-state",
    "announce",
    "keep-open",
    "log-tail",
    "copy-button",
    "theme-switch",
    "dialogs",
    "menus",
    "sidebar",
    "unsaved-guard",
    "shortcuts",
    "request-errors",
    "passkeys",
    "reorder",
    "checklist",
    "print-button",
    "sent-once",
    "pick-one",  # before autosave, which reads its value
    "autosave",
    "code-margin",
    "search-address",
    "size-limit",
    "tabs",
    "linked-field",  # after tabs, which shows the field's panel
    "lazy-tabs",
    "on-demand",
    "dialog-links",
    "composer",
    "page-actions",
    "command-palette",
    "insert-placeholder",
    "submit-on-change",
)
# A script that throws is reported without stopping the others, as if it were a separate file.
ISOLATED_SCRIPT_TEMPLATE = "try {{\n{}\n}} catch (error) {{ reportError(error); }}\n"
SCRIPT_COMMENT_OR_INDENT_RE = re.compile(r"^ *//.*\n|^ +", re.MULTILINE)
CSS_COMMENT_OR_INDENT_RE = re.compile(r"^ */\*[^*]*\*/\n|^ +", re.MULTILINE)


@dataclass(frozen=True)
class Bundle:
    """Static files served as one. `name` is in the same directory as the parts, so relative URLs resolve."""

    name: str
    content_type: str
    parts: Sequence[str]
    omitted: re.Pattern[str]  # text that every visitor would download for nothing
    part_template: str = "{}\n"

    @property
    def paths(self) -> list[Path]:
        """The source paths of the parts."""
        return [settings.BASE_DIR / "static" / part for part in self.parts]

    @cached_property
    def text(self) -> str:
        sources = (self.omitted.sub("", path.read_text(encoding="utf-8")) for path in self.paths)
        return "".join(map(self.part_template.format, sources))


CSS_BUNDLE = Bundle(
    "css/all.css", "text/css; charset=utf-8", [f"css/{name}.css" for name in STYLESHEETS], CSS_COMMENT_OR_INDENT_RE
)
JS_BUNDLE = Bundle(
    "js/all.js",
    "text/javascript; charset=utf-8",
    [*(f"vendor/{name}.js" for name in VENDOR_SCRIPTS), *(f"js/{name}.js" for name in SCRIPTS)],
    SCRIPT_COMMENT_OR_INDENT_RE,
    ISOLATED_SCRIPT_TEMPLATE,
)
BUNDLES = {f"/static/{bundle.name}": bundle for bundle in (CSS_BUNDLE, JS_BUNDLE)}  # by path, without BASE_PATH
