"""Knows how many rows there were before a release: from the database's own history, or counted from time to time.

What is counted is what the published playbooks compare. Between two counts the database rests at least twenty times as
long as the last one took.

Claim (a short transaction) → count (no transaction) → store.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from django.db import connection, transaction

from apps.deployments.models import EnvironmentConnection
from apps.playbooks.definition.placeholders import names_in_value
from apps.playbooks.definition.playbook import Check, CheckStep
from apps.playbooks.library import published_in
from apps.providers import registry
from apps.providers.connections import credentials
from apps.providers.connections.credentials import KeysMissing, SealBroken
from apps.providers.models import Connection
from apps.rollbacks.models import Rollback, RowCount
from apps.rollbacks.planning.approved_plan import PlannedStep, request_digest
from apps.timeline.clock import database_now
from rollback_portal.sdk.capabilities.backups import History
from rollback_portal.sdk.check_support import unreadable
from rollback_portal.sdk.contract import Access, Call, CheckResult
from rollback_portal.sdk.declarations import COMPARING

EVERY = timedelta(minutes=15)
RESTS_TIMES = 20  # as long as the last count took
MIGRATES_WITHIN = timedelta(minutes=5)  # so long before a release goes live its migrations may have run
LIMITS = frozenset(parameter.name for parameter in COMPARING)


@dataclass(frozen=True)
class Counted:
    """What stood in the database at a time before a release."""

    counts: Mapping[str, int]
    at: str
    release: str


def before_release(run: Rollback, planned: PlannedStep, access: Access) -> Counted | None:
    """Return what was there before the release that the run takes back; None where nobody knows.

    A database that keeps its history is asked; else it is the newest of our own counts. Call it in no transaction.
    """
    release = run.previous
    if release is None:
        return None
    if isinstance(planned.provider, History):
        at = release.deployed_at - MIGRATES_WITHIN
        told = planned.provider.counted_at(access, planned.question, at)
        if told and told.counts:
            return Counted(told.counts, at.isoformat(timespec="seconds"), release.version)
    question = _question(planned.said["connection"]["id"], planned.question)
    rows = RowCount.objects.filter(environment_id=run.environment_id, question=question, counts__isnull=False)
    found = rows.filter(counted_at__lt=release.deployed_at).order_by("-counted_at").first()
    if found is None or found.counts is None:
        return None
    return Counted(found.counts, found.counted_at.isoformat(timespec="seconds"), release.version)


def count_due() -> int:
    """Count what is due in every production environment; return how many counts were tried."""
    due = [claimed for use, calls in _compared() for call in calls if (claimed := _claim(use, call))]
    for row, used, call in due:
        _count(row, used, call)
    return len(due)


def _compared() -> Iterator[tuple[EnvironmentConnection, list[Call]]]:
    """Yield the connections of production that can count, each with what the playbooks compare through it."""
    counting = {one.slug: {check.name for check in one.checks if check.counts} for one in registry.providers()}
    able = [slug for slug, names in counting.items() if names]
    uses = EnvironmentConnection.objects.filter(connection__provider__in=able)
    asked: dict[Any, list[Check]] = {}
    for use in uses.select_related("environment", "connection"):
        if not use.environment.is_production:
            continue
        organisation = use.organisation_id
        if organisation not in asked:
            asked[organisation] = list(_checks(organisation))
        names = counting[use.connection.provider]
        yield use, _calls(one for one in asked[organisation] if one.role == use.role and one.name in names)


def _checks(organisation_id: Any) -> Iterator[Check]:
    for one in published_in(organisation_id):
        yield from (step.check for step in one.definition.steps if isinstance(step, CheckStep) and step.check.use)


def _calls(checks: Iterable[Check]) -> list[Call]:
    """Return each question once. One with placeholders can be asked only in a run."""
    asked = [Call(one.name, dict(one.parameters)) for one in checks if not list(names_in_value(one.parameters))]
    return list({_question("", call): call for call in asked}.values())


def _question(connection_id: str, call: Call) -> str:
    """Return the same text for the same question to the same database, whatever its limits are."""
    plain = {name: value for name, value in call.parameters.items() if name not in LIMITS}
    return f"{connection_id}:{request_digest(Call(call.action, plain))}"


def _claim(use: EnvironmentConnection, call: Call) -> tuple[RowCount, Connection, Call] | None:
    """Write that it is counted now, unless it was not long ago: one process makes the count."""
    question, now = _question(str(use.connection_id), call), database_now()
    with transaction.atomic():
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_advisory_xact_lock(hashtext('row-count'), hashtext(%s))", [question])
        mine = RowCount.objects.filter(environment_id=use.environment_id, question=question)
        if mine.filter(next_at__gt=now).exists():
            return None
        row = RowCount.objects.create(
            organisation_id=use.organisation_id, environment_id=use.environment_id, question=question,
            counted_at=now, next_at=now + EVERY,
        )  # fmt: skip
    return row, use.connection, call


def _count(row: RowCount, used: Connection, call: Call) -> None:
    told, now = _ask(used, call), database_now()
    row.counts = dict(told.counts) or None
    row.next_at = now + max(EVERY, RESTS_TIMES * (now - row.counted_at))
    row.counted_at = now
    row.save(update_fields=["counts", "counted_at", "next_at"])


def _ask(used: Connection, call: Call) -> CheckResult:
    try:
        return registry.provider(used.provider).examine(credentials.access(used), call)
    except (SealBroken, KeysMissing) as broken:
        return unreadable(str(broken))
