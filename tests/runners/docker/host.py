"""A server with its own Docker Engine and network namespace, and the Compose projects of a team on it."""

from __future__ import annotations

import ctypes
import io
import json
import shutil
import socket
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tests.compose.engine import PrivateEngine
from tests.compose.shell import run
from tests.support.waiting import wait_until

CLONE_NEWNET = 0x40000000
# Serves its version on $PORT, if that is set.
START_COMMAND = '[ -z "$PORT" ] || /busybox httpd -p "$PORT" -h /www; trap exit TERM; /busybox sleep 9999 & wait'
ENTRYPOINT = ["/busybox", "sh", "-c", START_COMMAND]
HEALTH_CHECK = {"test": ["CMD", "/busybox", "test", "!", "-e", "/broken"], "interval": "200ms", "retries": 2}


def build_layer(version: str, *, is_healthy: bool = True, extra_files: dict[str, bytes] | None = None) -> bytes:
    """Return the root filesystem of the application, as a tar archive."""
    files = {"busybox": Path(shutil.which("busybox")).read_bytes(), "www/index.html": version.encode()}
    files |= extra_files or {}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in (files if is_healthy else {**files, "broken": b""}).items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(content), 0o755
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def build_service(image: str | None, **fields: object) -> dict[str, object]:
    """Return the definition of a service with a health check."""
    return {**({"image": image} if image else {}), "network_mode": "host", "healthcheck": HEALTH_CHECK, **fields}


def build_job(image: str | None, **fields: object) -> dict[str, object]:
    """Return the definition of a one-off service."""
    return build_service(image, entrypoint=["/busybox", "true"], healthcheck={"disable": True}, **fields)


def listen_in_namespace(pid: int, ip_address: str, port: int = 0) -> socket.socket:
    """Return a listening socket in the network namespace of a process that the test started."""

    def listen() -> socket.socket:  # a namespace applies to one thread
        with open(f"/proc/{pid}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns failed")
        return socket.create_server((ip_address, port))

    with ThreadPoolExecutor(1) as executor:
        return executor.submit(listen).result()


@dataclass(frozen=True)
class TeamProject:
    """A Compose project, operated as its team does from a shell."""

    engine: PrivateEngine
    directory: Path

    @property
    def variables(self) -> dict[str, str]:
        """The environment of the Docker CLI."""
        return dict(self.engine.client_variables)

    def format_settings(self, **variables: str) -> str:
        """Return the lines of a runner's `[compose.NAME]` table that select the project, its engine and its CLI."""
        assignments = ", ".join(f"{name} = {json.dumps(value)}" for name, value in (self.variables | variables).items())
        return f'directory = "{self.directory}"\nset = {{{assignments}}}\n'

    def docker(self, *arguments: str) -> str:
        """Run the Docker CLI in the project's directory."""
        return run(["env", f"--chdir={self.directory}", "docker", *arguments], env=self.variables).strip()

    def import_image(
        self, name: str, version: str, *, is_healthy: bool = True, port: int = 0, files: dict[str, bytes] | None = None
    ) -> None:
        """Create a local image, which exposes `port` if one is given."""
        changes = [f"--change=ENTRYPOINT {json.dumps(ENTRYPOINT)}", *([f"--change=EXPOSE {port}"] if port else [])]
        command = ["docker", "import", *changes, "-", name]
        layer = build_layer(version, is_healthy=is_healthy, extra_files=files)
        subprocess.run(command, input=layer, env=self.variables, capture_output=True, check=True)

    def write_services(self, file_name: str = "compose.yaml", **services: dict[str, object]) -> None:
        """Write a Compose file."""
        (self.directory / file_name).write_text(json.dumps({"services": services}, indent=2))

    def up(self, *options: str) -> None:
        """Run a plain `docker compose up`, and wait until the containers are healthy."""
        self.docker("compose", *options, "up", "--detach", "--wait")

    def build_and_start(self, version: str) -> None:
        """Check out a version, run `docker compose up --build`, and wait until `web` and `worker` are healthy."""
        dockerfile = self.directory / "Dockerfile"
        if not dockerfile.exists():
            self.import_image("base:1", "base")
            dockerfile.write_text("FROM base:1\nCOPY index.html /www/\n")
        (self.directory / "index.html").write_text(version)
        self._start("--build")

    def import_and_start(self, version: str, name: str) -> None:
        """Leave the server as `build_and_start` does, without the cost of a build."""
        self.import_image(name, version)
        self._start("--no-build")

    def _start(self, build_option: str) -> None:
        self.docker("compose", "up", "--detach", build_option)  # `--wait` fails if a one-off service exits
        wait_until(lambda: not self.docker("ps", "--quiet", "--filter=health=starting"), interval=0.5)

    def list_versions(self) -> set[str]:
        """Return the versions in all containers of `web` and `worker`."""
        container_ids = self.docker("compose", "ps", "--all", "--quiet", "web", "worker").split()
        return {self.docker("exec", container, "/busybox", "cat", "/www/index.html") for container in container_ids}

    def get_version(self, service: str = "web") -> str:
        """Return the version of the application in a running container."""
        return self.docker("exec", f"{self.directory.name}-{service}-1", "/busybox", "cat", "/www/index.html")
