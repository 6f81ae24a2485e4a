"""An external PostgreSQL 16, the oldest supported version, set up the way an operator would."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
import pytest
from django.apps import apps
from django.db import connections

from rollback_portal.instance import binaries, environment, privileges
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.databases import postgres
from tests import template
from tests.faults.servers import Server

LOCK_FILE = ROOT / "locks/programs-postgres16.lock"
PASSWORDS = {"DATABASE_PASSWORD": "unused", "DATABASE_OWNER_PASSWORD": "unused"}  # trust auth on a private socket


class ExternalPostgres:
    """Runs one cluster at a time on a fixed Unix socket, so that clusters can be swapped behind one URL."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.user = privileges.get_database_user(folder)
        self.bin = binaries.ensure_installed(LOCK_FILE, "Postgres 16", self.user, folder / "programs") / "bin"
        self.client_bin = binaries.ensure_database_binaries(folder, self.user)
        self.sockets = folder / "sockets"
        privileges.make_private_dir(self.sockets, self.user)
        self.server: Server | None = None

    def create_cluster(self, name: str) -> Path:
        """Create and start a cluster, and run the manual's SQL with only the privileges of a managed service."""
        cluster = self.folder / name
        privileges.make_private_dir(cluster, self.user)
        initdb = [self.bin / "initdb", "-D", cluster, "-U", "postgres", "--auth=trust", "-E", "UTF8", "--no-sync"]
        subprocess.run(
            initdb, check=True, capture_output=True, cwd="/", env=postgres.MINIMAL_ENV, **self.user.get_popen_kwargs()
        )
        self.start(cluster)
        with self.connect("postgres") as superuser:
            superuser.execute("CREATE ROLE admin LOGIN CREATEDB CREATEROLE")
        guide = (ROOT / "docs/administer/multiple-machines.md").read_text()
        with self.connect("admin") as admin:
            for statement in re.findall(r"```sql(.*?)```", guide, re.DOTALL)[0].split(";"):
                admin.execute(statement)
        return cluster

    def connect(self, role: str, database: str = "postgres") -> psycopg.Connection:
        return psycopg.connect(host=str(self.sockets), port=5432, user=role, dbname=database, autocommit=True)

    def copy_cluster(self, cluster: Path) -> Path:
        """Stop the server and return a file-level copy of `cluster`."""
        self.stop()
        copy = Path(tempfile.mkdtemp(dir=self.folder))
        subprocess.run(["cp", "-a", f"{cluster}/.", copy], check=True)
        return copy

    def start(self, cluster: Path) -> None:
        """Stop the running cluster, start `cluster` and wait until it accepts connections."""
        self.stop()
        options = ("--listen_addresses=", "--fsync=off", "--hot_standby=off", "--restore_command=false")
        command = (str(self.bin / "postgres"), "-D", str(cluster), "-k", str(self.sockets), *options)
        log = self.folder / "postgres.log"
        self.server = Server("Postgres", command, self.user, log, lambda: postgres.is_ready(cluster, self.sockets))
        self.server.start()
        self.server.wait()

    def stop(self) -> None:
        """Do a fast shutdown."""
        if self.server:
            self.server.stop(signal.SIGINT)

    def run(self, *command: str | Path) -> str:
        """Run a command with the URLs of this server and the portal's client binaries. Return its output."""
        env = {
            **os.environ,
            **environment.build_database_urls(self.sockets, PASSWORDS),
            "PATH": f"{self.client_bin}{os.pathsep}{os.environ['PATH']}",
            "PORTAL_DATA_DIR": str(self.folder / "data"),
        }
        result = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def manage(self, *arguments: str | Path) -> str:
        """Run a management command against this server."""
        return self.run(sys.executable, "manage.py", *arguments)

    @contextmanager
    def as_default_database(self, *, pooled: bool = True) -> Iterator[None]:
        """Point this process's default database at this server, in every thread."""
        connection, content_types = connections["default"], apps.get_model("contenttypes.ContentType").objects
        overrides = {"HOST": str(self.sockets), "NAME": postgres.DATABASE}
        template.disconnect(connection)
        content_types.clear_cache()
        with pytest.MonkeyPatch.context() as patch:
            for key, value in overrides.items():
                patch.setitem(connection.settings_dict, key, value)
            if not pooled:
                patch.setitem(connection.settings_dict["OPTIONS"], "pool", False)
            try:
                yield
            finally:
                template.disconnect(connection)
                content_types.clear_cache()


@contextmanager
def external_postgres() -> Iterator[ExternalPostgres]:
    """Yield a stopped server in a temporary folder, and remove both afterwards."""
    folder = Path(tempfile.mkdtemp(prefix="portal-pg16-", dir="/tmp"))  # socket paths must be short
    folder.chmod(0o711)
    try:
        server = ExternalPostgres(folder)
        try:
            yield server
        finally:
            server.stop()
    finally:
        shutil.rmtree(folder)
