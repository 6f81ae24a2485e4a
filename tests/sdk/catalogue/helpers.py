"""Reads snapshots on an open connection, and filters changes."""

from rollback_portal.sdk.shared.catalogue import reader
from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues


def take_snapshot(connection):
    """Return the snapshot that the connection sees, including its uncommitted changes."""
    with connection.transaction(force_rollback=True):
        connection.execute(reader.SETTINGS_STATEMENTS)
        rows = connection.execute(reader.CATALOGUE_QUERY).fetchall()
    return reader.parse_records([record for (record,) in rows])


def compare_after(connection, migration):
    """Apply a migration and return the changes that it causes."""
    target = take_snapshot(connection)
    connection.execute(migration)
    return compare_catalogues(target, take_snapshot(connection))


def list_breaking(changes):
    return [change for change in changes if change.severity is Severity.MAY_BREAK]
