"""The runner, and its targets: a background worker on a private Docker Engine, or a site that the runner requests."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.acceptance.client import PortalApi
from tests.benchmarks.faulty_releases.portal import ENVIRONMENT, download
from tests.compose.engine import PrivateEngine, run_daemon
from tests.compose.shell import read_tail, run
from tests.runners.docker.host import TeamProject
from tests.support.waiting import wait_until

WORKING_SCRIPT = "trap exit TERM; while /busybox touch /shared/heartbeat; do /busybox sleep 2; done"
CRASHING_SCRIPT = "/busybox sleep 5; exit 1"


@dataclass(frozen=True)
class WorkerProject:
    """A Compose project. Its `web` container idles, because visitors cannot reach the engine's network namespace."""

    project: TeamProject
    provider = "compose"

    @classmethod
    def create(cls, engine: PrivateEngine, directory: Path) -> WorkerProject:
        (directory / "shared").mkdir(parents=True)
        return cls(TeamProject(engine, directory))

    @property
    def heartbeat_path(self) -> Path:
        """The file that the worker touches while it processes orders."""
        return self.project.directory / "shared" / "heartbeat"

    def deploy(self, version: str, *, crashes: bool, migration_seconds: int = 0) -> None:
        """Start the version, which returns once its migration job has finished."""
        image = f"{self.project.directory.name}:{version}"
        self.project.import_image(image, version)
        web = {"image": image, "network_mode": "host", "restart": "unless-stopped"}
        migrate = {**web, "restart": "no", "entrypoint": ["/busybox", "sleep", str(migration_seconds)]}
        web["depends_on"] = {"migrate": {"condition": "service_completed_successfully"}}
        entrypoint = ["/busybox", "sh", "-c", CRASHING_SCRIPT if crashes else WORKING_SCRIPT]
        worker = {**web, "entrypoint": entrypoint, "volumes": [f"{self.heartbeat_path.parent}:/shared"]}
        self.project.write_services(web=web, worker=worker, migrate=migrate)
        self.project.docker("compose", "up", "--detach")

    def format_settings(self) -> str:
        return f'directory = "{self.project.directory}"\nset = {{DOCKER_HOST = "{self.project.engine.docker_host}"}}\n'


@dataclass(frozen=True)
class ScriptTarget:
    """A site on the runner's loopback. `releases_path` lists its versions, oldest first."""

    url: str
    releases_path: Path
    provider = "script"

    def deploy(self, version: str) -> None:
        with self.releases_path.open("a") as releases:
            print(version, file=releases)

    def format_settings(self) -> str:
        return (
            f'url = "{self.url}"\n'
            f'list = ["/usr/bin/sort", "-r", "{self.releases_path}"]\n'
            f'current = ["/usr/bin/tail", "-n1", "{self.releases_path}"]\n'
            'rollback = ["/usr/bin/false", "{release}"]\n'
        )


RunnerTarget = WorkerProject | ScriptTarget


@contextmanager
def run_runner(api: PortalApi, targets: Mapping[str, RunnerTarget], directory: Path) -> Iterator[dict[str, str]]:
    """Download, enrol and run a runner for the services' targets. Yield their hosting connection IDs by service."""
    environments = [f"{name}/{ENVIRONMENT}" for name in targets]
    runner = api.post("/runners", {"name": "docker-host", "environments": environments}).expect_status(201)
    zipapp_path = download(api, "runner.pyz", directory)
    config_path, log_path = directory / "runner.toml", directory / "runner.log"
    config_path.touch(0o600)
    config_path.write_text(
        "".join(f"[{target.provider}.{name}]\n{target.format_settings()}" for name, target in targets.items())
    )
    command, state_option = [sys.executable, "-I", "-S", str(zipapp_path)], f"--state-dir={directory / 'runner'}"
    run([*command, "enrol", f"--url={api.url}", state_option], stdin=runner["enrolment_token"])
    with run_daemon([*command, "run", f"--config={config_path}", state_option], log_path) as process:
        wait_until(lambda: "Connected to" in log_path.read_text() or process.poll() is not None)
        assert process.poll() is None, read_tail(log_path)
        connection_ids = {}
        for name, target in targets.items():
            connection = {
                "name": name,
                "provider": target.provider,
                "runner": runner["id"],
                "settings": {"target": name},
            }
            connection_ids[name] = api.post("/connections", connection).expect_status(201)["id"]
        yield connection_ids
