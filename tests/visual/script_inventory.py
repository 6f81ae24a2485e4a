"""Which scripts act on which pages, derived from `static/` and `templates/`.

Nearly all scripts are in one bundle, so a page has a script of its own if it contains the markup that activates one.
"""

import re
from functools import cache

from django.conf import settings

STATIC_DIR, TEMPLATE_DIR = settings.BASE_DIR / "static", settings.BASE_DIR / "templates"
LAYOUTS = {"base.html", "plain.html"}
# Scripts that act on the layouts, or on components that most pages have.
SHARED_SCRIPTS = {
    "command-palette",
    "dialogs",
    "formatting",
    "linked-field",
    "live-indicator",
    "menus",
    "page-actions",
    "relative-time",
    "request-errors",
    "sent-once",
    "shortcuts",
    "sidebar",
    "sign-in-prompt",
    "storage",
    "theme",
    "theme-switch",
    "ticking",
    "time-zone",
}
# The markup that activates each of the other scripts.
SCRIPT_MARKUP = {
    "announce": "data-announce",
    "autosave": "data-autosave",
    "checklist": "data-checklist",
    "checklist-undo": "data-undo-item",
    "code-margin": 'class="code"',
    "composer": "data-composer",
    "copy-button": "<copy-button",
    "count-down": "<count-down",
    "dialog-links": "data-dialog-link",
    "elapsed-time": "<elapsed-time",
    "import-choices": 'id="import"',
    "input-picker": "js/input-picker.js",
    "insert-placeholder": "data-insert",
    "keep-open": "data-ballot",
    "lazy-tabs": "data-lazy-tabs",
    "live-list": "data-live-list",
    "live-stream": "data-stream",
    "log-tail": "<log-tail",
    "notifications": "js/notifications.js",
    "on-demand": "data-on-demand",
    "page-state": "data-rollback-state",
    "passkeys": "data-passkey",
    "pick-one": "<pick-one",
    "print-button": "data-print",
    "reorder": "data-order",
    "required-text": 'id="monitoring-test"',
    "secret-header": 'id="monitoring-test"',
    "search-address": 'role="search"',
    "service-worker": "data-notifications",
    "size-limit": "data-max-bytes",
    "status-notice": 'embed/status-notice.js"',
    "step-picker": "data-step-search",
    "submit-on-change": "data-submit-on-change",
    "tabs": "data-tabs",
    "title-editor": 'id="title-editor"',
    "unsaved-guard": "data-guard",
}


def list_scripts() -> set[str]:
    return {path.stem for path in STATIC_DIR.rglob("*.js") if path.parent.name != "vendor"}


def find_scripts(html: str) -> set[str]:
    """Return the scripts that a page or a template's source activates, other than the shared ones."""
    return {script for script, markup in SCRIPT_MARKUP.items() if markup in html}


def list_selectors(html: str) -> frozenset[str]:
    """Return the IDs and data attributes of a page's main content, by which scripts find their elements."""
    return frozenset(re.findall(r'\bid="[^"]+"|\bdata-[\w-]+', html.rpartition("<main")[2]))


@cache
def list_scripted_templates() -> set[str]:
    """Return the page templates that have a script of their own, directly or in a template that they use."""
    sources = {path.relative_to(TEMPLATE_DIR).as_posix(): path.read_text() for path in TEMPLATE_DIR.rglob("*.html")}
    dependencies = {
        name: set(re.findall(r"""{% (?:extends|include) ["']([^"']+)""", source)) - LAYOUTS
        for name, source in sources.items()
    }
    scripted = {name for name, source in sources.items() if find_scripts(source) or "<script" in source}
    while dependents := {name for name in sources.keys() - scripted if dependencies[name] & scripted}:
        scripted |= dependents
    # A template that extends a partial is itself a partial.
    pages = {name for name, source in sources.items() if re.search(r"{% extends (?!\S*/_)", source)}
    return scripted.difference(*dependencies.values()) & pages
