"""A rolling upgrade while runs are in progress (F19)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import psycopg

from tests.faults.rig import WORKERS

if TYPE_CHECKING:
    from tests.faults.injecting import Injector

# Simulates a migration that raises the epoch: it locks the runs table and adds a column.
MIGRATION = """
SET LOCAL lock_timeout = '300ms';
ALTER TABLE rollbacks_rollback DROP COLUMN IF EXISTS of_epoch_{before};
ALTER TABLE rollbacks_rollback ADD COLUMN of_epoch_{epoch} integer;
CREATE OR REPLACE FUNCTION rollbacks_schema_epoch() RETURNS integer LANGUAGE sql IMMUTABLE AS 'SELECT {epoch}';
"""


def upgrade(injector: Injector) -> None:
    """F19: migrate the database, then replace the workers one at a time; each runs old code until then."""
    rig = injector.rig
    if "upgrade" in injector.busy:
        return
    old_epoch = max(rig.epochs.values())
    try:
        with psycopg.connect(rig.databases.get_direct_urls()["DATABASE_OWNER_URL"]) as connection:
            connection.execute(MIGRATION.format(before=old_epoch, epoch=old_epoch + 1))
    except psycopg.Error:
        return  # lock timeout or server down; the migration is retried later
    names = injector.rng.sample(WORKERS, len(WORKERS))
    first_delay = injector.rng.uniform(0.2, 2.0)

    def replace_worker(name: str) -> None:
        rig.epochs[name] = old_epoch + 1
        rig.kill(name)  # the supervisor restarts it with the new code

    injector.schedule(first_delay, lambda: replace_worker(names[0]))
    description = f"epoch {old_epoch + 1}, and old code for {first_delay:.1f} s"
    seconds = first_delay + injector.rng.uniform(0.2, 3.0)
    injector.heal_after("upgrade", seconds, "F19", description, lambda: replace_worker(names[1]), hits=False)
