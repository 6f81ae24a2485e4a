"""Database faults: terminated connections, lost commit acknowledgements and restarts (F7, F8)."""

from __future__ import annotations

import signal
import time
from typing import TYPE_CHECKING

import psycopg

from tests.faults.actions.lines import PG_LINKS

if TYPE_CHECKING:
    from tests.faults.injecting import Injector


def end_backends(injector: Injector) -> None:
    """F7: terminate one, two or all of the application's connections."""
    # A limit of 100 stands for all connections.
    leased_runs, limit = injector.list_leased_runs("postgres"), injector.rng.choice((1, 1, 2, 100))
    terminate_sql = """SELECT count(pg_terminate_backend(pid)) FROM (SELECT pid FROM pg_stat_activity
        WHERE usename = current_user AND pid <> pg_backend_pid() ORDER BY random() LIMIT %s) AS found"""
    try:
        with injector.rig.connect_database() as connection:
            row = connection.execute(terminate_sql, [limit]).fetchone()
    except psycopg.Error:
        return  # Postgres is down
    # row[0] is the number of connections that were terminated.
    if row and row[0]:
        injector.tally.record_fault("F7", f"{row[0]} backends terminated", affected=leased_runs)


def at_commit(injector: Injector) -> None:
    """F7: the next commits on a link lose their acknowledgement or their backend."""
    # The first two links (the workers') are listed twice to double their probability.
    link = injector.rng.choice((*PG_LINKS, *PG_LINKS[:2]))
    count_commits(injector, link)
    # Choose a failure mode for each of the next one or two commits, weighted 5:3:2.
    modes = injector.rng.choices(("cut", "end", "end-first"), (5, 3, 2), k=injector.rng.choice((1, 1, 2)))
    injector.rig.links.at_commit(link, modes)


def count_commits(injector: Injector, link: str) -> None:
    """Disarm a link and count the commits that it intercepted."""
    intercepted = injector.rig.links.at_commit(link, [])
    if intercepted > injector.commits[link]:
        leased_runs = injector.list_leased_runs(link.removesuffix("-pg")) if link != "web-pg" else []
        injector.tally.record_fault(
            "F7", f"{link} at COMMIT", times=intercepted - injector.commits[link], affected=leased_runs
        )
        injector.commits[link] = intercepted


def restart_postgres(injector: Injector) -> None:
    """F8: fast shutdown and restart."""
    _restart(injector, signal.SIGINT, "restarted after fast shutdown")


def crash_postgres(injector: Injector) -> None:
    """F8: immediate shutdown, which forces crash recovery."""
    _restart(injector, signal.SIGQUIT, "restarted after immediate shutdown")


def _restart(injector: Injector, signum: signal.Signals, description: str) -> None:
    """Stop Postgres with `signum`, start it again, wait until it is ready and record the fault."""
    started_at, leased_runs = time.time(), injector.list_leased_runs("postgres")
    injector.rig.databases.postgres.stop(signum)
    injector.rig.databases.postgres.start()
    injector.rig.databases.postgres.wait()
    injector.tally.record_fault("F8", f"Postgres {description}", started_at=started_at, affected=leased_runs)
