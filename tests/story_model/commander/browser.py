"""A user who presses whatever is primary, and accepts whatever a form asks her to accept."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import urljoin

from apps.accounts.models import Person
from tests.accounts.factories import PASSWORD
from tests.story_model.markup import Element, parse_html
from tests.support.clients import sign_in

MAX_PRESSES = 8
# She never resolves an incident, an update changes no release, and a fix must be written first.
DECLINED_URL = re.compile(r"/resolution/|#update|/roll-forward/")


@dataclass(frozen=True)
class Page:
    url: str
    document: Element

    @property
    def main(self) -> Element:
        """The part that advises. The rest of an incident's page has primary buttons for notes and updates."""
        run_panels, state_panel = self.document.find(id="decision"), self.document.find(id="state-panel")
        if not state_panel:
            return self.document.find("main")
        return Element("div", children=[run_panels, state_panel])


@dataclass(frozen=True)
class Button:
    element: Element
    form: Element  # empty for a link

    @property
    def url(self) -> str:
        return self.element.get("href") or self.form.get("action") or ""


def find_primary_button(page: Page) -> Button | None:
    """Return the first enabled primary button or, if that opens a dialog, the dialog's."""
    button = next(_iter_primary_buttons(page.main, Element()), None)
    if button and button.element.get("command") == "show-modal":
        return next(_iter_primary_buttons(page.document.find(id=button.element.get("commandfor")), Element()), None)
    if button and (form_id := button.element.get("form")):
        return Button(button.element, page.document.find(id=form_id))
    return button


class Browser:
    def __init__(self, person: Person) -> None:
        self.client = sign_in(person, force=True)

    def open(self, url: str) -> Page:
        return _parse_page(url, self.client.get(url, follow=True))

    def press_through(self, page: Page) -> tuple[Page, list[str]]:
        """Press each page's primary button until there is no new one. Return the last page and the labels."""
        labels: dict[tuple[str, str], str] = {}
        while (button := find_primary_button(page)) and not DECLINED_URL.search(button.url):
            key = (button.url, button.element.text)
            if key in labels:
                break
            labels[key] = button.element.text
            assert len(labels) <= MAX_PRESSES, f"The primary buttons lead nowhere: {list(labels.values())}"
            page = self._press(page, button)
        return page, list(labels.values())

    def _press(self, page: Page, button: Button) -> Page:
        url = urljoin(page.url, button.url)
        if button.element.tag == "a":
            return self.open(url)
        assert button.form.get("method") == "post", f"“{button.element.text}” on {page.url} submits no form."
        return _parse_page(url, self.client.post(url, _fill_in(button), follow=True))


def _parse_page(url: str, response: Any) -> Page:
    # A refused form comes back with its reason, and possibly with another button.
    assert response.status_code in (200, 400, 409, 422), f"{url} returned {response.status_code}."
    return Page(response.redirect_chain[-1][0] if response.redirect_chain else url, parse_html(response.text))


def _iter_primary_buttons(parent: Element, form: Element) -> Iterator[Button]:
    for child in parent.children:
        if isinstance(child, str) or child.tag == "dialog" or {"hidden", "disabled"} & child.attributes.keys():
            continue
        if "button-primary" in (child.get("class") or "").split():
            yield Button(child, form)
        yield from _iter_primary_buttons(child, child if child.tag == "form" else form)


def _fill_in(button: Button) -> dict[str, list[str]]:
    """Keep the form's defaults, check its required boxes, and type what it asks for."""
    answers = {"password": PASSWORD, "confirm": "shop"}
    values: dict[str, list[str]] = {}
    for control in button.form.find_all(having="name"):
        name, is_required = control.get("name"), "required" in control.attributes
        if "disabled" in control.attributes or (control.tag == "button" and control is not button.element):
            continue
        if control.get("type") in ("checkbox", "radio"):
            if "checked" in control.attributes or (is_required and control.get("type") == "checkbox"):
                values.setdefault(name, []).append(control.get("value") or "on")
        elif control.tag == "select":
            values[name] = [(control.find("option", having="selected") or control.find("option")).get("value")]
        else:
            default = control.text if control.tag == "textarea" else control.get("value")
            values[name] = [default or answers.get(name, "The portal recommended it." if is_required else "")]
    return values
