"""Markdown becomes page elements in which user text stays text."""

from __future__ import annotations

import pytest
from django.template.loader import render_to_string

from apps.playbooks.printing.elements import instructions_to_text, parse_instructions, parse_printed_playbook


def render(markdown: str) -> str:
    context = {"elements": parse_instructions(markdown), "interactive": True}
    return " ".join(render_to_string("playbooks/_print_elements.html", context).split())


@pytest.mark.parametrize("layout", ["{}", "## {}", "- {}", "1. Step\n   - {}", "> {}", "| A |\n|---|\n| {} |"])
def test_inline_markup_is_rendered_and_html_is_not(layout):
    html = render(layout.format("**Run `helm rollback shop`** <img> [docs](https://example.com) [x](javascript:go)"))
    assert "<code>helm rollback shop</code><copy-button" in html
    assert "&lt;img&gt;" in html
    assert (html.count("href="), html.count('href="https://example.com"')) == (1, 1)


def test_only_a_leading_checkbox_is_removed():
    (element,) = parse_instructions("- [x] Done\n- Set [x] to 1")
    assert [(entry.has_checkbox, entry.runs[0].text) for entry in element.entries] == [
        (True, "Done"),
        (False, "Set [x] to 1"),
    ]


def test_printout_has_sections_but_no_title_or_source():
    elements = parse_printed_playbook("# Title\n## Steps\n#### Detail\n```\nls\n```\n<details>\n\nSource")
    assert [element.kind for element in elements] == ["h2", "h3", "code"]


def test_plain_text_keeps_commands_and_urls():
    markdown = "**Open** [the page](https://example.com)\n\n```bash\nrm __init__.py\n```"
    assert instructions_to_text(markdown) == "Open the page (https://example.com)\nrm __init__.py"
