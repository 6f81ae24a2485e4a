"""Suggests times for a point-in-time restore, from the stored reads of the database's schema. Calls no provider.

A pipeline migrates before it deploys, so the time of a release does not show when its migrations ran.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from django.utils import timezone

from apps.databases.evidence import Database, list_databases
from apps.databases.observed_changes import ObservedChange, group_series, list_observed_changes
from apps.databases.setup import NEON_PROVIDER
from apps.databases.sources import get_database_key
from apps.deployments.models import Deployment, Environment
from apps.providers.models import Connection
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks.planning.schema_changes import MAX_LISTED_NAMES
from rollback_portal.sdk.capabilities.choices import Choice
from rollback_portal.sdk.durations import format_duration
from rollback_portal.text import join_names

EVENT_MARGIN = timedelta(minutes=1)
MAX_READ_AGE = timedelta(days=30)  # the longest restore window of Neon and Supabase
MAX_SUGGESTED_READS = 3


@dataclass(frozen=True)
class SchemaHistory:
    """What was observed of the database that a connection restores.

    `series` are its changes, oldest first, as `group_series` groups them. `recent_series` are those that ended after
    the previous release, and so may belong to the live one.
    """

    was_read: bool
    is_read_indirectly: bool = False  # through another connection, which may point to another database
    series: Sequence[Sequence[ObservedChange]] = ()
    recent_series: Sequence[Sequence[ObservedChange]] = ()

    @property
    def unchanged_until(self) -> datetime | None:
        """The last read without the latest changes, if they are recent. Any later time may include them."""
        return self.recent_series[-1][0].previous_read_at if self.recent_series else None

    @property
    def caveat(self) -> str:
        """What the reads do not show, or ""."""
        if not self.was_read:
            return "This database’s schema has not been read, so any time may include a migration."
        sentences = []
        if not self.recent_series:
            sentences.append("No schema change was seen since the previous release, but a migration may have run.")
        if self.series and self.is_read_indirectly:
            sentences.append("Check that the Data (read-only) connection, which read the schema, uses this branch.")
        return " ".join(sentences)


def load_schema_history(environment: Environment, connection: Connection) -> SchemaHistory:
    """Return the observed changes of the database that the environment's `connection` restores."""
    database = _find_database(environment, connection)
    if database is None or database.read_at is None:
        return SchemaHistory(was_read=False)
    series = group_series(list_observed_changes(database))
    previous = _find_previous_release(environment.live) if environment.live else None
    return SchemaHistory(
        was_read=True,
        is_read_indirectly=connection.provider == NEON_PROVIDER,
        series=series,
        recent_series=[row for row in series if previous is None or row[-1].observed_at > previous.released_at],
    )


def list_restore_times(
    history: SchemaHistory, live: Deployment | None, incident_started_at: datetime | None, *, shows_names: bool
) -> list[Choice]:
    """Return the last read before each series of changes, latest first, then times that say nothing of the schema.

    Planning checks the provider's restore window.
    """
    choices = []
    for changes in reversed(history.series[-MAX_SUGGESTED_READS:]):
        read_at = changes[0].previous_read_at
        if timezone.now() - read_at > MAX_READ_AGE:
            break
        subject = f"the change to {_format_objects(changes)}" if shows_names else "a change"
        detail = f"Schema last read without {subject}, seen {format_duration(changes[0].observed_at - read_at)} later"
        if changes in history.recent_series[1:]:  # a slow migration can split one deployment's changes
            detail += ". It already had an earlier change."
        choices.append(_build_choice(read_at, detail))
    if incident_started_at:
        choices.append(_build_choice(incident_started_at - EVENT_MARGIN, "A minute before the incident’s start time"))
    if live and not live.migrations and not history.recent_series:
        choices.append(_build_choice(live.released_at - EVENT_MARGIN, f"A minute before {live.version} was released"))
    choices_by_value: dict[str, Choice] = {}
    for choice in choices:
        choices_by_value.setdefault(choice.value, choice)
    return list(choices_by_value.values())


def _find_database(environment: Environment, connection: Connection) -> Database | None:
    """Return the connection's own database or, for Neon, the one that an SQL connection reads on its behalf."""
    databases = [database for database in list_databases(environment.pk) if not database.hosted_name]
    if connection.provider == NEON_PROVIDER:
        return next(iter(databases), None)  # Neon has the database role, which leaves one role for a readable one
    key = get_database_key(connection)
    return next((database for database in databases if database.key == key), None)


def _find_previous_release(live: Deployment) -> Deployment | None:
    """Return the latest deployment of other code before the live one."""
    earlier = Deployment.objects.filter(environment=live.environment_id, deployed_at__lt=live.deployed_at)
    is_same_code = ReleaseIdentity.from_deployment(live).build_same_code_filter()
    return earlier.exclude(is_same_code).order_by("-deployed_at").first()


def _build_choice(time: datetime, detail: str) -> Choice:
    # Providers restore to a whole second. Round down, because a migration can commit right after a read has begun.
    time = time.astimezone(UTC).replace(microsecond=0)
    return Choice(f"{time:%Y-%m-%dT%H:%M:%SZ}", detail=detail, timestamp=time)


def _format_objects(changes: Sequence[ObservedChange]) -> str:
    """Name the first changed objects, worst first. Their total is unknown, because a change stores only a few."""
    worst_first = sorted(changes, key=lambda change: not change.may_break)
    names = list(dict.fromkeys(name for change in worst_first for name in change.names))
    return join_names([*names[:MAX_LISTED_NAMES], "others"] if len(names) > MAX_LISTED_NAMES else names)
