"""Adds faults that a rollback does not cure, and records what the portal could know about them."""

from __future__ import annotations

import base64
import json
import zlib
from dataclasses import dataclass, field
from itertools import takewhile

from rollback_portal.sdk.runners import Job, JobAttempt, JobResult, JobStatus, RunnerStatus
from rollback_portal.sdk.shared.catalogue.reader import QUERY_VERSION
from tests.story_model import server
from tests.story_model.model import MIN_EVIDENCE_SECONDS, Model, Release

INVENTORY = server.INVENTORY | {"postgres": {"shop": {"title": "Shop"}}}
COLUMN_COUNT = 20  # each breaking migration drops one


@dataclass
class BreakingMigration:
    number: int
    release_number: int  # of the release that it belongs to, which may not have been deployed
    oldest_working_build: int
    applied_at: int
    reported_at: int | None = None
    reverted_at: int | None = None

    @property
    def id(self) -> str:
        return f"{self.number:04d}_drop_column"

    @property
    def column(self) -> str:
        return f"legacy_{self.number:02d}"

    def is_applied(self, at: int) -> bool:
        return self.applied_at <= at and (self.reverted_at is None or at < self.reverted_at)


@dataclass(frozen=True)
class JudgedSwitch:
    """A switch that the portal made, with the facts of that moment."""

    at: int
    target: Release
    error_percent_before: int
    error_percent_after: int  # without a stale proxy, which no one could foresee
    evidence: str  # why the portal should have expected no improvement, or ""


@dataclass
class CommanderModel(Model):
    migrations: list[BreakingMigration] = field(default_factory=list)
    flag_error_percent: int = 0  # the flag service is shared, so a faulty flag affects every release
    is_proxy_stale: bool = False  # it still sends requests to the replaced release's address
    strands_proxy: bool = False  # at the portal's next switch
    is_database_connected: bool = False
    schema_read_times: list[int] = field(default_factory=list)
    judged_switches: list[JudgedSwitch] = field(default_factory=list)
    missed_remedy: str = ""  # a known one that the primary buttons did not lead to

    def put_live(self, release: Release) -> None:
        super().put_live(release)
        self.is_proxy_stale = False

    def get_error_percent(self, release: Release, at: int) -> int:
        return 100 if self.list_breaking_migrations(release, at) else release.error_percent

    def list_breaking_migrations(self, release: Release, at: int) -> list[BreakingMigration]:
        return [row for row in self.migrations if row.is_applied(at) and release.build < row.oldest_working_build]

    @property
    def error_percent(self) -> int:
        return 100 if self.is_proxy_stale else max(super().error_percent, self.flag_error_percent)

    @property
    def is_healthy(self) -> bool:
        return not self.error_percent

    def is_known(self, migration: BreakingMigration) -> bool:
        """Return whether it was reported, or the portal read the schema while the site worked and again after it."""
        working_times = {state.at for state in self.history if not state.error_percent}
        has_baseline = any(at <= migration.applied_at and at in working_times for at in self.schema_read_times)
        is_observed = has_baseline and self.schema_read_times[-1] > migration.applied_at
        return migration.reported_at is not None or is_observed

    def find_evidence_against(self, target: Release) -> str:
        """Return why the portal should expect a switch to the target not to help now, or ""."""
        for migration in self.list_breaking_migrations(target, self.now):
            if self.is_known(migration):
                return f"it knew of {migration.id}"
            if self._count_failing_seconds(target, since=migration.applied_at) >= MIN_EVIDENCE_SECONDS:
                return f"it had seen {target.version} fail on this schema"
        if target.error_percent and self._count_failing_seconds(target, since=0) >= MIN_EVIDENCE_SECONDS:
            return f"it had seen {target.version} fail"
        if self.flag_error_percent and self.live.reused_build is not None:
            return f"it knew that {self.live.version} only added a flag"
        if self.healthy_seconds >= MIN_EVIDENCE_SECONDS:
            return "it had seen the site recover"
        return ""

    def find_known_remedy(self) -> str:
        """Return what would end the failure, if the portal has every reason to expect that, or ""."""
        if self.database_outage or self.is_proxy_stale:
            return ""
        if self.flag_error_percent:
            return "" if self.live.reused_build is None else f"{self.live.version} only added a flag"
        for release in reversed(self.releases[: self.live.number]):
            is_in_doubt = any(release.build < row.release_number for row in self.migrations)
            # The portal cannot see a flag being turned off, so a later failure of the same build counts against it.
            same_build = [row for row in self.releases[release.number :] if row.build == release.build]
            has_worked = all(self._was_last_seen_working(row) for row in same_build)
            if not is_in_doubt and not self.is_faulty(release, self.now) and has_worked:
                return f"{release.version} works"
        return ""

    def _was_last_seen_working(self, release: Release) -> bool:
        """A release that a rollback replaced or skipped does not count, because someone has decided against it."""
        periods = self._list_live_periods(release)
        if not periods:
            return False
        clean_states = list(takewhile(lambda state: not state.error_percent, reversed(periods[-1])))
        is_rejected = any(state.release.number < release.number for state in self.list_states(periods[-1][-1].at))
        return (
            bool(clean_states) and clean_states[0].at - clean_states[-1].at >= MIN_EVIDENCE_SECONDS and not is_rejected
        )

    def _count_failing_seconds(self, release: Release, *, since: int) -> int:
        states = (state for state in self.list_states(since) if state.release == release)
        times = [state.at for state in states if state.error_percent and not state.database_outage]
        return times[-1] - times[0] if times else 0


class CommanderServer(server.Server):
    """Also serves the database's schema, and judges each switch."""

    model: CommanderModel

    def get_status(self) -> RunnerStatus:
        return RunnerStatus(self.runner_id, "", None, INVENTORY)

    def run(self, job: Job, attempt: JobAttempt | None = None) -> JobResult:
        model = self.model
        if job.operation == "catalogue":
            model.schema_read_times.append(model.now)
            return JobResult(JobStatus.FINISHED, exit_code=0, data=self._build_catalogue())
        if job.operation != "rollback":
            return super().run(job, attempt)
        target = model.get_release(job.arguments["release"])
        percent_before, evidence = model.error_percent, model.find_evidence_against(target)
        result = super().run(job, attempt)
        if result.status is JobStatus.FINISHED:
            switch = JudgedSwitch(model.now, target, percent_before, model.error_percent, evidence)
            if not model.database_outage:  # which hides what the switch did
                model.judged_switches.append(switch)
            model.is_proxy_stale, model.strands_proxy = model.strands_proxy, False
        return result

    def _build_catalogue(self) -> dict[str, object]:
        dropped = {row.column for row in self.model.migrations if row.is_applied(self.model.now)}
        columns = {f"legacy_{number:02d}" for number in range(COLUMN_COUNT)} - dropped
        records = [
            ["table", ["public", "orders"], "", {}],
            *(["column", ["public", "orders", name], "", {"type": "text"}] for name in sorted(columns)),
        ]
        content = "\n".join(map(json.dumps, records)).encode()
        return {"query_version": QUERY_VERSION, "records": base64.b64encode(zlib.compress(content)).decode()}
