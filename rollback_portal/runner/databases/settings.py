"""The `databases` key of a Compose table: the databases whose structure the portal may read."""

from __future__ import annotations

import re
from dataclasses import dataclass

from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.protocol import READ_SCHEMA_COMMAND, DatabaseEngine

MAX_DATABASES = 10
SAFETY_COPY_LABEL, STAGING_LABEL = "safety_copy", "restoring"  # in the names of the databases that a restore leaves
RESTORE_DATABASE_PATTERN = re.compile(rf"\w*_({SAFETY_COPY_LABEL}|{STAGING_LABEL})_\d{{8}}_\d{{6}}_[0-9a-f]{{4}}")
REDISCOVERY_ADVICE = (
    f"To select the databases again, run “{READ_SCHEMA_COMMAND} --compose .” in the project's directory."
)


@dataclass(frozen=True)
class Database:
    """For SQLite, `name` is the file's path in the service's container."""

    engine: DatabaseEngine
    service: str
    name: str

    @property
    def id(self) -> str:
        return f"{self.service}:{self.name}"


def parse_databases(table: Table) -> dict[str, Database]:
    """Return the databases by ID. Raises ConfigurationError."""
    entries = table.values.get("databases", [])
    if not isinstance(entries, list) or len(entries) > MAX_DATABASES:
        raise table.build_error("databases", f"a list of up to {MAX_DATABASES} tables")
    databases = []
    for entry in entries:
        values = Table(f"{table.label}.databases", entry, ("engine", "service", "name"))
        try:
            engine = DatabaseEngine(values.get_text("engine"))
        except ValueError:
            raise values.build_error("engine", f"one of: {', '.join(DatabaseEngine)}") from None
        name = values.get_path("name") if engine is DatabaseEngine.SQLITE else values.get_text("name")
        if not name or "://" in name:  # the portal sees the name, and a URL may have a password
            raise values.build_error("name", "a database name, not a URL")
        databases.append(Database(engine, values.get_text("service"), name))
    return {database.id: database for database in databases}
