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
from tests.hosting.servers import find_program
from tests.runners.docker.generated.containers import Snapshot, inspect_containers
from tests.runners.docker.generated.images import THIRD_PARTY_IMAGES
from tests.runners.docker.generated.nginx import NGINX_IMAGE, STATIC_PATH, build_nginx_image
from tests.runners.docker.generated.projects import (
    UPLOADS_PATH,
    WEB_STATIC_PATH,
    AfterSwitch,
    Mount,
    Project,
    Proxy,
    Release,
)
from tests.runners.docker.generated.visits import Site, Visit
from tests.runners.docker.host import TeamProject
from tests.support.waiting import wait_until

AFTER_SWITCH_SCRIPT = "finish-deployment"
# A plan may call a volume by its name in the Compose file, by Docker's name, or by a path at which it is mounted.
STATIC_VOLUME_NAMES = ("collected", "shop_collected", STATIC_PATH, WEB_STATIC_PATH)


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
    """What an approver reads. `warnings` includes the `risks`, which come from the project's releases."""

    switch: LocalPlan
    risks: Sequence[str]
    warnings: Sequence[str]

    @property
    def lines(self) -> Sequence[str]:
        return self.switch.changes

    @property
    def restores_configuration(self) -> bool:
        return "restore_configuration" in self.switch.arguments

    @property
    def command_risks(self) -> list[str]:
        """The risks that are added to the preflight's result when the target has an `after_switch` command."""
        warnings = [line.removeprefix("Warning: ") for line in self.lines if line.startswith("Warning: ")]
        return [warning for warning in warnings if warning not in self.warnings]

    @property
    def warns_about_proxy(self) -> bool:
        # The list of unconfirmed roles names every service, including `db`. Changed settings are checked separately.
        notes = [line for line in self.warnings if line not in self.risks]
        other_subjects = ("db", "ports", "environment")
        return mentions([line for line in notes if not any(mentions([line], term) for term in other_subjects)], "proxy")

    @property
    def static_file_warnings(self) -> list[str]:
        return [line for line in self.warnings if any(mentions([line], name) for name in STATIC_VOLUME_NAMES)]

    @property
    def container_risks(self) -> list[str]:
        """The risks other than static files, which are judged by what users get."""
        return [risk for risk in self.risks if risk not in self.static_file_warnings]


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
        if project.after_switch is not AfterSwitch.NONE:
            script = shell.directory.parent / AFTER_SWITCH_SCRIPT
            script.write_text(project.build_after_switch_script())
            script.chmod(0o755)
            table["after_switch"] = [str(script)]
        if project.after_switch is AfterSwitch.CHANGES_NO_DATA:
            table["after_switch_changes_data"] = False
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

    def import_images(self, release: Release) -> None:
        """Import the images that the release needs and the engine lacks."""
        names = {service["image"] for service in self.project.build_services(release).values()}
        names |= {"agent:3", "agent:5"}  # for `occupy_address` and the undeployed edit
        images = [self.project.build_image(release), *(image for image in THIRD_PARTY_IMAGES if image.name in names)]
        if NGINX_IMAGE in names - self.image_ids.keys():
            images.append(build_nginx_image(find_program("nginx")))
        for image in images:
            if image.name not in self.image_ids:
                self.image_ids[image.name] = image.import_into(self.shell)

    def occupy_address(self) -> str:
        """Start a container on the first address of the project's network, and return its ID."""
        self.import_images(self.project.target)
        labels = ("--label=com.docker.compose.project=shop", "--label=com.docker.compose.network=default")
        self.shell.docker("network", "create", *labels, "shop_default")
        return self.shell.docker("run", "--detach", "--network=shop_default", "agent:3")

    def deploy(self, release: Release) -> Snapshot:
        """Deploy the release with the team's script, check that it works, and let a visitor upload a file."""
        self.import_images(release)
        self.write_files(self.project.build_files(release))
        snapshot = self._run_team_script(release.scales)
        self.wait_for_site(snapshot, release)
        if self.project.uploads is not Mount.NONE:
            for container in snapshot["web"]:
                container.get_path(f"{UPLOADS_PATH}/photo-{release.version}.jpg").write_text("photo")
        return snapshot

    def deploy_old_tag(self) -> Snapshot:
        """Roll back without the runner: discard its edits, and run the team's script with the target's tag."""
        project = self.project
        for name in self.read_runner_edits():
            (self.shell.directory / name).unlink()
            self.team_files.pop(name, None)
        files = project.build_files(project.bad, with_undeployed_edit=project.has_undeployed_edit)
        for name in ("compose.yaml", ".env"):
            files[name] = files[name].replace(project.bad.version, project.target.version)
        self.write_files(files)
        snapshot = self._run_team_script(project.bad.scales)
        self.wait_for_site(snapshot, project.target)
        return snapshot

    def _run_team_script(self, scales: Mapping[str, int]) -> Snapshot:
        options = [f"--scale={service}={count}" for service, count in scales.items()]
        if self.project.code is Mount.IMAGE_VOLUME:  # the container would otherwise keep the previous release's code
            options.append("--renew-anon-volumes")
        return self.up("--remove-orphans", *options)

    def up(self, *options: str) -> Snapshot:
        """Run `docker compose up`, wait for the health checks and the jobs, and reload nginx."""
        self.shell.docker("compose", "up", "--detach", *options)  # `--wait` fails when a job exits

        def has_settled(snapshot: Snapshot) -> bool:
            is_starting = any(container.health == "starting" for container in snapshot["web"])
            jobs = [*snapshot.get("task", ()), *snapshot.get("setup", ())]
            return not is_starting and not any(container.is_running for container in jobs)

        snapshot = wait_until(self.inspect, interval=0.5, condition=has_settled, description="the containers to start")
        self.reload_proxy()
        return snapshot

    def reload_proxy(self) -> None:
        if self.project.proxy is not Proxy.NONE:
            self.shell.docker("exec", "shop-proxy-1", "timeout", "30", "reload")

    def inspect(self) -> Snapshot:
        return inspect_containers(self.shell)

    def get_site(self, snapshot: Snapshot) -> Site:
        ports = [port for container in snapshot[self.project.entry_service] for port in container.published_ports]
        return Site(self.shell.engine.pid, ports if self.project.proxy is Proxy.NONE else ports * len(snapshot["web"]))

    def wait_for_site(self, snapshot: Snapshot, release: Release) -> None:
        """Wait until every published port serves the release."""
        site = self.get_site(snapshot)
        wait_until(
            lambda: site.fetch("/"),
            timeout=10,
            interval=0.2,
            condition=lambda pages: pages == {release.version},
            description=f"the site to serve {release.version} on {site.ports}",
        )

    def visit(self, snapshot: Snapshot) -> Visit:
        return self.get_site(snapshot).visit(has_worker="worker" in snapshot)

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
