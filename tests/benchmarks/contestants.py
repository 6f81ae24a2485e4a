"""Runners for N no-op steps, one process each: the engine, DBOS, a bare Celery chain and a bare loop.

`python -m tests.benchmarks.contestants NAME` prints "ready", then reads step counts from stdin and prints wall-clock
and CPU seconds for each.
"""

from __future__ import annotations

import os
import sys
import time
import uuid
from collections.abc import Callable
from functools import partial


class Stopwatch:
    """Times a block: `wall` is wall-clock time and `own` is this process's CPU time."""

    def __enter__(self) -> Stopwatch:
        self.wall, self.own = time.perf_counter(), time.process_time()
        return self

    def __exit__(self, *_: object) -> None:
        self.wall, self.own = time.perf_counter() - self.wall, time.process_time() - self.own


Run = Callable[[int], Stopwatch]


def make_engine_runner() -> Run:
    """The engine: advance an approved rollback as a worker does. Planning and approval are not timed."""
    import django

    django.setup()
    from apps.rollbacks.engine import loop
    from tests.benchmarks import noop
    from tests.benchmarks.world import Team

    noop.register()
    team = Team.make()
    revisions = {}

    def run(steps: int) -> Stopwatch:
        revision = revisions.get(steps) or revisions.setdefault(steps, team.playbook(steps))
        rollback = team.propose(revision)
        team.approve(rollback)
        with Stopwatch() as timer:
            while rollback.state not in {"succeeded", "failed", "needs_operator"}:
                loop.advance(rollback.pk)
                rollback.refresh_from_db(fields=["state"])
        assert rollback.state == "succeeded", rollback.state
        assert rollback.attempts.filter(state="succeeded").count() == steps
        return timer

    return run


def make_dbos_runner(parts: int = 1) -> Run:
    """DBOS: a workflow of N steps, each checkpointed before the next begins.

    A single checkpoint is re-executed after a crash. At-most-once execution needs three `parts`: intent, response and
    verification.
    """
    from dbos import DBOS

    DBOS(
        config={
            "name": f"benchmark-{parts}",
            "system_database_url": os.environ["BENCH_OWNER_URL"].replace("postgresql:", "postgresql+psycopg:"),
            "log_level": "ERROR",
            "run_admin_server": False,
            "use_listen_notify": False,  # the database is shared, so portal events would wake DBOS
        }
    )

    @DBOS.step()
    def nothing(number: int) -> int:
        return number

    @DBOS.workflow()
    def chain(steps: int) -> int:
        return sum(nothing(number) for number in range(steps) for _ in range(parts))

    DBOS.launch()

    def run(steps: int) -> Stopwatch:
        with Stopwatch() as timer:
            # The workflow returns 0 + 1 + … + (steps - 1), once per part.
            assert chain(steps) == parts * steps * (steps - 1) // 2
        return timer

    return run


def make_celery_runner() -> Run:
    """A bare Celery chain through Valkey and a dedicated worker, without persistence."""
    import redis
    from celery import chain

    from tests.benchmarks.bare_celery import nothing, ring

    redis_client = redis.Redis.from_url(os.environ["REDIS_URL"])

    def run(steps: int) -> Stopwatch:
        name = f"bell-{uuid.uuid4()}"
        with Stopwatch() as timer:
            chain(*(nothing.si() for _ in range(steps - 1)), ring.si(name)).apply_async()
            assert redis_client.blpop([name], timeout=60), "the chain did not end within a minute"
        return timer

    run(2)  # wait for the worker to start
    return run


def make_loop_runner() -> Run:
    """The minimal durable loop: commit the intent, then the outcome."""
    import psycopg

    db_connection = psycopg.connect(os.environ["BENCH_OWNER_URL"], autocommit=True)
    db_connection.execute("CREATE TABLE bare_loop (run uuid, step int, state text, PRIMARY KEY (run, step))")

    def run(steps: int) -> Stopwatch:
        name = uuid.uuid4()
        with Stopwatch() as timer:
            for step in range(steps):
                db_connection.execute("INSERT INTO bare_loop VALUES (%s, %s, 'intended')", [name, step])
                db_connection.execute("UPDATE bare_loop SET state = 'done' WHERE run = %s AND step = %s", [name, step])
        return timer

    return run


CONTESTANTS: dict[str, Callable[[], Run]] = {
    "engine": make_engine_runner,
    "dbos": make_dbos_runner,
    "dbos-never-twice": partial(make_dbos_runner, 3),
    "celery": make_celery_runner,
    "loop": make_loop_runner,
}


def main(name: str) -> None:
    """Run each step count from stdin until EOF."""
    run = CONTESTANTS[name]()
    output, sys.stdout = sys.stdout, sys.stderr  # keep other output off the result stream
    print("ready", file=output, flush=True)
    for step_count in sys.stdin:
        timer = run(int(step_count))
        print(timer.wall, timer.own, file=output, flush=True)
    output.flush()
    os._exit(0)  # do not wait for background threads


if __name__ == "__main__":
    main(sys.argv[1])
