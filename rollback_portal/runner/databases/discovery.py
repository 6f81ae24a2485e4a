"""Finds a project's databases for the installer: servers by their processes, and SQLite files by their headers."""

from __future__ import annotations

import json
import os
import re
import stat
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from rollback_portal.runner.compose.project import Project, ProjectConfig, Role, describe_failure, has_succeeded
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.databases.clients import Client
from rollback_portal.runner.databases.containers import Mount, ServiceContainer, get_containers
from rollback_portal.runner.databases.settings import RESTORE_DATABASE_PATTERN, Database
from rollback_portal.runner.protocol import DatabaseEngine
from rollback_portal.runner.sqlite.pages import is_database
from rollback_portal.runner.targets.base import JobRejectedError

DISCOVERY_TIMEOUT_SECONDS = 90.0
ENGINES_BY_PROGRAM = {
    **dict.fromkeys(("postgres", "postmaster"), DatabaseEngine.POSTGRES),
    **dict.fromkeys(("mariadbd", "mysqld"), DatabaseEngine.MYSQL),
}
SERVER_PORTS = frozenset((3306, 5432))
MYSQL_SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "sys")
POSTGRES_DATABASES_QUERY = """
SELECT coalesce(json_agg(datname ORDER BY datname), '[]') FROM pg_database
WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT')
AND (datname <> 'postgres' OR EXISTS (SELECT FROM pg_stat_user_tables));
"""
# A mount can hold millions of uploads.
MAX_ENTRIES_PER_DIRECTORY, MAX_ENTRIES_PER_MOUNT = 2_000, 20_000
MIN_SQLITE_PAGE_BYTES = 512
DATABASE_URL_PATTERN = re.compile(r"(?:jdbc:)?(?:postg|pgsql|psql|mysql|mariadb)[\w+]*://(?:.*@)?([\w.-]*)")
HOST_VARIABLE_PATTERN = re.compile(r"(?:^|_)(?:DB|DATABASE|PG|POSTGRES(?:QL)?|MYSQL|MARIADB)_*HOST(?:NAME)?$", re.I)
EXTERNAL_DATABASE_ADVICE = (
    "For Postgres outside the project, add a [postgres.NAME] table to the runner's configuration, or connect its "
    "provider in the portal. MySQL and MariaDB can be read only in the project's own containers."
)


@dataclass
class Discovery:
    """Each problem is a reason why the application's database may be missing from `databases`, with its remedy."""

    databases: list[Database] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Listing:
    """The paths in a mount. `is_partial` means that there were too many to list."""

    paths: list[Path]
    is_partial: bool


def discover_databases(project: Project) -> Discovery:
    """List the project's databases. Only their names are read."""
    try:
        state = ProjectState.read(project)
        containers = get_containers(project, state.config.name)
    except JobRejectedError as error:
        return Discovery(problems=[str(error)])
    discovery = Discovery()
    files: dict[Path, Database] = {}  # by host path, because services can share a volume
    large_mounts: list[str] = []
    for service in [*state.list_services(Role.APPLICATION), *state.list_services(Role.DATA_STORE)]:
        if service not in containers:
            discovery.problems.append(f"Service {service} has no container. Start the project.")
            continue
        container = containers[service]
        for mount in (mount for mount in container.mounts if mount.is_writable):
            try:
                listing = _list_paths(mount.source)
                files = dict(_find_sqlite_files(container, mount, listing.paths)) | files
            except OSError as error:
                discovery.problems.append(container.describe_unseen_mount(mount, error))
                continue
            if listing.is_partial:
                large_mounts.append(f"{mount.destination} in {service}")
    for service, classification in state.classifications.items():
        if service in containers and classification.role is not Role.JOB:
            try:
                discovery.databases += _list_server_databases(project, containers[service], classification.role)
            except JobRejectedError as error:
                discovery.problems.append(str(error))
    discovery.databases += sorted(files.values(), key=lambda database: database.id)
    if large_mounts and not discovery.databases:  # beside a database, a large mount is usually uploads
        discovery.problems.append(
            f"There are too many files to search all of {', '.join(large_mounts)}. If a SQLite file is there, add it "
            "to “databases” in the runner's configuration."
        )
    for service in state.list_services(Role.APPLICATION):
        if names := ", ".join(_list_external_variables(state.config, service)):
            discovery.problems.append(
                f"Service {service} seems to use a database outside the project ({names}). {EXTERNAL_DATABASE_ADVICE}"
            )
    return discovery


def _list_server_databases(project: Project, container: ServiceContainer, role: Role) -> list[Database]:
    service = container.service
    if not container.is_running:
        if role is Role.DATA_STORE and container.ports & SERVER_PORTS:
            raise JobRejectedError(container.stopped_message)
        return []
    result = project.run_docker("top", container.id, "-o", "pid,comm")
    if not has_succeeded(result):
        raise JobRejectedError(f"{describe_failure('docker top', result)} It needs ps on the server.")
    engine = next(filter(None, map(ENGINES_BY_PROGRAM.get, result.data["stdout"].split())), None)
    if engine is None:
        return []
    client = Client(project, container, engine)
    if engine is DatabaseEngine.POSTGRES:
        names = json.loads(client.run_sql("postgres", POSTGRES_DATABASES_QUERY))
        names = [name for name in names if not RESTORE_DATABASE_PATTERN.fullmatch(name)] or ["postgres"]
    else:
        lines = client.run_sql("information_schema", "SHOW DATABASES;").splitlines()
        # MariaDB lists a stray directory, such as lost+found, with this prefix.
        names = [name for name in lines if name not in MYSQL_SYSTEM_DATABASES and not name.startswith("#mysql50#")]
    if not names:
        raise JobRejectedError(f"The server in {service} has no database yet. Set up the application first.")
    return [Database(engine, service, name) for name in names]


def _find_sqlite_files(container: ServiceContainer, mount: Mount, paths: list[Path]) -> Iterator[tuple[Path, Database]]:
    for host_path in paths:
        path = mount.destination / host_path.relative_to(mount.source)
        # Another mount can hide the file from the container.
        if _is_sqlite_file(host_path) and str(path).isprintable() and container.find_host_path(path) == host_path:
            yield host_path, Database(DatabaseEngine.SQLITE, container.service, str(path))


def _is_sqlite_file(path: Path) -> bool:
    try:
        status = path.lstat()
        has_pages = status.st_size > 0 and status.st_size % MIN_SQLITE_PAGE_BYTES == 0
        return stat.S_ISREG(status.st_mode) and has_pages and is_database(path)
    except FileNotFoundError:  # the application has just deleted it
        return False


def _list_paths(root: Path) -> Listing:
    """List a path and those below it, breadth first and without following links. Raises OSError."""
    paths = [root]
    is_partial = False
    directories = deque([root] if stat.S_ISDIR(root.stat().st_mode) else [])  # a mount can be a single file
    while directories and len(paths) < MAX_ENTRIES_PER_MOUNT:
        try:
            entries = os.scandir(directories.popleft())
        except (FileNotFoundError, NotADirectoryError):  # the application has just deleted or replaced it
            continue
        with entries:
            for entry in islice(entries, min(MAX_ENTRIES_PER_DIRECTORY, MAX_ENTRIES_PER_MOUNT - len(paths))):
                paths.append(Path(entry))
                if entry.is_dir(follow_symlinks=False):
                    directories.append(Path(entry))
            is_partial |= next(entries, None) is not None
    return Listing(paths, is_partial=is_partial or bool(directories))


def _list_external_variables(config: ProjectConfig, service: str) -> list[str]:
    """Return the names of the service's variables that seem to point to a database on a host outside the project."""
    local_hosts = {"", "localhost", "127.0.0.1"}
    for name, definition in config.services.items():
        local_hosts |= {name, f"{config.name}-{name}-1"}
        local_hosts |= {definition.get("container_name", ""), definition.get("hostname", "")}
        local_hosts |= {link.rpartition(":")[2] for link in definition.get("links") or ()}
        for network in (definition.get("networks") or {}).values():
            local_hosts.update((network or {}).get("aliases") or ())
    names = []
    for name, value in (config.services[service].get("environment") or {}).items():
        host = ""
        if url := DATABASE_URL_PATTERN.match(value or ""):
            host = url[1]
        elif HOST_VARIABLE_PATTERN.search(name):
            host = re.split("[:/]", value or "")[0]
        if host not in local_hosts:
            names.append(name)
    return names
