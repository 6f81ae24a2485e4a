"""Hosts behind a runner. The runner's targets are real; the processes that they would start are not."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime

from apps.accounts.models import Organisation
from apps.providers.connections import credentials
from apps.providers.models import Connection
from apps.providers.runners.lifecycle import create_runner
from apps.timeline.audit_log import SYSTEM
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.targets.job_context import RunningJob
from tests.providers.factories import ConnectionFactory
from tests.release_model.hosts.base import Host, HostContext
from tests.release_model.journal import Build
from tests.runners.in_process import InProcessRunner


def build_process_result(stdout: str = "", exit_code: int = 0) -> JobResult:
    return JobResult(JobStatus.FINISHED, exit_code=exit_code, data={"stdout": stdout})


class OwnServer(Host):
    """A server with one executable, which `run_process` simulates."""

    provider: str
    executable_name: str

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.fails_to_start = False
        self.executable = context.directory / self.executable_name
        self.executable.touch(0o755)
        state_directory = context.directory / "state"
        state_directory.mkdir()
        self.runner = InProcessRunner(state_directory)
        context.monkeypatch.setattr(credentials, "DatabaseChannel", lambda connection, **options: self.runner)
        context.monkeypatch.setattr(
            RunningJob, "run", lambda job, argv, directory, variables, **options: self.run_process(argv[1:], variables)
        )

    @abstractmethod
    def build_configuration(self) -> str:
        """Return the text of runner.toml."""

    @abstractmethod
    def run_process(self, arguments: Sequence[str], variables: Mapping[str, str]) -> JobResult:
        """Do what the executable would."""

    def connect(self, organisation: Organisation) -> Connection:
        runner, _ = create_runner(organisation, by=SYSTEM, name="web-1", environments=["production"])
        self.runner.runner_id = str(runner.pk)
        self.runner.configure(self.build_configuration())
        runner.inventory = self.runner.get_status().inventory
        runner.save(update_fields=["inventory"])
        return ConnectionFactory(
            organisation=organisation, provider=self.provider, settings={"target": "shop"}, runner=runner.pk
        )

    def break_rollbacks(self) -> None:
        self.fails_to_start = True


class ReleaseFolders(OwnServer):
    """A script that moves a symlink and restarts the service. If the restart fails, it leaves the symlink moved."""

    provider, executable_name = "script", "release-folders.sh"
    shows_version = True
    shows_commit = True
    fails_halfway = True

    def __init__(self, context: HostContext) -> None:
        super().__init__(context)
        self.folders: dict[str, Build] = {}
        self.symlink = self.running_folder = ""

    def build_configuration(self) -> str:
        return f"""
            [script.shop]
            list = ["{self.executable}", "list"]
            current = ["{self.executable}", "current"]
            rollback = ["{self.executable}", "rollback", "{{release}}"]
        """

    def run_process(self, arguments: Sequence[str], variables: Mapping[str, str]) -> JobResult:
        if arguments[0] == "list":
            lines = [f"{name}\t{build.version}\t\t{build.commit}" for name, build in reversed(self.folders.items())]
            return build_process_result("\n".join(lines))
        if arguments[0] == "current":
            return build_process_result(self.symlink)
        self.symlink = arguments[1]
        if self.fails_to_start:
            return build_process_result(exit_code=1)
        self.restart()
        return build_process_result()

    def deploy(self, build: Build) -> None:
        self.symlink = f"{datetime.now(UTC):%Y%m%d%H%M%S}"
        self.folders[self.symlink] = build
        self.restart()

    def roll_back(self, build: Build) -> None:
        self.symlink = self.get_reference(build)
        self.restart()

    def restart(self) -> None:
        self.running_folder = self.symlink

    def get_serving(self) -> Build:
        return self.folders[self.running_folder]

    def get_reference(self, build: Build) -> str:
        return next(name for name, candidate in self.folders.items() if candidate == build)

    def repair(self) -> None:
        self.fails_to_start = False
        self.symlink = self.running_folder
