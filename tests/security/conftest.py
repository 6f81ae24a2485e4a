"""The stage of the proof: two organisations, built once for a module and taken back at its end."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pytest
from django.db import connections, transaction
from django.test.utils import override_settings

from apps.accounts.permission_codes import SEE
from apps.accounts.rest_api.bearer import SERVICE_RIGHTS
from tests.accounts.factories import TokenFactory
from tests.security import world
from tests.security.acting import SCOPES, Actor
from tests.security.world import EVERY, PARTS, Side

SLOW_MACHINES_TOO = {"ACCOUNT_REAUTHENTICATION_TIMEOUT": 86_400}  # seconds: everybody has just signed in

# Whoever is let in has one scope, whoever is refused has all the others: so few have to be asked.
TOKENS = {
    **{f"only {scope}": frozenset({scope}) for scope in SCOPES},
    **{f"all but {scope}": frozenset(SCOPES) - {scope} for scope in SCOPES if scope != "read"},
    "every scope": frozenset(SCOPES),
}


@pytest.fixture(scope="module")
def sides(django_db_setup: None, django_db_blocker: Any) -> Iterator[tuple[Side, Side]]:
    """Our own organisation and a foreign one."""
    os.environ["OUTBOUND_ALLOW"] = "127.0.0.0/8"
    held: Any = connections["default"]
    held.close = lambda: None  # a stream gives its connection back, and everything here lives in one transaction
    try:
        with django_db_blocker.unblock(), transaction.atomic(), override_settings(**SLOW_MACHINES_TOO):
            with connections["default"].cursor() as cursor:  # nor does a busy one lose the transaction while it thinks
                cursor.execute("SET LOCAL idle_in_transaction_session_timeout = 0")
            yield world.build("harbour"), world.build("elsewhere")
            transaction.set_rollback(True)
    finally:
        del held.close
        del os.environ["OUTBOUND_ALLOW"]


@pytest.fixture(scope="module")
def with_browsers(sides: tuple[Side, Side]) -> dict[str, Actor]:
    """Our people with a browser, by their part."""
    own = sides[0]
    return {part: Actor(part, own.sessions[part], {}, own.things_of(part), rights) for part, rights in PARTS.items()}


@pytest.fixture(scope="module")
def with_tokens(sides: tuple[Side, Side]) -> dict[str, Actor]:
    """Our people with a token of every scope, and tokens of fewer scopes: personal ones and a service's."""
    own = sides[0]
    found = {
        part: Actor(part, "", own.tokens[part].header, own.things_of(part), rights) for part, rights in PARTS.items()
    }
    everything = own.people["everything"]
    for name, scopes in TOKENS.items():
        personal = TokenFactory(person=everything, scopes=sorted(scopes))
        service = TokenFactory(person=None, organisation=own.organisation, scopes=sorted(scopes))
        things = own.things_of("everything")
        found[name] = Actor("everything", "", personal.header, things, EVERY, scopes)
        granted = {SEE}.union(*(SERVICE_RIGHTS.get(scope, set()) for scope in scopes))  # it sees its whole organisation
        found[f"service {name}"] = Actor(
            "service", "", service.header, things, frozenset(granted), scopes, is_service=True
        )
    return found
