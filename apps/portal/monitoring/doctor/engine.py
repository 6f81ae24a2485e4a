"""Checks of the workers, their background tasks and the freezes that stop them."""

from __future__ import annotations

from collections.abc import Iterator

from apps.checks.probe_interval import measure_intervals
from apps.core.clock import format_timestamp
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from apps.portal.monitoring.engine_status import EngineStatus
from apps.rollbacks.engine import restore_guard, shared_settings, task_health
from apps.rollbacks.engine.self_test import WorkerStatus
from apps.rollbacks.engine.worker import get_live_workers
from apps.timeline.models import FailedEvent
from rollback_portal.distribution import format_command

WORKER_PROBLEMS = {
    WorkerStatus.STARTING: "has not finished its first self-test.",
    WorkerStatus.STUCK: "has a heartbeat, but its execution threads are stuck or all busy.",
    WorkerStatus.SCHEMA_EPOCH_MISMATCH: "has the wrong schema epoch. Run the version that migrated the database.",
    WorkerStatus.DISK_FULL: "cannot write, because the database disk is full. Free up space on the database server.",
    WorkerStatus.FAILED: "failed its self-test. The error is in the worker's log.",
}


def check_freezes(status: EngineStatus) -> Iterator[Finding]:
    if status.restore_freeze_count:
        slugs = restore_guard.get_restore_freezes().values_list("organisation__slug", flat=True)
        organisations = ", ".join(sorted(set(slugs)))
        yield Finding(
            ERROR,
            f"Rollbacks are frozen after a database restore or failover in: {organisations}. Compare recent runs "
            f"with your providers, then lift the freeze in the portal or with `{format_command('portal unfreeze')} "
            "--all`.",
        )
    if status.user_freeze_count:
        yield Finding(
            WARNING, f"Rollback freezes set by users: {status.user_freeze_count}. Runs in their scope will wait."
        )
    if not status.restore_freeze_count and not status.user_freeze_count:
        yield Finding(OK, "Rollbacks are not frozen.")


def check_workers(status: EngineStatus) -> Iterator[Finding]:
    """Report the workers' self-tests. A failing worker is an error only if no other worker is healthy."""
    if not status.workers:
        yield Finding(
            ERROR,
            "No worker heartbeat in the last 15 seconds. Approved rollbacks will not run until you start a worker.",
        )
    healthy_count = status.healthy_worker_count
    if healthy_count:
        noun = "worker" if healthy_count == 1 else "workers"
        yield Finding(
            OK, f"{healthy_count} {noun} running. The self-test passed {status.self_test_age_seconds:.0f}s ago."
        )
    problem_level = WARNING if healthy_count else ERROR
    for worker, worker_status in status.workers.items():
        if worker_status != WorkerStatus.OK:
            machine, _, _ = worker.owner.partition("|")  # the owner ID starts with the machine's name
            yield Finding(problem_level, f"A worker on {machine} {WORKER_PROBLEMS[worker_status]}")


def check_periodic_tasks(status: EngineStatus) -> Iterator[Finding]:
    """Report the periodic tasks that keep failing.

    A task that fails only on some of its items is a warning, not an error, because it still processes the others.
    """
    failing_tasks = task_health.list_failing_tasks(status.workers)
    for task in failing_tasks:
        summary = f"The periodic task “{task.name}” has been failing since {task.since} with {task.error_type}"
        if task.item:  # the oldest failing item; empty if the whole task fails
            yield Finding(
                WARNING,
                f"{summary}. Failing items: {task.failure_count}. Search the worker's log for the oldest, "
                f"“{task.item}”.",
            )
        else:
            yield Finding(ERROR, f"{summary}. The error is in the worker's log.")
    if status.workers and not failing_tasks:
        yield Finding(OK, "No periodic task is failing.")


def check_event_handlers() -> Iterator[Finding]:
    """Report each handler that has failed events. It still handles the other events."""
    failures = list(FailedEvent.objects.order_by("handler", "first_failed_at").distinct("handler"))
    for oldest in failures:
        yield Finding(
            WARNING,
            f"The event handler “{oldest.handler}” has been failing since {format_timestamp(oldest.first_failed_at)} "
            f"with {oldest.error_type}. Events awaiting a retry: "
            f"{FailedEvent.objects.filter(handler=oldest.handler).count()}. Search the logs for the oldest, "
            f"{oldest.event_id}.",
        )
    if not failures:
        yield Finding(OK, "No event handler is failing.")


def check_probe_rate() -> Iterator[Finding]:
    """Check that the external probe runs at its configured interval."""
    rates = list(measure_intervals().values())
    slow_rates = [rate for rate in rates if not rate.is_on_schedule]
    if slow_rates:
        worst = max(slow_rates, key=lambda rate: rate.actual_seconds / rate.configured_seconds)
        yield Finding(
            WARNING,
            f"Synthetic checks are behind schedule in {len(slow_rates)} of {len(rates)} environments (worst: "
            f"every {worst.actual_seconds:.0f}s instead of every {worst.configured_seconds:.0f}s). Start "
            "another worker or increase the check interval.",
        )
    elif rates:
        yield Finding(OK, "Synthetic checks are on schedule.")


def check_worker_settings() -> Iterator[Finding]:
    mismatches_by_machine = shared_settings.find_mismatches(list(get_live_workers()))
    for machine, names in mismatches_by_machine.items():
        yield Finding(
            WARNING,
            f"Settings on worker {machine} differ from this machine: {', '.join(names)}. Use the same values "
            "on all machines.",
        )
