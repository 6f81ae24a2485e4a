"""Rules that every address of the portal keeps, read from the table of addresses itself."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.test import Client
from django.urls import URLPattern, URLResolver, get_resolver

from apps.accounts.models import Person
from tests.accounts.conftest import sign_in

# What anybody may open without signing in. Whatever else is added must ask who is there.
OPEN = {
    "communications:link",  # whoever holds the link
    "communications:link_stream",
    "communications:link_now",
    "communications:public",
    "communications:feed",
    "communications:rss",
    "communications:calendar",
    "communications:notice",
    "communications:subscribe",
    "communications:subscribe_by_link",  # whoever holds the link
    "communications:subscription",  # whoever holds the mail
    "communications:agreement",
    "communications:create_receipt",  # a device, by the word in its message
    "drills:feed",  # whoever holds the address
    "readyz",
    "metrics",  # whoever has the operator's token; for everybody else it is not there
    "client_file",  # our own code
    "account_login",
    "account_logout",
    "account_inactive",
    "account_reset_password",
    "account_reset_password_done",
    "account_reset_password_from_key",
    "account_reset_password_from_key_done",
    "accounts:set_up",
    "mfa_authenticate",  # for who has given the right password; others are led back to it
    "passkey_options",
    "passkey_sign_in",
    "single_sign_on",
    "single_sign_on_return",
    "single_sign_on_logout",  # the sign-in service calls it
    "playbooks:schema",  # the published description of the format
    "providers:hook",  # asks for a provider's signature instead
    "gallery",
    "gallery_page",
}
VALUES = {
    "uuid": "0195f0a0-0000-7000-8000-000000000000",
    "slug": "x",
    "str": "x",
    "int": "1",
    "path": "x",
}


def addresses(resolver: Any = None, prefix: str = "/", spaces: str = "") -> Iterator[tuple[str, str]]:
    """Yield (name, an example path) of every address but the API's."""
    for entry in (resolver or get_resolver()).url_patterns:
        if isinstance(entry, URLResolver):
            if entry.namespace != "api":
                space = f"{spaces}{entry.namespace}:" if entry.namespace else spaces
                yield from addresses(entry, prefix + str(entry.pattern), space)
        elif isinstance(entry, URLPattern):
            yield f"{spaces}{entry.name}", _example(prefix, entry)


def _example(prefix: str, entry: URLPattern) -> str:
    if entry.name == "account_reset_password_from_key":
        return "/accounts/password/reset/key/1-x/"
    path = prefix + str(entry.pattern)
    for name, converter in entry.pattern.converters.items():
        kind = type(converter).__name__.removesuffix("Converter").lower()
        kind = {"string": "str"}.get(kind, kind)
        path = path.replace(f"<{kind}:{name}>", VALUES[kind]).replace(f"<{name}>", VALUES["str"])
    return path


ADDRESSES = sorted(set(addresses()))
SIGN_IN = "/accounts/login/?next="
BRIEFLY = {"HX-Request": "true"}  # a refusal comes without the page around it


def test_every_address_asks_who_is_there(db: None) -> None:
    stranger = Client()
    let_in = [
        (name, answer.status_code)
        for name, path in ADDRESSES
        for ask in (stranger.get, stranger.post)
        if name not in OPEN and not (answer := ask(path)).headers.get("Location", "").startswith(SIGN_IN)
    ]
    assert let_in == []


def test_reading_never_breaks_and_carries_every_protection(ada: Person) -> None:
    browser, wrong = sign_in(ada), []
    for name, path in ADDRESSES:
        if name == "account_logout" or "stream" in name:
            continue
        answer = browser.get(path)
        policy = answer.headers.get("Content-Security-Policy", "")
        if answer.status_code >= 500 and name != "readyz":
            wrong.append((name, answer.status_code))
        if "frame-ancestors 'none'" not in policy or "script-src 'self'" not in policy:
            wrong.append((name, "policy", policy))
        if answer.headers.get("X-Frame-Options") != "DENY":
            wrong.append((name, "frames"))
        if name not in OPEN and "no-store" not in answer.headers.get("Cache-Control", ""):
            wrong.append((name, "cache"))
    assert wrong == []


def test_a_form_without_our_own_token_is_refused_everywhere(ada: Person) -> None:
    browser = sign_in(ada)
    strict = Client(enforce_csrf_checks=True)
    strict.cookies = browser.cookies
    answers = ((name, strict.post(path, headers=BRIEFLY)) for name, path in ADDRESSES)
    wrong = [(name, answer.status_code) for name, answer in answers if answer.status_code != 403]
    by_a_word = {"communications:subscription", "communications:create_receipt"}  # in a mail, and in a notification
    free = {"readyz", "providers:hook", *by_a_word}
    free.add("single_sign_on_logout")  # by what the sign-in service signed
    assert [each for each in wrong if each[0] not in free] == []
    assert ("providers:hook", 401) in wrong  # whatever session comes with it, only the signature counts


def test_what_nobody_has_is_missing(ada: Person) -> None:
    """For what is foreign, tests/security/test_matrix.py asks every address."""
    browser, wrong = sign_in(ada), []
    for name, path in ADDRESSES:
        if VALUES["uuid"] in path and name not in OPEN and "stream" not in name:
            answer = browser.get(path, headers=BRIEFLY)
            if answer.status_code not in {404, 405}:
                wrong.append((name, answer.status_code))
    assert wrong == []
