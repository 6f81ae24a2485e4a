"""A browser without JavaScript, which can submit only the forms that a page has rendered."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urljoin, urlsplit

from django.contrib import messages
from django.test import Client
from django.urls import is_valid_path

from tests.editor_pages import read_post_forms

MAX_QUOTE_LENGTH = 1500


class RefusedOfferError(AssertionError):
    """A page offered a link or a form that the portal then refused."""


@dataclass(frozen=True)
class Browser:
    """A user's session. All browsers of a test append to the same `log`."""

    name: str
    client: Client
    log: list[str]

    def open(self, url: str) -> Page:
        return self._read(url, self.client.get(url, follow=True))

    def post(self, url: str, data: dict[str, object]) -> Page:
        self.log.append(f"    {self.name} submits {is_valid_path(urlsplit(url).path).view_name}")
        return self._read(url, self.client.post(url, data, follow=True))

    def _read(self, url: str, response) -> Page:
        page = Page(self, response.wsgi_request.get_full_path(), response.text[response.text.find("<main") :])
        has_error = any(message.level == messages.ERROR for message in messages.get_messages(response.wsgi_request))
        if has_error or response.status_code >= HTTPStatus.BAD_REQUEST:
            raise RefusedOfferError(f"{url} was offered, but refused with status {response.status_code}. {page}")
        return page


@dataclass(frozen=True)
class Form:
    browser: Browser
    url: str
    html: str
    data: dict[str, object]

    def submit(self, **values: object) -> Page:
        """Accept every data loss item and risk, enter a reason and `values`, and submit the form."""
        controls = list(_iter_enabled(self.html, "input|textarea|select"))
        names = {control.get("name") for control in controls}
        assert names >= values.keys(), f"The form for {self.url} has only the fields {names}."
        data = self.data | {"accepts": [control["value"] for control in controls if control.get("name") == "accepts"]}
        if "reason" in names:
            data["reason"] = "Checkout is down"
        if "confirm" in names:
            data["confirm"] = re.search(r'confirm">[^<]*<b>(.*?)</b>', self.html)[1]
        return self.browser.post(self.url, data | values)


@dataclass(frozen=True)
class Page:
    """Finds links and forms by URL name and leading URL arguments, so that their wording does not matter."""

    browser: Browser
    url: str
    html: str

    @property
    def codes(self) -> set[str]:
        """The codes of the readiness problems and notes on the page."""
        return set(re.findall(r'data-code="(\w+)"', self.html))

    def find_link(self, route: str, *args: object) -> str | None:
        urls = (link.get("href", "") for link in _iter_enabled(self.html, "a"))
        return next((url for url in urls if _matches(url, route, args)), None)

    def follow(self, route: str, *args: object) -> Page | None:
        url = self.find_link(route, *args)
        return self.browser.open(url) if url else None

    def find_form(self, route: str, *args: object, **choices: str) -> Form | None:
        """Return the form that posts to the route, if its button is enabled and it offers each of `choices`."""
        for form in read_post_forms(re.sub(r"(?s)<noscript>.*?</noscript>", "", self.html)):
            url = urljoin(self.url, form.action)
            has_button = any(
                button.get("type") != "button" and ("name" not in button or button["name"] in choices)
                for button in self._list_buttons(form.html)
            )
            offers = {(tag.get("name"), tag.get("value")) for tag in _iter_enabled(form.html, "button|input")}
            if _matches(url, route, args) and has_button and offers >= choices.items():
                return Form(self.browser, url, form.html, form.data | choices)
        return None

    def _list_buttons(self, form_html: str) -> list[dict[str, str]]:
        """Return a form's enabled buttons. One with a `form` attribute belongs to that form, wherever it is."""
        form_id = next(_iter_enabled(form_html, "form")).get("id", "")
        nested = [button for button in _iter_enabled(form_html, "button") if "form" not in button]
        return nested + [button for button in _iter_enabled(self.html, "button") if button.get("form") == form_id]

    def submit(self, route: str, *args: object, **values: object) -> Page:
        form = self.find_form(route, *args)
        assert form, f"No form for {route}. {self}"
        return form.submit(**values)

    def __str__(self) -> str:
        text = html.unescape(re.sub(r"<[^>]*>", " ", self.html.partition("</main>")[0]))
        return f"{self.browser.name} sees at {self.url}: {' '.join(text.split())[:MAX_QUOTE_LENGTH]}"


def _iter_enabled(markup: str, tag_pattern: str) -> Iterator[dict[str, str]]:
    """Yield the attributes of each matching element that is not disabled."""
    for tag in re.findall(rf"<(?:{tag_pattern})\b([^>]*)>", markup):
        attributes = {name: html.unescape(value) for name, value in re.findall(r'([\w-]+)(?:="([^"]*)")?', tag)}
        if "disabled" not in attributes:
            yield attributes


def _matches(url: str, route: str, args: tuple[object, ...]) -> bool:
    match = is_valid_path(urlsplit(url).path)
    return bool(match) and match.view_name == route and tuple(match.kwargs.values())[: len(args)] == args
