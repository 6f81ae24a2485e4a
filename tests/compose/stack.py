"""A throwaway Compose project made from the repository's docker-compose.yml, with its own secrets and volumes."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.terminal import LauncherError, print_message, timed_step
from tests.compose.shell import run
from tests.free_ports import DELAYED_BIND_PORTS, find_free_port

START_TIMEOUT_SECONDS = 300
SIMULATORS_HOST = "simulators:9000"  # on the Compose network; see override.yml
# Compose prefers the shell's variables to the env file, so the caller's portal settings must not be inherited.
INHERITED_VARIABLES = {"PATH", "HOME", "TMPDIR", "XDG_RUNTIME_DIR"}
INHERITED_PREFIXES = ("DOCKER_", "BUILDX_", "BUILDKIT_")


class Stack:
    """Runs Compose commands for one project. `stand_ins` replaces base images, by stage name."""

    def __init__(self, project: str, directory: Path, stand_ins: Mapping[str, str]) -> None:
        self.directory, self.image = directory, f"{project}-portal"
        self.web_port, self.simulators_port, self.tls_port = (
            find_free_port(DELAYED_BIND_PORTS[offset::3]) for offset in range(3)
        )
        self.url = f"http://localhost:{self.web_port}"
        self._env_file = _generate_secrets(directory)
        self._env = {
            name: value
            for name, value in os.environ.items()
            if name in INHERITED_VARIABLES or name.startswith(INHERITED_PREFIXES)
        }
        files = [ROOT / "docker-compose.yml", Path(__file__).with_name("override.yml")]
        if stand_ins:
            files.append(_write_stand_in_override(directory, stand_ins))
        self._command = [
            *find_compose(),
            *(f"--project-name={project}", f"--env-file={self._env_file}"),
            *(f"--file={path}" for path in files),
        ]
        self.configure(
            PORTAL_IMAGE=self.image,
            PORTAL_PORT=self.web_port,
            SIMULATORS_PORT=self.simulators_port,
            TLS_PORT=self.tls_port,
            OUTBOUND_ALLOW=SIMULATORS_HOST,
        )

    def configure(self, **variables: object) -> None:
        """Append settings to the project's env file. They take effect at the next `start()`."""
        with self._env_file.open("a") as env_file:
            env_file.writelines(f"{name}={value}\n" for name, value in variables.items())

    def compose(self, *arguments: str, stdin: str = "") -> str:
        """Run a Compose command and return its stdout. Raises LauncherError if it fails."""
        return run([*self._command, *arguments], env=self._env, stdin=stdin)

    def start(self, *options: str) -> None:
        """Start or update the services, and wait until their health checks pass."""
        self.compose("up", *options, "--detach", "--wait", f"--wait-timeout={START_TIMEOUT_SECONDS}")

    def manage(self, *arguments: str, stdin: str = "") -> str:
        """Run a management command in the documented way."""
        return self.compose("run", "--rm", "-T", "prepare", "python", "manage.py", *arguments, stdin=stdin)

    def run_documented_script(self, script: str) -> str:
        """Run a shell script from the manual against this project, with `~` as the project's directory."""
        script = script.replace("~/", f"{shlex.quote(str(self.directory))}/")
        return run(["sh", "-c", script.replace("docker compose", shlex.join(self._command))], env=self._env)

    def inspect(self, service: str) -> dict[str, Any]:
        """Return the engine's description of a service's container."""
        container_id = self.compose("ps", "--all", "--quiet", service).strip()
        return json.loads(run(["docker", "inspect", container_id]))[0]

    def remove(self) -> None:
        """Remove the project's containers, network, volumes and image."""
        self.compose("--profile=tls", "down", "--volumes", "--remove-orphans", "--timeout=5")
        if run(["docker", "image", "ls", "--quiet", self.image]):
            run(["docker", "image", "rm", self.image])


@contextmanager
def create_stack(project: str, stand_ins: Mapping[str, str]) -> Iterator[Stack]:
    """Yield a stack that is not yet built. Print its logs after a failure, and always remove it."""
    with tempfile.TemporaryDirectory(prefix=f"{project}-") as directory:
        stack = Stack(project, Path(directory), stand_ins)
        stack.compose("config", "--quiet")  # with invalid files, the clean-up below would fail too
        try:
            yield stack
        except Exception:
            print_message(stack.compose("logs", "--no-color", "--tail=30"))
            raise
        finally:
            with timed_step("Removing the stack"):
                stack.remove()


def find_compose() -> list[str]:
    """Return the command that runs Compose: the Docker plugin, or else the standalone executable."""
    if subprocess.run(["docker", "compose", "version"], capture_output=True).returncode == 0:
        return ["docker", "compose"]
    if shutil.which("docker-compose"):
        return ["docker-compose"]
    raise LauncherError("Docker Compose is not installed. See “Test the image” in docs/architecture/testing.md.")


def _generate_secrets(directory: Path) -> Path:
    """Run a copy of bin/secrets, which writes `.env` next to its `bin` directory, and return that file."""
    (directory / "bin").mkdir()
    run([shutil.copy(ROOT / "bin" / "secrets", directory / "bin")])
    return directory / ".env"


def _write_stand_in_override(directory: Path, stand_ins: Mapping[str, str]) -> Path:
    build = {"build": {"args": {"PYTHON": stand_ins["python"]}}}
    services = {name: {"image": stand_ins[name], "pull_policy": "never"} for name in ("postgres", "valkey", "caddy")}
    path = directory / "stand-ins.json"
    path.write_text(json.dumps({"services": services | {"prepare": build}}))
    return path
