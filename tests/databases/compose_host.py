"""A Compose project with restore points, which answers a runner's jobs without Docker, and the team that runs it."""

from __future__ import annotations

import base64
import json
import zlib
from copy import deepcopy
from dataclasses import asdict, dataclass, field, replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.databases import reading
from apps.deployments.models import Deployment, Environment
from apps.incidents import lifecycle as incidents
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.providers.models import Runner
from apps.providers.runners.channel import DatabaseChannel
from apps.releases.tracking.host_polling import poll_host_now
from apps.rollbacks.diagnosis import diagnose
from apps.rollbacks.engine import loop
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.point_retention import sync_restore_points
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import (
    DatabasePoint,
    RecoveryOperation,
    RestorePointReport,
    RestorePointSupport,
    RestoreProgress,
)
from rollback_portal.sdk.shared.catalogue import reader
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.runners.records import create_enrolled_runner, set_last_seen
from tests.support.clients import make_api_client

DATABASE = "db:shop"
PLAYBOOK = """
version: 1
slug: only-hosting
name: Only hosting
approvals: {all_of: [technical-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
Tables = dict[str, list[str]]  # the rows of each table


def finish(**data) -> JobResult:
    return JobResult(JobStatus.FINISHED, exit_code=0, data=json.loads(json.dumps(data)))


def build_catalogue(tables: Tables) -> JobResult:
    records = [["engine", ["sqlite"], "", {}], *(["table", ["public", name], "", {}] for name in tables)]
    content = zlib.compress("\n".join(map(json.dumps, records)).encode())
    return finish(query_version=reader.QUERY_VERSION, records=base64.b64encode(content).decode())


@dataclass
class ComposeHost:
    """`failure` makes the next changing job fail.

    It is "capture", or for a restore "staging", "swap", "swap_and_restart" or "recovery", which leave the data
    unchanged, or "start" or "lost_result", which follow the swap.
    """

    tables: Tables = field(default_factory=lambda: {"orders": [], "sessions": []})
    has_points: bool = True
    reads_schema: bool = True
    current: str = ""
    problem: str = ""
    failure: str = ""
    releases: list[dict] = field(default_factory=list)
    report: RestorePointReport = field(default_factory=lambda: RestorePointReport([], None, "", []))
    contents: dict[str, Tables] = field(default_factory=dict)  # by point ID
    changes: list[str] = field(default_factory=list)  # the operations of the changing jobs
    swap_count: int = 0

    def describe(self) -> dict:
        description = {"title": "Shop", "timeout_seconds": 60}
        if self.reads_schema:
            description["databases"] = {DATABASE: {"engine": "postgres"}}
        if self.has_points:
            description["restore_points"] = asdict(RestorePointSupport(DATABASE, 600))
        return description

    def build(self, version: str) -> None:
        created_at = timezone.now().isoformat()
        self.releases.insert(0, {"reference": version, "version": version, "available": True, "created_at": created_at})

    def take_point(self, *, is_safety_copy: bool = False) -> DatabasePoint:
        number, now = len(self.contents) + 1, timezone.now()
        point = DatabasePoint(f"p{number}", now.isoformat(), self.current, f"sum{number}", str(sorted(self.tables)), 1)
        if is_safety_copy:
            point = replace(point, safety_copy_name=f"shop_before_p{number}")
        else:
            point = replace(point, expires_at=(now + timedelta(days=7)).isoformat())
        self.contents[point.id] = deepcopy(self.tables)
        self.report.points.insert(0, point)
        return point

    def run(self, job, attempt=None) -> JobResult:
        arguments = job.arguments
        if not self.has_points and ("point" in arguments or job.operation in list(RecoveryOperation)):
            return JobResult(JobStatus.REJECTED, "The target does not support this operation or its arguments.")
        if not job.read_only:
            assert attempt.permit()
            self.changes.append(job.operation)
        match job.operation:
            case "status":
                self._finish_swap()
                points = {"restore_points": asdict(self.report)} if self.has_points else {}
                status = {"current": self.current, "detail": "", "problem": self.problem, "processes": []}
                return finish(**status, releases=self.releases, **points)
            case "catalogue":
                return build_catalogue(self.tables)
            case RecoveryOperation.READ_POINT_CATALOGUE:
                assert self.reads_schema
                return build_catalogue(self.contents[arguments["point"]])
            case RecoveryOperation.KEEP_POINTS:
                self.report = replace(
                    self.report, good_release=arguments["good_release"], kept_points=arguments["points"]
                )
            case RecoveryOperation.TAKE_POINT if self.failure == "capture":
                return JobResult(JobStatus.REJECTED, "The disk is full.")
            case RecoveryOperation.TAKE_POINT:
                return finish(point=self.take_point().id)
            case RecoveryOperation.RESTORE:
                return self._restore(**arguments)
            case "rollback":
                return self._switch(arguments["release"])
        return finish()

    def restore_locally(self, release: str, point_id: str) -> JobResult:
        """Run the administrator's command on the server."""
        [point], swap = [row for row in self.report.points if row.id == point_id], self.report.last_swap
        previous_restore = swap.select_previous_restore(point_id, release, self.current) if swap else ""
        return self._restore(release, point_id, point.checksum, self.current, previous_restore, "")

    def _finish_swap(self) -> None:
        swap, last_restore = self.report.last_swap, self.report.last_restore
        if swap and self.current and not self.problem:
            finished = replace(swap, is_finished=True)
            last_restore = finished if last_restore == swap else last_restore
            self.report = replace(self.report, last_swap=finished, last_restore=last_restore)

    def _switch(self, release: str) -> JobResult:
        """Unlike the runner, this refuses only the release that ran last on the safety copy."""
        swap = self.report.last_swap
        if swap and not swap.is_finished and self.problem and release == swap.replaced_release != swap.release:
            return JobResult(JobStatus.REJECTED, "An unfinished restore has moved the release's database.")
        self.current, self.problem = release, ""
        return finish()

    def _restore(self, release, point, checksum, live_release, previous_restore, request_id) -> JobResult:
        failure, self.failure, swap = self.failure, "", self.report.last_swap
        if swap and (swap.point, swap.release, swap.previous_restore) == (point, release, previous_restore):
            if swap.awaits_start(self.current):
                return self._start(failure)
            if self.current != release or self.problem:
                return JobResult(JobStatus.REJECTED, "To restore it again, plan a new restore.")
            return finish(restore=asdict(swap))
        source = next((row for row in self.report.points if (row.id, row.checksum) == (point, checksum)), None)
        if source is None or (live_release, previous_restore) != (self.current, swap.safety_copy if swap else ""):
            return JobResult(JobStatus.REJECTED, "The point, the live release or the database has changed.")
        progress = RestoreProgress(point, release, self.current, "", "", False, previous_restore, request_id)
        self.report = replace(self.report, last_restore=progress)
        if failure == "staging":
            return JobResult(JobStatus.REJECTED, "The application and its database were not touched.")
        if failure == "recovery":
            return JobResult(JobStatus.FINISHED, "A restore was interrupted.", exit_code=1, data={"changed": True})
        if failure in ("swap", "swap_and_restart"):
            self.problem = "Service web has exited." if failure == "swap_and_restart" else ""
            data = {"changed": bool(self.problem), "restore": asdict(progress)}
            return JobResult(JobStatus.FINISHED, "The data is unchanged.", exit_code=1, data=data)
        copy = self.take_point(is_safety_copy=True)
        progress = replace(progress, stopped_at=copy.taken_at, safety_copy=copy.id)
        self.report = replace(self.report, last_restore=progress, last_swap=progress)
        self.tables = deepcopy(self.contents[point])
        self.swap_count += 1
        if source.safety_copy_name:
            self.report.points.remove(source)
        return self._start(failure)

    def _start(self, failure: str) -> JobResult:
        self.current = self.report.last_swap.release
        self.problem = "Service web is unhealthy." if failure == "start" else ""
        self._finish_swap()
        if failure == "lost_result":
            return JobResult(JobStatus.SILENT, "The runner stopped responding.")
        progress = asdict(self.report.last_swap)
        if self.problem:
            return JobResult(JobStatus.FINISHED, self.problem, exit_code=1, data={"changed": True, "restore": progress})
        return finish(restore=progress)


@dataclass
class ComposeTeam:
    """`commander` proposes. A rollback needs `lead`, and a restore needs `cto` too."""

    runner: Runner
    commander: Person
    lead: Person
    cto: Person
    host: ComposeHost = field(default_factory=ComposeHost)
    incident: Incident | None = None
    other_hosts: dict[str, ComposeHost] = field(default_factory=dict)  # by the name of their target and environment

    @property
    def environment(self) -> Environment:
        return Environment.objects.get(name="production")

    def get_release(self, version: str) -> Deployment:
        return self.environment.deployments.get(version=version)

    def sync(self) -> None:
        """Do what workers do in the background."""
        targets = {name: host.describe() for name, host in {"shop": self.host, **self.other_hosts}.items()}
        Runner.objects.filter(pk=self.runner.pk).update(inventory={"compose": targets})
        set_last_seen(self.runner, seconds_ago=0)
        for environment in Environment.objects.filter(name__in=["production", *self.other_hosts]):
            poll_host_now(environment, within_seconds=60)
        consume_events()
        reading.read_due()
        sync_restore_points()

    def deploy(self, version: str, *, drops: str = "", takes_point: bool = True, is_good: bool = False) -> None:
        """Run the deploy script, whose migration may drop a table."""
        if takes_point and self.host.current and self.host.has_points:
            self.host.take_point()
        self.host.tables.pop(drops, None)
        self.host.build(version)
        self.host.current = version
        self.sync()
        if is_good:
            self.environment.deployments.filter(version=version).update(good=True)

    def break_production(self, **options) -> None:
        """Deploy v1, then v2 with a migration that v1 cannot run with, and report a failure."""
        self.deploy("v1", is_good=True)
        self.host.tables["orders"].append("before")
        self.deploy("v2", **{"drops": "sessions", **options})
        self.host.tables["orders"].append("after")
        self.declare()

    def mark_bad(self, version: str) -> None:
        self.environment.deployments.filter(version=version).update(good=False)

    def declare(self) -> None:
        environment = self.environment
        fields = {"title": "Checkout fails", "severity": "P1", "service": environment.service}
        self.incident = incidents.declare(
            environment.organisation, by=self.commander, environment=environment, **fields
        )

    def publish(self, text: str):
        draft = playbooks.create_draft(self.runner.organisation, by=SYSTEM, content=text)
        playbooks.publish(draft, by=SYSTEM, comment="For the test")
        return draft

    def post(self, path: str, person: Person | None = None, **body):
        return make_api_client(person or self.commander).post(f"/api/v1{path}", body, content_type="application/json")

    def request_restore(self, person: Person | None = None, **fields):
        body = {"playbook": "only-hosting", "target": "v1", "restore_database": True, **fields}
        return self.post(f"/incidents/{self.incident.pk}/rollbacks", person, **body)

    def propose(self, **fields) -> Rollback:
        return get_run(self.request_restore(**fields))

    def request_undo(self, run: Rollback, person: Person | None = None):
        return self.post(f"/rollbacks/{run.pk}/undo", person)

    def vote(self, run: Rollback, person: Person):
        request = run.approval_request
        ballot = {"plan_hash": run.plan_hash, "accepts": [*request.losses, *request.risks], "confirm": "shop"}
        return self.post(f"/rollbacks/{run.pk}/approvals", person, decision="approve", **ballot)

    def approve_and_run(self, run: Rollback) -> Rollback:
        for person in (self.cto, self.lead):
            self.vote(run, person)
        return self.advance(run)

    def advance(self, run: Rollback) -> Rollback:
        loop.advance(run.pk)
        self.sync()
        return Rollback.objects.get(pk=run.pk)

    def get_next_step(self):
        return diagnose(self.environment, Incident.objects.get(pk=self.incident.pk)).report.next_step


def get_run(response) -> Rollback:
    assert response.status_code == 201, response.text
    return Rollback.objects.get(pk=response.json()["id"])


def create_team(*, is_alone: bool = False) -> ComposeTeam:
    organisation = OrganisationFactory()
    if is_alone:
        people = [PersonFactory(organisation=organisation, roles=["admin", "incident-commander"])] * 3
    else:
        roles = ("incident-commander", "technical-lead", "cto")
        people = [PersonFactory(organisation=organisation, roles=[role]) for role in roles]
    runner = create_enrolled_runner(organisation)
    host = ConnectionFactory(
        organisation=organisation, provider="compose", settings={"target": "shop"}, runner=runner.pk
    )
    service = ServiceFactory(organisation=organisation, slug="shop", name="Shop")
    EnvironmentFactory(service=service, public_url="", connections={"hosting": host})
    team = ComposeTeam(runner, *people)
    team.publish(PLAYBOOK)
    consume_events()
    return team


def connect_host(team: ComposeTeam, monkeypatch) -> ComposeTeam:
    team.host = ComposeHost()
    monkeypatch.setattr(DatabaseChannel, "run", lambda channel, job, attempt=None: team.host.run(job, attempt))
    return team


@pytest.fixture
@shared_rows()
def unconnected_team(transactional_db):
    return create_team()


@pytest.fixture
def team(unconnected_team, fast_engine, monkeypatch):
    return connect_host(unconnected_team, monkeypatch)
