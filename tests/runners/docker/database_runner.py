"""A runner that finds and reads databases in the test's own process."""

import base64
import zlib
from dataclasses import asdict

from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.databases.discovery import discover_databases
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.targets.job_context import RunningJob
from rollback_portal.sdk.shared.catalogue import reader


class Runner:
    """Finds a project's databases and reads them, as after a yes in the installer."""

    def __init__(self, project, **roles):
        self.table = {"directory": str(project.directory), "set": project.variables, "roles": roles}
        self.table["project"] = project.directory.name
        self.context = RunningJob(project.directory.parent, Masker([]), JobOutput(), str, 0, float("inf"))

    def discover(self):
        return discover_databases(Project(parse_target("shop", self.table).settings, self.context))

    def read(self, database):
        target = parse_target("shop", {**self.table, "databases": [asdict(database)]})
        job = Job(JobKind.COMPOSE, "shop", "catalogue", {"database": database.id})
        return target.prepare(job).execute(self.context)

    def list_migrations(self, database):
        records = zlib.decompress(base64.b64decode(self.read(database).data["records"])).decode().splitlines()
        return [entry for history in reader.parse_records(records).histories for entry in history.entries]
