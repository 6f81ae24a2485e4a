"""A private database with a virtual clock, and a portal that reaches only the story's server."""

from collections.abc import Iterator

import pytest

from apps.health.probes import http
from apps.providers.connections import credentials
from tests import db_cleanup
from tests.db_triggers import get_replica_role_connection
from tests.story_model.clock import install_clock
from tests.story_model.stories import Player
from tests.story_model.worker import run_inline


@pytest.fixture(scope="module")
def player_class() -> type[Player]:
    return Player


@pytest.fixture(scope="module")
def shared_player(django_db_setup, django_db_blocker, player_class) -> Iterator[Player]:
    with django_db_blocker.unblock(), install_clock() as clock:
        db_cleanup.disable_autovacuum()
        _discard_replica_role_connection()
        yield player_class(clock)
        _discard_replica_role_connection()


def _discard_replica_role_connection() -> None:
    """The cached connection does not follow a switch to another database."""
    get_replica_role_connection().close()
    get_replica_role_connection.cache_clear()


@pytest.fixture
def player(shared_player, monkeypatch, settings) -> Iterator[Player]:
    settings.ENGINE_HEARTBEAT_SECONDS = 3600  # real seconds; no virtual time passes while a lease is held
    monkeypatch.setattr(db_cleanup, "TESTS_PER_VACUUM", 15)  # a story leaves far more dead rows than other tests
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr(http, "fetch", lambda url, *args, **kwargs: shared_player.server.respond(url))
    monkeypatch.setattr(credentials, "DatabaseChannel", lambda connection, **options: shared_player.server)
    run_inline(monkeypatch, shared_player.clock)
    with shared_player.clock.patch_python():
        yield shared_player
