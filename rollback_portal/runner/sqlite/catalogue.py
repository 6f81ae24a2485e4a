"""Reads a SQLite file's catalogue without locking it, writing beside it or reading the application's tables."""

from __future__ import annotations

import tempfile
import time
from contextlib import closing
from pathlib import Path

from rollback_portal.runner.postgres.catalogue_query import STATEMENT_TIMEOUT_SECONDS
from rollback_portal.runner.sqlite.pages import SCHEMA_ROOT, InconsistentReadError, PageReader, open_pages
from rollback_portal.runner.sqlite.schema import Schema
from rollback_portal.runner.targets.base import JobRejectedError

try:
    import sqlite3
except ImportError:  # Python can be built without it, and the runner's other jobs must still work
    HAS_SQLITE = False
else:
    HAS_SQLITE = sqlite3.sqlite_version_info >= (3, 26)  # for PRAGMA table_xinfo

MAX_ATTEMPTS = 10
RETRY_SECONDS = 0.1
PROGRESS_INSTRUCTIONS = 10_000


def read_records(path: Path, *, is_file_mount: bool = False) -> list[str]:
    """Return the records of the last committed schema. Raises JobRejectedError.

    `is_file_mount` means that the container mounts only this file, so that the files beside it are not on the host.
    """
    if not HAS_SQLITE:
        raise JobRejectedError("Reinstall the runner with a Python whose sqlite3 module has SQLite 3.26 or newer.")
    deadline = time.monotonic() + STATEMENT_TIMEOUT_SECONDS
    for _ in range(MAX_ATTEMPTS):
        try:
            with open_pages(path, deadline) as pages:
                if is_file_mount and pages.uses_wal:
                    raise JobRejectedError(
                        f"{path.name} is mounted as a single file, so its latest changes are in a -wal file inside "
                        "the container. Stop the application, and mount the file's directory instead."
                    )
                return _read_copy(pages)
        except InconsistentReadError:
            problem = "keeps changing or is damaged. Try again after the migration, or run `PRAGMA integrity_check`"
        except (sqlite3.DatabaseError, UnicodeDecodeError):  # not quoted, because the message can contain a default
            problem = (
                f"is damaged, or needs a newer SQLite than this server's {sqlite3.sqlite_version}. Run "
                "`PRAGMA integrity_check`, or reinstall the runner with a Python that has a newer SQLite"
            )
        except OSError as error:
            raise JobRejectedError(
                f"Could not read {error.filename or path} ({error.strerror}). The database and its -wal or -journal "
                "must be regular files that the runner can read, and the runner needs a writable temporary directory."
            ) from error
        time.sleep(RETRY_SECONDS)
    raise JobRejectedError(f"The schema of {path.name} {problem}.")


def _read_copy(pages: PageReader) -> list[str]:
    """Let SQLite read a sparse copy that has only the pages of the schema and the migration histories."""
    with tempfile.NamedTemporaryFile(prefix="rollback-portal-schema-") as copy:
        copy.truncate(pages.size)
        pages.copy_tree(SCHEMA_ROOT, copy.fileno())
        with closing(sqlite3.connect(f"{Path(copy.name).as_uri()}?mode=ro&immutable=1", uri=True)) as connection:
            connection.text_factory = lambda value: value.decode(errors="backslashreplace")
            connection.set_progress_handler(lambda: time.monotonic() > pages.deadline, PROGRESS_INSTRUCTIONS)
            connection.executescript("PRAGMA cell_size_check = ON; PRAGMA foreign_keys = ON")
            schema = Schema(connection)
            for root in schema.list_history_roots():
                pages.copy_tree(root, copy.fileno())
            return list(schema.iter_records())
