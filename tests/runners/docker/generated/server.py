"""A server on which a team deploys a generated project with Compose, and the runner rolls it back."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.config.loading import Configuration
from rollback_portal.runner.local.target import ListedRelease, LocalPlan, LocalTarget
from rollback_portal.runner.protocol import Job, JobKind, JobResult
from rollback_portal.runner.system.output import JobOutput
from tests.runners.docker.generated.containers import Snapshot, fetch_page, inspect_containers
from tests.runners.docker.generated.images import THIRD_PARTY_IMAGES
from tests.runners.docker.generated.projects import UPLOADS_PATH, Mount, Project, Release
from tests.runners.docker.host import TeamProject
from tests.support.waiting import wait_until


@dataclass(frozen=True)
class RecordingTarget(LocalTarget):
    """Keeps each job's result, which is what the portal would receive."""

    results: list[JobResult] = field(default_factory=list)

    def _run(
        self, job: Job, output: JobOutput, get_stop_reason: Callable[[], str], timeout_seconds: float | None = None
    ) -> JobResult:
        self.results.append(super()._run(job, output, get_stop_reason, timeout_seconds))
        return self.results[-1]


@dataclass(frozen=True)
class Plan:
    """What an approver reads. `warnings` includes the `risks`."""

    switch: LocalPlan
    risks: Sequence[str]
    warnings: Sequence[str]

    @property
    def lines(self) -> Sequence[str]:
        return self.switch.changes

    @property
    def restores_configuration(self) -> bool:
        return "restore_configuration" in self.switch.arguments


def mentions(lines: Sequence[str], *terms: object) -> bool:
    """Return whether one of the lines has all the terms as whole words."""
    patterns = [rf"(?<![\w-]){re.escape(str(term))}(?![\w-])" for term in terms if term != ""]
    return any(all(re.search(pattern, line) for pattern in patterns) for line in lines)


class Server:
    """`image_ids` has the engine's imported images by name, and is shared between projects."""

    def __init__(self, project: Project, shell: TeamProject, image_ids: dict[str, str]) -> None:
        self.project, self.shell, self.image_ids = project, shell, image_ids
        self.team_files: dict[str, str] = {}
        table = {"directory": str(shell.directory), "set": shell.variables, "health_timeout_seconds": 30}
        if project.has_confirmed_roles:
            table["roles"] = project.roles
        configuration = Configuration({(JobKind.COMPOSE, "shop"): parse_target("shop", table)})
        state_directory = shell.directory.parent / "state"
        state_directory.mkdir(mode=0o700)
        self.runner = RecordingTarget(configuration, state_directory, JobKind.COMPOSE, "shop")

    def get_image_id(self, release: Release) -> str:
        return self.image_ids[self.project.build_image(release).name]

    def write_files(self, files: Mapping[str, str]) -> None:
        """Write the files that the team has changed, as `git pull` does."""
        for name, text in files.items():
            if self.team_files.get(name) != text:
                path = self.shell.directory / name
                path.parent.mkdir(exist_ok=True)
                path.write_text(text)
        self.team_files |= files

    def deploy(self, release: Release) -> Snapshot:
        """Deploy the release with Compose, check that it works, and let a visitor upload a file."""
        files = self.project.build_files(release)
        images = [image for image in THIRD_PARTY_IMAGES if image.name not in self.image_ids]
        if (image := self.project.build_image(release)).name not in self.image_ids:
            images.append(image)
        for image in images:
            self.image_ids[image.name] = image.import_into(self.shell)
        self.write_files(files)
        options = [f"--scale={service}={count}" for service, count in release.scales.items()]
        if self.project.code is Mount.IMAGE_VOLUME:  # the container would otherwise keep the previous release's code
            options.append("--renew-anon-volumes")
        snapshot = self.up("--remove-orphans", *options)
        self.wait_for_site(snapshot, release)
        if self.project.uploads is not Mount.NONE:
            for container in snapshot["web"]:
                container.get_path(f"{UPLOADS_PATH}/photo-{release.version}.jpg").write_text("photo")
        return snapshot

    def up(self, *options: str) -> Snapshot:
        """Run `docker compose up`, and wait for the health checks and the job. `--wait` fails when a job exits."""
        self.shell.docker("compose", "up", "--detach", *options)

        def has_settled(snapshot: Snapshot) -> bool:
            is_starting = any(container.health == "starting" for container in snapshot["web"])
            return not is_starting and not any(container.is_running for container in snapshot.get("task", ()))

        return wait_until(self.inspect, interval=0.5, condition=has_settled, description="the containers to start")

    def inspect(self) -> Snapshot:
        return inspect_containers(self.shell)

    def wait_for_site(self, snapshot: Snapshot, release: Release) -> None:
        """Wait until every published port serves the release."""
        ports = [port for container in snapshot[self.project.entry_service] for port in container.published_ports]
        wait_until(
            lambda: {fetch_page(self.shell.engine.pid, port) for port in ports},
            timeout=10,
            interval=0.2,
            condition=lambda pages: pages == {release.version},
            description=f"the site to serve {release.version} on {ports}",
        )

    def plan(self, release: ListedRelease, *, restore_configuration: bool = False) -> Plan:
        switch = self.runner.plan_switch(release, restore_configuration=restore_configuration)
        data = self.runner.results[-1].data
        risks = [*data["risks"], *data["mismatches"]]
        print("The plan:", *switch.changes, sep="\n  ")
        return Plan(switch, risks, [*risks, *(text for level, text in data["notes"] if level != "ok")])

    def switch(self, plan: LocalPlan) -> JobResult:
        return self.runner.switch(plan, JobOutput(), lambda: "")

    def read_runner_edits(self) -> dict[str, str]:
        """Return the text of each project file that the runner has created or changed."""
        texts = {path.name: path.read_text() for path in self.shell.directory.iterdir() if path.is_file()}
        return {name: text for name, text in texts.items() if text != self.team_files.get(name)}

    def clean_up(self) -> None:
        """Remove the containers, networks and volumes, and the tags that the runner added."""
        if container_ids := self.shell.docker("ps", "--all", "--quiet").split():
            self.shell.docker("rm", "--force", "--volumes", *container_ids)
        self.shell.docker("network", "prune", "--force")
        if volumes := self.shell.docker("volume", "ls", "--quiet").split():
            self.shell.docker("volume", "rm", *volumes)
        names = self.shell.docker("images", "--filter=dangling=false", "--format={{.Repository}}:{{.Tag}}").split()
        if tags := set(names) - self.image_ids.keys():
            self.shell.docker("rmi", *tags)
