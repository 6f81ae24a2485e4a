"""Opens SQLite files as an application does, and reads them as the runner does."""

import sqlite3
from contextlib import closing

from rollback_portal.runner.sqlite.catalogue import read_records
from rollback_portal.sdk.shared.catalogue.reader import parse_records


def connect(path):
    """Return an autocommit connection that fails instead of waiting for a lock, and closes after a `with` block."""
    connection = sqlite3.connect(path, isolation_level=None, timeout=0)
    connection.execute("PRAGMA synchronous = OFF")
    connection.create_function("slugify", 1, str, deterministic=True)
    connection.create_collation("natural_order", lambda left, right: (left > right) - (left < right))
    return closing(connection)


def take_snapshot(path):
    return parse_records(read_records(path))


def migrate(path, script):
    """Run a script, and return the snapshot after it."""
    with connect(path) as connection:
        connection.executescript(script)
    return take_snapshot(path)
