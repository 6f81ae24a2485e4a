"""GitHub: an app signs in with its private key, and its token is renewed, kept to itself and given up when refused."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest

from apps.providers.adapters.github import app_sign_in
from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import Access, Call, OutcomeKind, Provider, ProviderError, Seen, Sending
from rollback_portal.sdk.redaction import redact, secrets_in
from tests.providers.hub import access, done, hub, levels

__all__ = ["access", "hub"]
BRANCH = Call("create_branch", {"branch": "hotfix/PP-12", "source": "v2.30.4"})


@pytest.fixture
def app(access: Access, simulators: Simulators) -> Access:
    """The access of the app that is installed in the repository, without any token kept from another test."""
    app_sign_in._kept.clear()
    about: dict[str, Any] = simulators.describe()["github"]["objects"]["app"]
    credentials = {"private_key": about["private_key"]}
    return replace(access, settings={**access.settings, "app_id": about["app_id"]}, credentials=credentials)


def exchanges(log: list[str]) -> int:
    return sum("POST" in line and "access_tokens" in line for line in log)


def test_the_key_is_exchanged_once_for_a_token_that_serves_until_shortly_before_its_end(
    hub: Provider, app: Access, sending: Sending, simulators: Simulators, log: list[str], monkeypatch: Any
) -> None:
    done(hub, app, BRANCH, sending)
    assert hub.observe(app, BRANCH, sending).seen is Seen.DESIRED
    assert exchanges(log) == 1
    token, ends, _ = next(iter(app_sign_in._kept.values()))
    monkeypatch.setattr(app_sign_in.time, "time", lambda: ends - 200)
    simulators.advance(3400)
    assert hub.observe(app, BRANCH, sending).seen is Seen.DESIRED
    assert exchanges(log) == 2
    fresh = next(iter(app_sign_in._kept.values()))[0]
    assert fresh != token
    secrets = (token, fresh, *secrets_in(app.credentials))
    assert redact("\n".join(log), secrets) == "\n".join(log)
    (entry,) = simulators.journal("github")
    assert token not in str(entry)


def test_the_preflight_signs_in_anew_and_names_the_app(hub: Provider, app: Access, log: list[str]) -> None:
    for _ in range(2):
        found = hub.check(app)
        assert "the key of a GitHub App, whose token the portal renews" in found[0].message
        assert levels(found, "freeze") == set()
        assert levels(found, "rights") == {"ok"}, "though GitHub says of every app that it may not push"
    assert exchanges(log) == 2


def test_the_rights_that_the_app_lacks_are_named(hub: Provider, app: Access, simulators: Simulators) -> None:
    simulators.settings("github", rights="write")
    (found,) = [one for one in hub.check(app) if one.message.startswith("The app lacks")]
    assert (found.level, "administration (freezes)" in found.message) == ("warning", True)
    simulators.settings("github", rights="read")
    assert levels(hub.check(app), "rights") == {"error"}


def test_a_token_that_github_refuses_is_not_kept(
    hub: Provider, app: Access, sending: Sending, simulators: Simulators
) -> None:
    hub.observe(app, BRANCH, sending)
    simulators.fault("status", slug="github", status=403)
    assert hub.apply(app, BRANCH, sending).kind is OutcomeKind.REJECTED
    assert app_sign_in._kept == {}


RESET = Call("reset_branch", {"branch": "main", "commit": "4f1c2d9"})
STATUS = Call("commit_status", {})
READS: dict[str, Callable[[Provider, Access, Sending], Any]] = {
    "before a look": lambda hub, app, sending: hub.observe(app, BRANCH, sending),
    "before a change": lambda hub, app, sending: hub.apply(app, BRANCH, sending),
    "for a check": lambda hub, app, sending: hub.examine(app, STATUS),
    "for the airlock": lambda hub, app, sending: hub.airlock(app, RESET),
}


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_a_token_that_was_withdrawn_is_given_up_at_the_first_refused_read(
    read: Callable[[Provider, Access, Sending], Any], hub: Provider, app: Access, sending: Sending
) -> None:
    hub.observe(app, BRANCH, sending)
    ((name, (_, ends, rights)),) = app_sign_in._kept.items()
    app_sign_in._kept[name] = ("ghs_withdrawn", ends, rights)
    with suppress(ProviderError):
        read(hub, app, sending)
    assert app_sign_in._kept == {}


@pytest.mark.parametrize(
    ("changed", "credentials", "says"),
    [
        ({"app_id": ""}, {}, "enter the app id"),
        ({"app_id": "7"}, {}, "or has another id"),
        ({"repository": "acme/other"}, {}, "is not installed on acme/other"),
        ({}, {"private_key": "-----BEGIN RSA PRIVATE KEY-----\nnonsense"}, "cannot be used"),
    ],
)
def test_what_keeps_the_app_out_is_said_and_nothing_is_sent(
    hub: Provider,
    app: Access,
    sending: Sending,
    simulators: Simulators,
    changed: dict[str, str],
    credentials: dict[str, str],
    says: str,
) -> None:
    wrong = replace(app, settings={**app.settings, **changed}, credentials={**app.credentials, **credentials})
    (finding,) = hub.check(wrong)
    assert (finding.level, says in finding.message) == ("error", True), finding.message
    assert hub.observe(wrong, BRANCH).seen is Seen.UNREADABLE
    assert hub.apply(wrong, BRANCH, sending).kind in (OutcomeKind.NOT_SENT, OutcomeKind.REJECTED)
    assert simulators.journal("github") == []
