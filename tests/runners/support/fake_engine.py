"""An in-memory Docker Engine and registry. The real `docker compose config`, which needs no Engine, reads the files."""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path

from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.system.masking import Masker
from rollback_portal.runner.system.output import JobOutput
from rollback_portal.runner.targets.job_context import RunningJob

PROJECT_PLACEHOLDER = "<project>"
CONFIG_CACHE: dict[str, tuple[int, str, str]] = {}


@cache
def find_compose() -> str:
    """Return the path of the Compose plugin, or "" if it is not installed."""
    directories = ("/usr/local/lib", "/usr/local/libexec", "/usr/lib", "/usr/libexec")
    paths = [f"{directory}/docker/cli-plugins/docker-compose" for directory in directories]
    return next(filter(os.path.isfile, paths), "")


def compute_digest(text: str) -> str:
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


@dataclass
class FakeEngine:
    """Implements `JobContext` for the runner, and runs the team's commands. An image's content is a version string."""

    directory: Path
    state_directory: Path
    checkout: str = ""  # the version that a build produces
    registry: dict[str, str] = field(default_factory=dict)  # image ID by name
    names: dict[str, str] = field(default_factory=dict)  # the same for local images
    images: dict[str, dict] = field(default_factory=dict)
    containers: dict[str, dict] = field(default_factory=dict)
    clock: datetime = datetime(2026, 1, 1, tzinfo=UTC)
    stderr: str = ""  # of the last Compose command
    endpoint: str = ""
    timeout_seconds: float = 60.0  # of an after_switch command
    hook_runs: list[tuple[str, str]] = field(default_factory=list)  # each a service and its version
    commands: list[str] = field(default_factory=list)  # the runner's Docker subcommands
    has_containerd_store: bool = False  # in which an ID is a digest, and every build has a new one
    logs: dict[str, list[str]] = field(default_factory=dict)  # by container ID

    def push(self, repository: str, version: str, *tags: str) -> str:
        """Publish a version under the tags, and return its digest."""
        image_id = self._create_image(repository, version)
        digest = compute_digest(image_id)
        self.images[image_id]["RepoDigests"] = [f"{repository}@{digest}"]
        self.registry |= dict.fromkeys([f"{repository}@{digest}", *(f"{repository}:{tag}" for tag in tags)], image_id)
        return digest

    def prune(self) -> None:
        """Delete the images that no container uses, as `docker image prune --all` does."""
        used_ids = {container["Image"] for container in self.containers.values()}
        self.names = {name: image_id for name, image_id in self.names.items() if image_id in used_ids}

    def build(self, name: str) -> None:
        """Build the checkout."""
        repository, key = ImageName.parse(name).repository, ImageName.parse(name).key
        image_id = self._create_image(repository, self.checkout)
        if self.has_containerd_store:
            digest = compute_digest(self._tick())
            self.images[digest] = self.images[image_id] | {
                "Id": digest,
                "RepoDigests": [f"{repository}@{digest}"],
                "Manifest": {"digest": image_id},
            }
            image_id = digest
        self._store(key, image_id)

    def pull(self, name: str) -> None:
        key = ImageName.parse(name).key
        image_id = self.registry[key]
        if self.has_containerd_store:
            image = self.images[image_id]
            image_id = ImageName.parse(image["RepoDigests"][0]).digest
            self.images[image_id] = image | {"Id": image_id, "Config": {}}  # which changes the content hash
        self._store(key, image_id)

    def get_version(self, service: str) -> str:
        return self.images[self.containers[service]["Image"]]["Version"]

    def compose(self, arguments: list[str], environment: dict[str, str]) -> None:
        """Run `pull` or `up` as Compose does. Fails the test if Compose would fail."""
        position = next(index for index, word in enumerate(arguments) if word in ("pull", "up"))
        options, (command, *rest) = arguments[:position], arguments[position:]
        selected = [word for word in rest if not word.startswith("-")]
        exit_code, stdout, self.stderr = self._read_config(
            [*options, "config", "--format=json", *selected], environment
        )
        assert exit_code == 0, self.stderr
        config = json.loads(stdout)
        for service in selected or config["services"]:
            definition = config["services"][service]
            name = definition.get("image") or f"{config['name']}-{service}"
            key, policy = ImageName.parse(name).key, definition.get("pull_policy")
            is_missing, may_pull = key not in self.names, "--pull=never" not in rest and policy != "never"
            if "build" in definition:
                if command == "up" and "--no-build" not in rest and ("--build" in rest or policy == "build"):
                    assert "@" not in name, "a build's tag cannot have a digest"
                    self.build(name)
            elif may_pull and (is_missing or policy == "always" or (command == "pull" and policy != "missing")):
                self.pull(name)
            if command == "up":
                self._start(config["name"], service, definition, name, options)
                if definition.get("pre_start") and "--no-start" not in rest:
                    self.hook_runs.append((service, self.get_version(service)))

    def run(self, argv, directory, environment, *, capture=False):
        command, *arguments = argv[1:]
        self.commands.append(command)
        exit_code, stdout, stderr = 0, "", ""
        if command == "compose" and "config" in arguments:
            exit_code, stdout, stderr = self._read_config(arguments, environment)
        elif command == "compose":
            self.compose(arguments, environment)
        elif command == "context":
            stdout = self.endpoint
        elif command == "ps":
            stdout = "\n".join(self.containers)
        elif command == "images":
            stdout = "\n".join(f"{image_id} {name}" for name, image_id in self.names.items())
        elif command in ("container", "image"):
            objects = self.containers if command == "container" else self.images
            stdout = json.dumps([objects[name] for name in arguments[1:] if name in objects])
        elif command in ("network", "volume"):
            stdout = "[]"
        elif command == "pull" and arguments[-1] in self.registry:
            self.pull(arguments[-1])
        elif command == "pull":
            exit_code, stderr = 1, "manifest unknown"
        elif command == "tag":
            self.names[ImageName.parse(arguments[1]).key] = arguments[0]
        else:
            assert command == "rmi", argv
            del self.names[arguments[0]]
        return JobResult(JobStatus.FINISHED, "", exit_code, stderr, {"stdout": stdout})

    def run_privately(self, argv, directory, environment, secrets):
        """Run an after_switch command as a real process."""
        job = RunningJob(
            self.state_directory, Masker([]), JobOutput(), lambda: "", time.monotonic(), self.timeout_seconds
        )
        return job.run_privately(argv, directory, environment, secrets)

    def capture_combined(self, argv, directory, environment):
        _docker, command, _timestamps, tail, container_id = argv
        self.commands.append(command)
        lines = self.logs.get(container_id, [])[-int(tail.removeprefix("--tail=")) :]
        stdout = "".join(f"2026-01-01T00:00:00.000000000Z {line}\n" for line in lines)
        return JobResult(JobStatus.FINISHED, exit_code=0, data={"stdout": stdout})

    def log(self, line):
        pass

    def mask(self, text):
        return text

    def _tick(self) -> str:
        self.clock += timedelta(hours=1)
        return self.clock.isoformat()

    def _create_image(self, repository: str, version: str) -> str:
        image_id = compute_digest(f"{repository} {version}")
        details = {"Id": image_id, "Created": self._tick(), "Version": version, "RootFS": {"Layers": [image_id]}}
        self.images.setdefault(image_id, details)
        return image_id

    def _store(self, key: str, image_id: str) -> None:
        self.names |= dict.fromkeys([key, image_id, *self.images[image_id].get("RepoDigests", [])], image_id)

    def _start(self, project: str, service: str, definition: dict, name: str, options: list[str]) -> None:
        env_files = [str(self.directory / word.partition("=")[2]) for word in options if word.startswith("--env-file=")]
        files = [str(self.directory / word.partition("=")[2]) for word in options if word.startswith("--file=")]
        labels = {
            "project": project,
            "service": service,
            "project.config_files": ",".join(files),
            "project.environment_file": ",".join(env_files),
        }
        now = self._tick()
        bindings = {}
        for port in definition.get("ports", ()):
            host = {"HostIp": port.get("host_ip", ""), "HostPort": port.get("published", "")}
            bindings.setdefault(f"{port['target']}/{port['protocol']}", []).append(host)
        self.containers[service] = {
            "Id": service,
            "Image": self.names[ImageName.parse(name).key],
            "ImageManifestDescriptor": self.images[self.names[ImageName.parse(name).key]].get("Manifest"),
            "Created": now,
            "RestartCount": 0,
            "HostConfig": {"RestartPolicy": {"Name": "always"}, "PortBindings": bindings},
            "Mounts": [],
            "State": {"Status": "running", "ExitCode": 0, "StartedAt": now, "Health": {"Status": "healthy"}},
            "Config": {
                "Image": name,
                "Env": [f"{key}={value}" for key, value in definition.get("environment", {}).items()],
                "Cmd": [word.replace("$$", "$") for word in definition.get("command") or ()],
                "Healthcheck": definition.get("healthcheck"),
                "ExposedPorts": {f"{port}/tcp": {} for port in definition.get("expose", ())},
                "Labels": {f"com.docker.compose.{key}": value for key, value in labels.items()},
            },
        }

    def _read_config(self, arguments: list[str], environment: dict[str, str]) -> tuple[int, str, str]:
        """Run Compose, unless it has already seen the same input in this or another test's directory."""
        temporary_files = {f"--file={path}": path.read_text() for path in self.state_directory.glob("tmp*.yaml")}
        files = {str(path): path.read_text() for path in self.directory.rglob("*") if path.is_file()}
        key = json.dumps([[temporary_files.get(word, word) for word in arguments], environment, files], sort_keys=True)
        key = key.replace(str(self.directory), PROJECT_PLACEHOLDER)
        if key not in CONFIG_CACHE:
            command = [find_compose(), *arguments]
            environment = environment | {"GOGC": "off", "GOMAXPROCS": "1"}  # Compose starts faster
            result = subprocess.run(command, cwd=self.directory, env=environment, capture_output=True, text=True)
            stdout = result.stdout.replace(str(self.directory), PROJECT_PLACEHOLDER)
            CONFIG_CACHE[key] = (result.returncode, stdout, result.stderr)
        exit_code, stdout, stderr = CONFIG_CACHE[key]
        return exit_code, stdout.replace(PROJECT_PLACEHOLDER, str(self.directory)), stderr
