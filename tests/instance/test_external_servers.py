"""Reachability checks for externally configured servers."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from rollback_portal.instance.databases import external_servers
from rollback_portal.instance.terminal import LauncherError
from tests.free_ports import find_free_port


@pytest.fixture
def socket_dir(tmp_path: Path) -> Iterator[Path]:
    """A directory containing a listening Unix socket named like that of Postgres."""
    (tmp_path / "s").mkdir()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s" / ".s.PGSQL.5432"))
        listener.listen()
        yield tmp_path / "s"


def test_unreachable_server_is_reported_without_password(monkeypatch: pytest.MonkeyPatch) -> None:
    port = find_free_port()
    monkeypatch.setenv("DATABASE_URL", f"postgresql://portal:secret@127.0.0.1:{port}/portal")
    with pytest.raises(LauncherError) as exc_info:
        external_servers.require_reachable("DATABASE_URL")
    assert f"could not connect to 127.0.0.1:{port} from DATABASE_URL" in str(exc_info.value)
    assert "secret" not in str(exc_info.value)


@pytest.mark.parametrize("url_template", ["postgresql://u:p@/db?host={}", "postgresql://u:p@{}/db"])
def test_unix_socket_is_found_in_either_url_form(
    socket_dir: Path, monkeypatch: pytest.MonkeyPatch, url_template: str
) -> None:
    monkeypatch.setenv("DATABASE_URL", url_template.format(str(socket_dir).replace("/", "%2F")))
    external_servers.require_reachable("DATABASE_URL")
    # Only reachability is checked, so the same socket can stand in for Redis.
    monkeypatch.setenv("REDIS_URL", f"unix://{socket_dir}/.s.PGSQL.5432?db=0")
    external_servers.require_reachable("REDIS_URL")


def test_malformed_url_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REDIS_URL", "redis://localhost:many/0")
    with pytest.raises(LauncherError, match="Invalid REDIS_URL"):
        external_servers.require_reachable("REDIS_URL")
