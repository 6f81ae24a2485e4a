"""PORTAL_POSTGRES_BIN_DIR makes the embedded servers run the system's programs."""

import os
import tomllib

import pytest

from rollback_portal.instance import binaries, keys, privileges
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.databases import system_binaries
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import LauncherError


@pytest.fixture(autouse=True)
def embed_both_servers(monkeypatch):
    monkeypatch.delenv("DATABASE_URL", raising=False)
    monkeypatch.delenv("REDIS_URL", raising=False)


def write_programs(directory, names, version):
    for name in names:
        (directory / name).write_text(f"#!/bin/sh\necho '{name} (PostgreSQL) {version} (Debian {version}-1)'\n")
        (directory / name).chmod(0o755)


def test_system_servers_start_without_a_download(data_paths, monkeypatch):
    user = privileges.get_database_user(data_paths.databases)
    database_dir = privileges.ensure_database_dir(data_paths.databases, user)
    postgres_dir = binaries.ensure_database_binaries(database_dir, user)
    valkey_dir = database_dir / "bin"  # Debian keeps the two in different directories
    valkey_dir.mkdir()
    valkey_dir.chmod(0o755)
    (valkey_dir / "valkey-server").symlink_to(postgres_dir / "valkey-server")
    monkeypatch.setenv("PORTAL_POSTGRES_BIN_DIR", str(postgres_dir))
    monkeypatch.setenv("PATH", str(valkey_dir), prepend=os.pathsep)
    monkeypatch.delattr(binaries, "ensure_installed")

    servers = DatabaseServers(data_paths, keys.load_or_create(data_paths.keys, databases=data_paths.databases))
    with Supervisor(data_paths) as supervisor:
        servers.start(supervisor)
        programs = {name: supervised.child.command[0] for name, supervised in supervisor._children.items()}

    assert programs == {"postgres": str(postgres_dir / "postgres"), "valkey": str(valkey_dir / "valkey-server")}


def test_backups_use_the_system_client(data_paths, tmp_path, monkeypatch):
    write_programs(tmp_path, ["initdb", "postgres"], "18.1")
    monkeypatch.setenv("PORTAL_POSTGRES_BIN_DIR", str(tmp_path))
    assert DatabaseServers(data_paths, {}).build_search_path().split(os.pathsep)[0] == str(tmp_path)


@pytest.mark.parametrize(
    ("names", "version"),
    [(["initdb", "postgres"], "17.6"), (["initdb", "postgres"], "19.0"), (["postgres"], "18.1"), ([], "18.1")],
)
def test_directory_without_the_right_server_is_refused(names, version, tmp_path, monkeypatch):
    write_programs(tmp_path, names, version)
    monkeypatch.setenv("PORTAL_POSTGRES_BIN_DIR", str(tmp_path))
    with pytest.raises(LauncherError, match="PORTAL_POSTGRES_BIN_DIR"):
        system_binaries.find_postgres_dir()


def test_missing_valkey_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(LauncherError, match="valkey-server"):
        system_binaries.find_valkey_dir()


def test_required_version_is_the_downloaded_one():
    requirements = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["rollback-portal"]["programs"]
    assert f"postgresql {system_binaries.POSTGRES_MAJOR_VERSION}.*" in requirements
