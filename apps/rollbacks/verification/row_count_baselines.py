"""Provides row counts from before a release, using the database's history or periodic counts.

It counts what the published playbooks compare. The interval between two counts is at least twenty times the duration of
the last one.

Claim (a short transaction) → count (no transaction) → store.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, timedelta
from functools import cache, partial
from operator import attrgetter
from typing import NamedTuple
from uuid import UUID

from django.db import connection, transaction

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import IDLE_INTERVAL, EnvironmentConnection
from apps.playbooks.definition import Check, CheckStep, iter_nested_names
from apps.playbooks.library import list_published
from apps.providers import registry
from apps.providers.connections import DecryptionError, EncryptionKeysError, load_config
from apps.providers.models import Connection
from apps.rollbacks.models import ReleaseBaseline, Rollback, RowCount
from apps.rollbacks.planning.approved_plan import PlannedStep, hash_request
from rollback_portal.sdk.capabilities.backups import SupportsHistoricalCounts
from rollback_portal.sdk.check_support import unknown_result
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig, Provider
from rollback_portal.sdk.declarations import ROW_COUNT_PARAMETERS

COUNT_INTERVAL = timedelta(minutes=15)
COOLDOWN_FACTOR = 20  # times the last count's duration
MIGRATION_LEAD_TIME = timedelta(minutes=5)  # migrations may run this long before a release is live
THRESHOLD_PARAMETERS = frozenset(parameter.name for parameter in ROW_COUNT_PARAMETERS)


def get_release_baseline(run: Rollback, planned_step: PlannedStep, access: ConnectionConfig) -> ReleaseBaseline | None:
    """Return the row counts from before the release being rolled back, or None if they are unknown.

    Uses the database's history if it has one, otherwise the latest stored count. Call outside a transaction.
    """
    release = run.previous
    if release is None:
        return None
    if isinstance(planned_step.provider, SupportsHistoricalCounts):
        baseline_at = release.deployed_at - MIGRATION_LEAD_TIME  # its migrations may have run before it went live
        # Ask the database how many rows it had at that time.
        check_result = planned_step.provider.counted_at(access, planned_step.check_call, baseline_at)
        if check_result and check_result.counts:
            return _build_baseline(check_result.counts, baseline_at, release.version)
    query_key = _build_query_key(planned_step.spec["connection"]["id"], planned_step.check_call)
    row_counts = RowCount.objects.filter(environment_id=run.environment_id, query_key=query_key, counts__isnull=False)
    latest_count = row_counts.filter(counted_at__lt=release.deployed_at).order_by("-counted_at").first()
    if latest_count is None or latest_count.counts is None:  # the second test only narrows the type
        return None
    return _build_baseline(latest_count.counts, latest_count.counted_at, release.version)


def _build_baseline(counts: Mapping[str, int], counted_at: datetime, version: str) -> ReleaseBaseline:
    return {"counts": dict(counts), "at": counted_at.isoformat(timespec="seconds"), "release": version}


class CountClaim(NamedTuple):
    """A count that this process has claimed, and the row for its result."""

    row: RowCount
    db_connection: Connection
    call: ActionCall
    interval: timedelta


@periodic_task("count production rows", interval_seconds=60)
def run_due_counts() -> int:
    """Count the table rows in production databases that are due for it. Return the number of queries attempted.

    After a later rollback, playbook checks compare with these numbers to detect lost data.
    """
    counting_providers = [provider.slug for provider in registry.list_providers() if _get_count_check_names(provider)]
    bindings = EnvironmentConnection.objects.filter(
        connection__provider__in=counting_providers, environment__archived_at=None
    ).select_related("environment", "connection")
    list_checks = cache(_list_provider_checks)  # once per organisation and pass
    return sum(process_each(bindings, partial(_run_counts, list_checks=list_checks)))


def _run_counts(environment_link: EnvironmentConnection, list_checks: Callable[[UUID], list[Check]]) -> int:
    """Run the due row count queries on one environment's database connection. Return how many were attempted."""
    if not environment_link.environment.is_production:
        return 0
    count_check_names = _get_count_check_names(registry.get_provider(environment_link.connection.provider))
    checks = list_checks(environment_link.organisation_id)
    count_checks = [
        check for check in checks if check.role == environment_link.role and check.name in count_check_names
    ]
    claims = []
    for call in _build_unique_calls(count_checks):
        claim = _claim_count(environment_link, call)  # None if it is not due
        if claim:
            claims.append(claim)
    # Each claim postpones its query by COUNT_INTERVAL, so `lease` keeps a failure on record for that long.
    process_each(claims, _count_and_store, key=attrgetter("row.environment_id", "row.query_key"), lease=COUNT_INTERVAL)
    return len(claims)


def _get_count_check_names(provider: Provider) -> set[str]:
    return {check.name for check in provider.checks if check.counts}


def _list_provider_checks(organisation_id: UUID) -> list[Check]:
    steps = [step for playbook in list_published(organisation_id) for step in playbook.definition.steps]
    return [step.check for step in steps if isinstance(step, CheckStep) and step.check.use]


def _build_unique_calls(checks: Iterable[Check]) -> list[ActionCall]:
    """Return each distinct call once. Checks with placeholders are skipped, as they need a run's values."""
    calls_by_key = {}
    for check in checks:
        placeholders = list(iter_nested_names(check.parameters))
        if not placeholders:
            call = ActionCall(check.name, dict(check.parameters))
            query_key = _build_query_key(connection_id="", call=call)  # all calls use the same connection
            calls_by_key[query_key] = call
    return list(calls_by_key.values())


def _build_query_key(connection_id: str, call: ActionCall) -> str:
    """Return a key that identifies a query on a database, ignoring its thresholds."""
    query_parameters = {name: value for name, value in call.parameters.items() if name not in THRESHOLD_PARAMETERS}
    return f"{connection_id}:{hash_request(ActionCall(call.action, query_parameters))}"


def _claim_count(binding: EnvironmentConnection, call: ActionCall) -> CountClaim | None:
    """Reserve a row count query for this process, or return None if it is not due.

    The reservation is a RowCount without a result yet. Other processes see its `next_at` and skip the query.
    """
    query_key = _build_query_key(str(binding.connection_id), call)
    interval = COUNT_INTERVAL if binding.environment.monitoring.is_continuous else IDLE_INTERVAL
    now = database_now()
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_advisory_xact_lock(hashtext('row-count'), hashtext(%s))", [query_key])
        previous_counts = RowCount.objects.filter(environment_id=binding.environment_id, query_key=query_key)
        if previous_counts.filter(next_at__gt=now).exists():
            return None
        row = RowCount.objects.create(
            organisation_id=binding.organisation_id,
            environment_id=binding.environment_id,
            query_key=query_key,
            counted_at=now,
            next_at=now + interval,
        )
    return CountClaim(row, binding.connection, call, interval)


def _count_and_store(claim: CountClaim) -> None:
    """Run the row count query, store its result and schedule the next run, which is later if this one was slow."""
    row = claim.row
    check_result = _run_count(claim.db_connection, claim.call)
    now = database_now()
    claimed_at = row.counted_at  # until the result is stored below
    elapsed = now - claimed_at
    row.counts = dict(check_result.counts) or None
    row.next_at = now + max(claim.interval, COOLDOWN_FACTOR * elapsed)
    row.counted_at = now
    row.save(update_fields=["counts", "counted_at", "next_at"])


def _run_count(db_connection: Connection, call: ActionCall) -> CheckResult:
    try:
        return registry.get_provider(db_connection.provider).run_check(load_config(db_connection), call)
    except (DecryptionError, EncryptionKeysError) as error:
        return unknown_result(str(error))
