"""Asks whether the portal may read the structure of a project's databases, and stores the answer in runner.toml."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Sequence
from dataclasses import asdict
from typing import TextIO

from rollback_portal.runner.databases.discovery import EXTERNAL_DATABASE_ADVICE, Discovery
from rollback_portal.runner.databases.settings import MAX_DATABASES, Database
from rollback_portal.runner.installer.config_file import ConfigFile
from rollback_portal.runner.installer.host import InstallError
from rollback_portal.runner.installer.planning import InstallRequest
from rollback_portal.runner.installer.terminal import open_terminal
from rollback_portal.runner.protocol import READ_SCHEMA_COMMAND, DatabaseEngine, JobKind

EXPLANATION = (
    "The portal can warn you if an older release does not fit the database. It receives the structure and the "
    "migration history, but no other rows and no credentials."
)
NO_DATABASE_MESSAGE = (
    "No Postgres, MySQL or MariaDB server was found, and no SQLite file in a writable mount. "
    f"{EXTERNAL_DATABASE_ADVICE}"
)
UNCHANGED = "No token was used, and the service was not changed."


def record_consent(config: ConfigFile, request: InstallRequest, run_discovery: Callable[[str], str]) -> None:
    """Apply the request's option, or else ask about each project that has no stored answer. Raises InstallError.

    `run_discovery` returns the output of `check --find-databases` for a table's label.
    """
    tables = config.parse_tables(JobKind.COMPOSE)
    labels = [config.find_project(request.compose_directory)] if request.compose_directory else list(tables)
    if request.schema_databases is not None and len(labels) != 1:
        raise InstallError(f"--read-schema applies to one Compose project. Add --compose DIR. {UNCHANGED}")
    for label in labels:
        databases: Sequence[Database] | None = None
        if request.forbids_schema:
            databases = []
        elif request.schema_databases is not None:
            databases = _select(find_databases(label, run_discovery), request.schema_databases)
        elif "databases" in tables[label]:
            continue
        elif terminal := open_terminal():
            with terminal:
                databases = _ask(find_databases(label, run_discovery), terminal)
        if databases is not None:
            config.set_value(label, ["databases"], [asdict(database) for database in databases])
        option = f" --compose {shlex.quote(str(tables[label].get('directory')))}" if len(tables) > 1 else ""
        if databases:
            names = ", ".join(database.id for database in databases)
            print(
                f"The portal may read the structure of {names}. To undo this, run “install --no-read-schema{option}”."
            )
        else:
            print(f"Schema warnings are off for [{label}]. To turn them on, run: {READ_SCHEMA_COMMAND}{option}")


def find_databases(label: str, run_discovery: Callable[[str], str]) -> Discovery:
    """Find the project's databases, and print them with any problems."""
    report = run_discovery(label)
    try:
        values = json.loads(report.rpartition("\n")[2])
        databases = [
            Database(DatabaseEngine(entry["engine"]), entry["service"], entry["name"]) for entry in values["databases"]
        ]
        discovery = Discovery(databases, values["problems"])
    except (ValueError, KeyError, TypeError):
        discovery = Discovery(problems=[f"The search failed. {report}"])
    print(f"Databases of [{label}]:")
    for number, database in enumerate(discovery.databases, start=1):
        print(f"  {number}. {database.id} ({database.engine.label})")
    for problem in discovery.problems:
        print(f"  Warning: {problem}")
    if not discovery.databases and not discovery.problems:
        print(f"  {NO_DATABASE_MESSAGE}")
    return discovery


def _select(discovery: Discovery, database_ids: Sequence[str]) -> list[Database]:
    """Return the databases that `--read-schema` names, or else all of them."""
    databases = {database.id: database for database in discovery.databases}
    if not databases:
        raise InstallError(f"No database can be read. Fix this, or leave out --read-schema. {UNCHANGED}")
    advice = f"Name up to {MAX_DATABASES} of those above, as in --read-schema {next(iter(databases))}. {UNCHANGED}"
    if unknown_ids := [name for name in database_ids if name not in databases]:
        raise InstallError(f"The project has no database {unknown_ids[0]}. {advice}")
    # Without the application's real database, a leftover one would make every rollback look compatible.
    if discovery.problems and not database_ids:
        raise InstallError(f"Until the warnings are fixed, the list of databases may be incomplete. {advice}")
    if len(database_ids or databases) > MAX_DATABASES:
        raise InstallError(f"There are too many databases. {advice}")
    return [databases[name] for name in database_ids or databases]


def _ask(discovery: Discovery, terminal: TextIO) -> Sequence[Database] | None:
    """Return the allowed databases, or None if there was nothing to ask or no answer."""
    databases = discovery.databases
    if not databases:
        return None
    by_number = {str(number): database for number, database in enumerate(databases, start=1)}
    subject = "its structure?" if len(databases) == 1 else "their structure? To select some, enter their numbers."
    print(EXPLANATION)
    if discovery.problems:
        # Without the application's real database, a leftover one would make every rollback look compatible.
        print(
            "Because of the warnings, the list may be incomplete. Allow it only if it has the application's databases."
        )
    while True:
        print(f"May the portal read {subject} [y/N]: ", end="", flush=True)
        line = terminal.readline()
        if not line:
            return None
        words = line.lower().replace(",", " ").split()
        if words in ([], ["n"], ["no"]):
            return []
        is_yes = words in (["y"], ["yes"])
        numbers = set(by_number if is_yes else words)
        if numbers <= by_number.keys() and len(numbers) <= MAX_DATABASES:
            return [database for number, database in by_number.items() if number in numbers]
        print(f"Enter y, n, or numbers from the list. The limit is {MAX_DATABASES} databases.")
