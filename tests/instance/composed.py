"""Runs the commands of docker-compose.yml as the containers would, without Docker.

Only what Docker itself provides is replaced: the addresses of the servers, the published port, /tmp, and the
folder with the client of Postgres.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import yaml

from rollback_portal.instance.data_dir import ROOT

SERVICES = yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]
IMAGES_COMMAND = re.findall(r'"([^"]+)"', (ROOT / "Dockerfile").read_text().splitlines()[-1])
GIVEN = re.compile(r"\$\{(\w+)(?::[-?]((?:[^{}]|\$\{[^}]*\})*))?\}")


class Compose:
    """The services' commands and environments, with Docker's part filled in."""

    def __init__(
        self, folder: Path, addresses: dict[str, str], secrets: dict[str, str], port: int, client: Path
    ) -> None:
        self.folder, self.port, self._client = folder, port, client
        self._addresses, self._secrets = addresses, {**secrets, "PORTAL_PORT": str(port)}

    def environment(self, name: str) -> dict[str, str]:
        """Return what a service is told."""
        said = SERVICES[name]["environment"]
        filled = {key: GIVEN.sub(self._fill, str(value)) for key, value in said.items()}
        filled = {key: value.replace("/tmp/", f"{self.folder}/") for key, value in filled.items()}
        ours = {key: value for key, value in self._addresses.items() if key in said}
        basics = {key: os.environ[key] for key in ("HOME", "LANG") if key in os.environ}
        basics["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), str(self._client), os.environ["PATH"]])
        return {**basics, **filled, **ours, "PORTAL_DATA_DIR": str(self.folder)}

    def _fill(self, found: re.Match[str]) -> str:
        given = self._secrets.get(found[1])
        return given if given is not None else GIVEN.sub(self._fill, found[2] or "")

    def command(self, name: str) -> list[str]:
        """Return what a service runs."""
        words = SERVICES[name].get("command", IMAGES_COMMAND)
        return [self._here(word) for word in words]

    def is_healthy(self, name: str) -> bool:
        """Say whether a service's own health check is content."""
        how, *words = SERVICES[name]["healthcheck"]["test"]
        if how == "CMD-SHELL":
            return self.run(name, ["sh", "-c", words[0].replace("/tmp", shlex.quote(str(self.folder)))]).returncode == 0
        return self.run(name, [self._here(word) for word in words]).returncode == 0

    def _here(self, word: str) -> str:
        if word == "python":
            return sys.executable
        return word.replace("8000", str(self.port)).replace("/tmp/", f"{self.folder}/")

    def run(self, name: str, command: list[str]) -> "subprocess.CompletedProcess[str]":
        """Run a command where a service would, to its end."""
        env = self.environment(name)
        return subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, timeout=180)

    def as_documented(self, line: str) -> "subprocess.CompletedProcess[str]":
        """Run a line of the docs that begins with `docker compose run`; the files that it names lie in our folder."""
        name, _, rest = line.removeprefix("docker compose run --rm -T ").partition(" ")
        here = rest.replace("/tmp/", '"$HERE"/').replace("portal.tar", '"$HERE"/portal.tar')
        return self.run(name, ["env", f"HERE={self.folder}", "sh", "-c", here])

    def start(self, name: str) -> "subprocess.Popen[bytes]":
        """Start a service and go on."""
        with (self.folder / f"{name}.log").open("wb") as log:
            return subprocess.Popen(self.command(name), cwd=ROOT, env=self.environment(name), stdout=log, stderr=log)
