"""Templates and stylesheets agree on their classes, so that no page is unstyled and no rule is dead."""

import re
from collections import Counter

from tests.conventions.sources import ROOT

CSS = "".join(path.read_text() for path in (ROOT / "static/css").glob("*.css"))
SELECTORS = re.sub(r"/\*.*?\*/|\{[^{}]*\}", " ", CSS, flags=re.DOTALL)
DEFINED_CLASSES = set(re.findall(r"\.([a-z][\w-]*)", SELECTORS))
COMPUTED_PREFIXES = (
    "status-",
    "badge-",
    "banner-",
    "severity-",
    "series-",
    "outcome-",
    "htmx-",
)  # completed by a variable


def list_literal_classes(template):
    without_tags = re.sub(r"\{%.*?%\}", " ", template)
    without_variables = re.sub(r"\{\{.*?\}\}", "*", without_tags)
    names = " ".join(re.findall(r'class="([^"]*)"', without_variables)).split()
    return {name for name in names if "*" not in name and not name.endswith("-")}


def test_every_class_in_a_template_is_styled():
    undefined = {
        f"{path.relative_to(ROOT)}: {name}"
        for path in (ROOT / "templates").rglob("*.html")
        for name in list_literal_classes(path.read_text()) - DEFINED_CLASSES
    }
    assert undefined == set()


def test_every_styled_class_is_used():
    patterns = (
        "templates/**/*.html",
        "static/js/*.js",
        "apps/portal/templatetags/*.py",
        "apps/*/templatetags/*.py",
        "apps/*/views/*.py",
    )
    source = "".join(path.read_text() for pattern in patterns for path in ROOT.glob(pattern))
    unused = DEFINED_CLASSES - set(re.findall(r"[\w-]+", source))
    assert {name for name in unused if not name.startswith(COMPUTED_PREFIXES)} == set()


def test_no_class_is_defined_in_two_stylesheets():
    """Pages load several stylesheets, so a reused name silently restyles another component."""
    counts = Counter(
        name
        for path in (ROOT / "static/css").glob("*.css")
        for name in set(re.findall(r"^\.([\w-]+) \{", path.read_text(), re.MULTILINE))
    )
    assert [name for name, count in counts.items() if count > 1] == []


def test_every_custom_property_is_defined():
    assert set(re.findall(r"var\((--[\w-]+)\)", CSS)) - set(re.findall(r"(--[\w-]+):", CSS)) == set()
