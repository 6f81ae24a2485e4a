"""Manages an instance's databases: embedded servers, or external ones given by URL."""

import os
import re
import shutil
import tempfile
from collections.abc import Mapping
from functools import cached_property
from importlib.metadata import version
from pathlib import Path

from rollback_portal.instance import binaries, children, environment, ownership, preparation, privileges
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import postgres, system_binaries, valkey
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.supervisor import Supervisor
from rollback_portal.instance.terminal import LauncherError, describe_restore

MAX_SOCKET_DIR_BYTES = 70  # a socket path may have 103 bytes on macOS
POSTGRES_TIMEOUT_SECONDS = 120.0  # allows for crash recovery
VALKEY_TIMEOUT_SECONDS = 60.0


class DatabaseServers:
    """Starts the servers that the environment does not provide, and reports the URLs of all of them."""

    def __init__(self, data_dir: DataDir, secrets: dict[str, str], *, throwaway: bool = False) -> None:
        self._data_dir = data_dir
        self._secrets = secrets
        self._throwaway = throwaway
        self.embeds_database = not os.environ.get("DATABASE_URL")
        self.embeds_broker = not os.environ.get("REDIS_URL")
        if self.embeds_database or self.embeds_broker:
            self._user = privileges.get_database_user(data_dir.databases)
        else:
            self._user = DatabaseUser()

    @property
    def embedded_names(self) -> list[str]:
        """The display names of the embedded servers."""
        is_embedded = {"Postgres": self.embeds_database, "Valkey": self.embeds_broker}
        return [name for name, embedded in is_embedded.items() if embedded]

    def ensure_binaries(self) -> Path:
        """Return Postgres's bin directory. Unless it is the system's, download it with Valkey. Raises LauncherError."""
        if self._system_bin_dir:
            return self._system_bin_dir
        database_dir = privileges.ensure_database_dir(self._data_dir.databases, self._user)
        return binaries.ensure_database_binaries(database_dir, self._user)

    def build_search_path(self) -> str:
        """Return a PATH that starts with the `psql` and `pg_dump` of the current Postgres version."""
        has_embedded_cluster = (self._data_dir.databases / "postgres").exists()
        has_binaries = has_embedded_cluster or self._system_bin_dir
        bin_dir = self.ensure_binaries() if has_binaries else binaries.find_client_binaries()
        directories = os.get_exec_path()
        if bin_dir:
            directories.insert(0, str(bin_dir))
        return os.pathsep.join(directories)

    def start(self, supervisor: Supervisor, *, broker: bool = True) -> None:
        """Start the embedded servers and wait until they are ready. `broker=False` skips Valkey."""
        if not self.embeds_database and not self.embeds_broker:
            return
        database_dir = privileges.ensure_database_dir(self._data_dir.databases, self._user)
        bin_dir = self.ensure_binaries()
        socket_dir = self._socket_dir

        # Start both servers before waiting for either, so that they start concurrently.
        starts_valkey = self.embeds_broker and broker
        if starts_valkey:
            valkey_dir = system_binaries.find_valkey_dir() if self._system_bin_dir else bin_dir
            self._start_valkey(supervisor, valkey_dir, database_dir, socket_dir)
        if self.embeds_database:
            cluster = self._start_postgres(supervisor, bin_dir, database_dir, socket_dir)

        if starts_valkey:
            supervisor.wait_for(
                "valkey",
                lambda: valkey.is_ready(socket_dir),
                timeout=VALKEY_TIMEOUT_SECONDS,
                required_children=("valkey",),
            )
        if self.embeds_database:
            try:
                supervisor.wait_for(
                    "postgres",
                    lambda: postgres.is_ready(cluster, socket_dir),
                    timeout=POSTGRES_TIMEOUT_SECONDS,
                    required_children=("postgres",),
                )
            except LauncherError as error:
                raise LauncherError(
                    f"{error}\nA backup is needed only if the log reports a missing or damaged file in {cluster}. "
                    f"{describe_restore()}"
                ) from None

    def _start_postgres(self, supervisor: Supervisor, bin_dir: Path, database_dir: Path, socket_dir: Path) -> Path:
        cluster = database_dir / "postgres"
        postgres.create_cluster(bin_dir, cluster, self._user, self._secrets, for_tests=self._throwaway)
        postgres.require_control_files(cluster)
        postgres.repair_configuration(cluster, self._user)
        postgres.clear_stale_lock(cluster)
        command = postgres.build_command(bin_dir, cluster, socket_dir, throwaway=self._throwaway)
        supervisor.start(children.build_postgres(command, postgres.MINIMAL_ENV, self._user, socket_dir))
        return cluster

    def _start_valkey(self, supervisor: Supervisor, bin_dir: Path, database_dir: Path, socket_dir: Path) -> None:
        # Versions before 0.9.0 stored the queue here. It is never read, so failing to delete it must not stop a start.
        shutil.rmtree(database_dir / "valkey", ignore_errors=True)
        command = valkey.build_command(bin_dir, socket_dir)
        supervisor.start(children.build_valkey(command, postgres.MINIMAL_ENV, self._user, socket_dir))

    def get_urls(self) -> dict[str, str]:
        """Return whichever of DATABASE_URL, DATABASE_OWNER_URL and REDIS_URL are available, even before `start`."""
        names = ("DATABASE_URL", environment.OWNER_URL_VARIABLE, "REDIS_URL")
        urls = {name: os.environ[name] for name in names if os.environ.get(name)}
        if self.embeds_database:
            urls |= environment.build_database_urls(self._socket_dir, self._secrets)
        if self.embeds_broker:
            urls |= environment.build_valkey_url(self._socket_dir)
        return urls

    def compute_fingerprint(self, env: Mapping[str, str]) -> str | None:
        """Return a digest of the code, settings and cluster, so that database setup is skipped while it is unchanged.

        Return None for an external database, which is set up at every start.
        """
        if not self.embeds_database:
            return None
        control_file = self._data_dir.databases / "postgres" / "global" / "pg_control"
        cluster_id = control_file.read_bytes()[:8].hex()  # the cluster's system identifier
        setting_names = ("PORTAL_MODE", "PORTAL_INSTANCE", "PORTAL_SIMULATORS_URL", "SECRET_KEY", "ENCRYPTION_KEYS")
        setting_values = [env.get(name, "") for name in setting_names]
        orm_versions = [version(name) for name in ("django", "psycopg")]  # they generate the database functions
        return preparation.compute_fingerprint([cluster_id, *setting_values, *orm_versions])

    @cached_property
    def _system_bin_dir(self) -> Path | None:
        return system_binaries.find_postgres_dir()

    @cached_property
    def _socket_dir(self) -> Path:
        """A directory that is created on first use. Its path is short and simple, as socket paths are limited."""
        marker_file = self._data_dir.run / "sockets"
        delete_socket_dir(self._data_dir)
        socket_dir = Path(tempfile.mkdtemp(prefix="portal-", dir=_choose_temp_dir(self._user)))
        # Record the path and its owner, so that it can be deleted later, but not by a copy of this data directory.
        directory_id = ownership.get_directory_id(self._data_dir.run)
        marker_file.write_text(f"{socket_dir}\n{directory_id}\n")
        privileges.make_private_dir(socket_dir, self._user)
        return socket_dir


def delete_socket_dir(data_dir: DataDir) -> None:
    """Delete the temporary socket directory of the last run.

    It is kept if the data directory is a copy, because the original instance may still be using it.
    """
    marker_file = data_dir.run / "sockets"
    marker_text = marker_file.read_text(errors="replace") if marker_file.exists() else ""  # a crash may damage it
    # The file has two lines: the socket directory's path, and the ID of the directory in which it was written.
    socket_dir, _, directory_id = marker_text.strip().partition("\n")
    has_expected_name = Path(socket_dir).name.startswith("portal-") and "\0" not in socket_dir
    if has_expected_name and ownership.was_written_here(data_dir.run, directory_id):
        shutil.rmtree(socket_dir, ignore_errors=True)
    marker_file.unlink(missing_ok=True)


def _choose_temp_dir(user: DatabaseUser) -> str:
    """Return the default temporary directory if its path is usable for Unix sockets, otherwise /tmp."""
    default_dir = tempfile.gettempdir()
    has_simple_name = re.fullmatch(r"[\w./-]+", default_dir)
    is_suitable = has_simple_name and len(default_dir.encode()) <= MAX_SOCKET_DIR_BYTES
    if is_suitable and user.can_reach(Path(default_dir)):
        return default_dir
    # The directory created inside it has a random name and is private.
    return "/tmp"  # noqa: S108 # private, see above
