"""Polls hosting providers every few seconds, so that changes made there are detected within 30 seconds.

A provider with a tight rate limit is polled less often; see `quota`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import partial
from uuid import UUID

from django.db.models import QuerySet

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_batch, process_each
from apps.deployments.models import POLL_INTERVAL, Environment
from apps.providers.models import Connection
from apps.releases.tracking import poll_schedule
from apps.releases.tracking.host import TIMEOUT_SECONDS, HostReport, fetch_host_report, fetch_live_report
from apps.releases.tracking.live_sync import (
    apply_host_report,
    is_report_unchanged,
    refresh_host_timestamps,
)
from apps.releases.tracking.pin_sync import get_pending_pin_reference

DUE_FIELD = "next_poll_at"
BATCH_WINDOW_SECONDS = 2.0  # reports that arrive within it are saved together
MAX_CONCURRENT_POLLS = 64  # each connection has at most one request in flight
FETCH_FULL_REPORT = partial(fetch_host_report, within_seconds=20.0, refresh=True)


@dataclass(frozen=True)
class PendingPoll:
    """A request to a hosting provider, and the environments that share its response, by id."""

    future: Future[HostReport | None]
    environments: dict[UUID, Environment] = field(default_factory=dict)
    is_full: bool = False  # it also lists the deployments


def poll_host_now(environment: Environment, *, within_seconds: float = TIMEOUT_SECONDS) -> Environment:
    """Poll the provider, waiting at most `within_seconds`, and return the environment with its live release updated.

    Must run outside a transaction. Without a provider or a response, the live release is unchanged.
    """
    report = fetch_host_report(environment, within_seconds=within_seconds, refresh=True)
    return apply_host_report(environment, report) if report else environment


def get_due_environments() -> QuerySet[Environment]:
    """Return the environments that are due for a poll."""
    return poll_schedule.get_due(DUE_FIELD)


@periodic_task("poll hosting providers", interval_seconds=2, due=[get_due_environments])
def poll_due() -> int:
    """Poll the hosting provider of every environment that is due, and return the number of environments.

    Requests run in threads, so that a slow provider does not hold up the others. Concurrent workers share the work.
    """
    polls: dict[UUID | None, PendingPoll] = {}  # the requests in flight, by hosting connection ID (None if absent)
    claimed_count = 0
    with ThreadPoolExecutor(MAX_CONCURRENT_POLLS, thread_name_prefix="hosts") as executor:
        while True:
            environments = poll_schedule.claim_due(DUE_FIELD, POLL_INTERVAL)
            process_each(environments, partial(_start_poll, polls=polls, executor=executor), lease=POLL_INTERVAL)
            claimed_count += len(environments)
            # Wait briefly, to save responses in batches. Slower ones are picked up by a later iteration.
            wait([poll.future for poll in polls.values()], timeout=BATCH_WINDOW_SECONDS)
            polls = _save_finished(polls, executor)
            if not polls and len(environments) < poll_schedule.BATCH_SIZE:  # more may be due after a full batch
                return claimed_count


def handle_webhook(sender: object, *, connection: Connection, **_: object) -> None:
    """Make the connection's environments due for a poll, in the transaction that accepts the webhook."""
    environments = Environment.objects.filter(connections__role="hosting", connections__connection=connection)
    Environment.objects.filter(pk__in=environments.values("pk")).update(next_poll_at=None)


def _start_poll(environment: Environment, polls: dict[UUID | None, PendingPoll], executor: ThreadPoolExecutor) -> None:
    """Add the environment to its connection's poll, starting one if none is in flight."""
    connection_id = poll_schedule.get_connection_id(environment)
    if connection_id not in polls:
        polls[connection_id] = PendingPoll(executor.submit(fetch_live_report, environment))
    polls[connection_id].environments.setdefault(environment.pk, environment)


def _save_finished(
    polls: Mapping[UUID | None, PendingPoll], executor: ThreadPoolExecutor
) -> dict[UUID | None, PendingPoll]:
    """Save the hosting reports that have arrived. Return the polls in flight, including any follow-ups started here.

    Polls are keyed by hosting connection ID, which is None for environments without one.
    """
    pending = {connection_id: poll for connection_id, poll in polls.items() if not poll.future.done()}
    unchanged_reports: dict[UUID, HostReport] = {}  # by environment ID; these need only a bulk timestamp update

    def save_poll(connection_id: UUID | None) -> None:
        """Apply a finished poll's report to its environments, or add a follow-up to `pending` if it lacks details."""
        poll = polls[connection_id]
        report = poll.future.result()
        if report is None:
            return
        environments = poll.environments.values()
        changed = [environment for environment in environments if not is_report_unchanged(environment, report)]
        if not poll.is_full and any(_has_unknown_release(environment, report) for environment in changed):
            # Only a full report has the new release's commit, author and time. The environments share one
            # connection, so any of them can fetch it.
            future = executor.submit(FETCH_FULL_REPORT, changed[0])
            pending[connection_id] = PendingPoll(future, poll.environments, is_full=True)
            return
        for environment in environments:
            if environment not in changed:
                unchanged_reports[environment.pk] = report
        process_each(changed, partial(apply_host_report, report=report), lease=POLL_INTERVAL)

    def refresh_unchanged(environment_ids: Sequence[UUID]) -> None:
        refresh_host_timestamps({pk: unchanged_reports[pk] for pk in environment_ids})

    finished_ids = [connection_id for connection_id in polls if connection_id not in pending]
    process_each(finished_ids, save_poll, lease=POLL_INTERVAL)
    process_batch(list(unchanged_reports), refresh_unchanged, lease=POLL_INTERVAL)
    return pending


def _has_unknown_release(environment: Environment, report: HostReport) -> bool:
    """Return True if a release that is live or about to be has not yet appeared in the provider's deployment list."""
    if report.live is None:
        return False
    if report.live.deployments:  # the report already includes the details
        return False
    rollout_target = report.live.moving_to
    rollback_target = get_pending_pin_reference(report)  # set while the provider is switching traffic back
    references = {report.live.served_reference, rollout_target, rollback_target}  # the provider's deployment IDs
    references.discard("")  # there may be no rollout or rollback in progress
    # Once the provider has confirmed a deployment, its details are stored.
    confirmed_count = environment.deployments.filter(reference__in=references, confirmed=True).count()
    return confirmed_count < len(references)
