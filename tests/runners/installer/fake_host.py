"""A server under a temporary root, with stand-ins for systemd, useradd and Docker.

One-off units really run their command line, as the current user and without a sandbox.
"""

import json
import os
import pwd
import shlex
import subprocess
from pathlib import Path

from rollback_portal.runner.installer.host import Host
from rollback_portal.runner.installer.systemd import SETUP_SERVICE, get_setting


class FakeHost(Host):
    is_root = True

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        for directory in (self.runtime_units, self.unit.parent, self.executable.parent, self.state_directory.parent):
            directory.mkdir(parents=True)
        self.has_user = False
        self.is_running = False
        self.programs = {"docker"}
        self.compose_version = "2.29.1"
        self.containers = []
        self.docker_host = ""  # of the engine that has the containers; empty for the default one
        self.has_idle_default_engine = False
        self.proposed_roles = {}
        self.databases = []
        self.suggestion = {}
        self.properties = "ActiveState=active\nStatusErrno=0\nStatusText=Connected."

    def add_container(self, directory, *, service="web", image="shop:1", port="", exposes=80, files=("compose.yaml",)):
        directory.mkdir(parents=True, exist_ok=True)
        for name in files:
            (directory / name).touch()
        labels = {
            "project": "shop",
            "service": service,
            "project.working_dir": str(directory),
            "project.config_files": ",".join(str(directory / name) for name in files),
        }
        container = {
            "Created": "2026-01-01T00:00:00Z",
            "State": {"Running": True},
            "Config": {
                "Image": image,
                "ExposedPorts": {f"{exposes}/tcp": {}},
                "Labels": {f"com.docker.compose.{key}": labels[key] for key in labels},
            },
            "HostConfig": {"PortBindings": {f"{exposes}/tcp": [{"HostIp": "", "HostPort": str(port)}]}},
        }
        self.containers.append(container)

    def list_paths(self) -> set[Path]:
        return {path for path in self.root.rglob("*") if path.suffix != ".lock"}

    def find_user(self):
        return pwd.getpwuid(os.geteuid()) if self.has_user else None

    def find_program(self, name):
        return str(self.root / "usr/bin" / name) if name in self.programs else None

    def run(self, program, *arguments):
        output = ""
        if program == "docker" and arguments[0] != "compose":
            docker_host = arguments[0].removeprefix("--host=") if arguments[0].startswith("--host=") else ""
            if docker_host != self.docker_host:
                is_idle = self.has_idle_default_engine and not docker_host
                return subprocess.CompletedProcess(arguments, 0 if is_idle else 1, "", "")
            arguments = arguments[1:] if docker_host else arguments
        match [program, *arguments]:
            case ["useradd" | "userdel", *_]:
                self.has_user = program == "useradd"
            case ["systemctl", action, service] if service == SETUP_SERVICE:
                if action == "start":
                    return self._run_setup_unit()
            case ["systemctl", "start" | "restart", _]:
                self.is_running = True
            case ["systemctl", "stop", _]:
                self.is_running = False
            case ["systemctl", "is-active", _]:
                output = "active" if self.is_running else "inactive"
            case ["systemctl", "show", *_]:
                output = self.properties
            case ["docker", "compose", *_]:
                output = self.compose_version
            case ["docker", "ps", *_]:
                output = "id\n" * len(self.containers)
            case ["docker", "container", *_]:
                output = json.dumps(self.containers)
        return subprocess.CompletedProcess(arguments, 0, output, "")

    def _run_setup_unit(self):
        unit = (self.runtime_units / f"{SETUP_SERVICE}.service").read_text()
        self.state_directory.mkdir(exist_ok=True)
        argv = [*shlex.split(get_setting(unit, "ExecStart")), "--state-dir", self.state_directory]
        if "check" in argv and self.containers:  # there is no Docker Engine to test
            argv.append("--config-only")
        input_path = Path(get_setting(unit, "StandardInput").removeprefix("file:"))
        output_path = Path(get_setting(unit, "StandardOutput").removeprefix("file:"))
        with input_path.open() as stdin, output_path.open("w") as stdout:
            if "--propose-roles" in argv:
                json.dump(self.proposed_roles, stdout)
                return subprocess.CompletedProcess(argv, 0)
            if "--suggest-after-switch" in argv:
                json.dump(self.suggestion, stdout)
                return subprocess.CompletedProcess(argv, 0)
            if "--find-databases" in argv:
                json.dump({"databases": self.databases, "problems": []}, stdout)
                return subprocess.CompletedProcess(argv, 0)
            return subprocess.run(argv, stdin=stdin, stdout=stdout, stderr=stdout, env={})
