"""Seeded fuzzing of every API operation, checking for crashes and undocumented responses.

This runs one round. `tests.security.fuzz` adds rounds with other seeds until its time is up.
"""

from __future__ import annotations

import itertools
import os
import socket
import time
from typing import Any, NoReturn

import pytest
from hypothesis.internal.cache import LRUCache
from hypothesis.internal.conjecture import providers
from hypothesis.internal.constants_ast import Constants

from tests.security import fuzzing
from tests.security.actors import Actor
from tests.security.fuzzing import Sender
from tests.security.world import PERSONAS

MIN_SECONDS = float(os.environ.get("FUZZ_SECONDS", "0"))
ROLE = os.environ.get("FUZZ_ROLE", "")
PRIMARY_ROLE = ROLE or "everything"  # the user with all permissions reaches the most code
OTHER_ROLES = [ROLE] if ROLE else [persona for persona in PERSONAS if persona not in {PRIMARY_ROLE, "removed"}]


@pytest.fixture
def no_name_resolution(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep generated URLs from causing DNS lookups or outbound requests."""

    def fail_lookup(*args: Any, **kwargs: Any) -> NoReturn:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", fail_lookup)


@pytest.fixture
def reproducible_input(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop Hypothesis from drawing literals from imported modules, which makes its input depend on the other tests."""
    monkeypatch.setattr(providers, "_get_local_constants", Constants)
    monkeypatch.setattr(providers, "CONSTANTS_CACHE", LRUCache(providers.CONSTANTS_CACHE.max_size))


@pytest.mark.usefixtures("db", "no_name_resolution", "reproducible_input")
def test_fuzzed_requests_cause_no_errors_or_undocumented_responses(token_actors: dict[str, Actor]) -> None:
    operations = fuzzing.list_operations()
    fuzz_run = fuzzing.FuzzRun()
    primary = token_actors[PRIMARY_ROLE]
    deadline = time.monotonic() + MIN_SECONDS
    for round_number in itertools.count():
        for index, operation in enumerate(operations):
            other = token_actors[OTHER_ROLES[(index + round_number) % len(OTHER_ROLES)]]
            senders = [Sender(primary), Sender(primary), Sender(other), Sender(primary, uses_own_ids=False)]
            fuzzing.fuzz_operation(fuzz_run, operation, senders, seed_value=round_number * len(operations) + index)
        if time.monotonic() >= deadline:
            break
    print(f"{fuzz_run.request_counts.total()} requests to {len(operations)} operations")
    print(dict(fuzz_run.status_counts.most_common()))
    assert not fuzz_run.faults, "\n\n".join(fuzz_run.faults.values())
    assert set(fuzz_run.request_counts) == {operation.label for operation in operations}
    assert fuzz_run.actors == {PRIMARY_ROLE, *OTHER_ROLES}
    assert {200, 404, 422} <= set(fuzz_run.status_counts), "most requests were rejected before reaching a handler"
    # The actors' tokens must stay valid throughout, or the run would only test authentication.
    assert 401 not in fuzz_run.status_counts
