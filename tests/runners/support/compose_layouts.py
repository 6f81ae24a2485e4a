"""The ways in which Compose selects a service and supplies its image, and a team that deploys with them."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from pathlib import Path

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import Job, JobKind
from tests.runners.support.fake_engine import FakeEngine

GOOD, BAD, FIX = "v3.7", "v3.7.2", "v3.7.3"
SERVICES = "services:\n  web: {<web>}\n"
PROFILE_SERVICES = "services:\n  web: {<web>, profiles: [app]}\n  db: {image: 'postgres:16'}\n"
INCLUDE = {"compose.yaml": "include:\n  - app/compose.yaml\n", "app/compose.yaml": SERVICES}


@dataclass(frozen=True)
class Selection:
    """Where the service `web` is defined (`<web>`), and how the team and the runner select it."""

    files: dict[str, str]
    options: tuple[str, ...] = ()
    services: tuple[str, ...] = ()
    env_file: str = ".env"
    settings: dict[str, object] = field(default_factory=dict)


@dataclass(frozen=True)
class Supply:
    """How the service gets its image. `<version>` and `<digest>` change with each release."""

    web: str
    env: str = ""
    shell: dict[str, str] = field(default_factory=dict)
    other_service: str = ""  # a second service, `worker`
    needs_hold: bool = False
    is_pinned: bool = False  # a variable gets a digest, so the test lets the registry move the good release's tag

    @property
    def is_built(self) -> bool:
        return "build" in self.web

    @property
    def changes_files(self) -> bool:
        return "<" in self.web + self.env


SELECTIONS = {
    "plain": Selection({"compose.yaml": SERVICES}),
    "profile": Selection(
        {"compose.yaml": PROFILE_SERVICES}, ("--profile=app",), settings={"set": {"COMPOSE_PROFILES": "app"}}
    ),
    "profiles_in_env_file": Selection({"compose.yaml": PROFILE_SERVICES, ".env": "COMPOSE_PROFILES=app\n"}),
    "up_service": Selection({"docker-compose.yml": SERVICES}, services=("web",)),
    "file_list": Selection(
        {"base.yaml": "services:\n  web: {init: true}\n", "production.yaml": SERVICES},
        ("--file=base.yaml", "--file=production.yaml"),
        settings={"files": ["base.yaml", "production.yaml"]},
    ),
    "file_in_subdirectory": Selection(
        {"deploy/compose.yaml": SERVICES},
        ("--file=deploy/compose.yaml",),
        env_file="deploy/.env",
        settings={"files": ["deploy/compose.yaml"]},
    ),
    "compose_file": Selection(
        {"a.yaml": SERVICES, "b.yaml": "services:\n  web: {init: true}\n", ".env": "COMPOSE_FILE=a.yaml:b.yaml\n"}
    ),
    "override": Selection({"compose.yaml": "services:\n  web: {init: true}\n", "compose.override.yaml": SERVICES}),
    "include": Selection(INCLUDE),
    "include_with_own_env": Selection(INCLUDE, env_file="app/.env"),
    "include_with_env_file": Selection(
        INCLUDE | {"compose.yaml": "include:\n- path: app/compose.yaml\n  env_file: release.env\n"},
        env_file="release.env",
    ),
    "extends": Selection(
        {
            "compose.yaml": "services:\n  web: {extends: {file: base.yaml, service: app}}\n",
            "base.yaml": "services:\n  app: {<web>}\n",
        }
    ),
    "anchor": Selection({"compose.yaml": "x-app: &app {<web>}\nservices:\n  web: {<<: *app}\n"}),
    "env_file": Selection(
        {"compose.yaml": SERVICES, ".env": "TAG=unused\n"},
        ("--env-file=production.env",),
        env_file="production.env",
        settings={"env_file": "production.env"},
    ),
    "two_env_files": Selection(
        {"compose.yaml": SERVICES, "common.env": "TAG=unused\n"},
        ("--env-file=common.env", "--env-file=release.env"),
        env_file="release.env",
        settings={"set": {"COMPOSE_ENV_FILES": "common.env,release.env"}},
    ),
    "project_name": Selection({"compose.yaml": SERVICES}, ("--project-name=live",), settings={"project": "live"}),
}
TAG = "image: 'acme/web:${TAG}'"
SUPPLIES = {
    "literal_tag": Supply("image: 'acme/web:<version>'", needs_hold=True),
    "literal_digest": Supply("image: 'acme/web@<digest>'", needs_hold=True),
    "latest": Supply("image: acme/web", needs_hold=True),
    "pull_policy": Supply("image: 'acme/web:3', pull_policy: always", needs_hold=True),
    "variable": Supply(TAG + ", env_file: [{path: .env, required: false}]", "TAG=<version>\n", is_pinned=True),
    "quoted_variable": Supply(TAG, '# TAG=1\r\nTAG=0\r\nexport TAG="<version>" # CI\r\n', is_pinned=True),
    "indirect_variable": Supply(TAG, "RELEASE='<version>'\nTAG=${RELEASE}\n", is_pinned=True),
    "latest_variable": Supply(TAG, "TAG=latest\n", needs_hold=True),
    "floating_variable": Supply(TAG, "TAG=3\n", needs_hold=True),
    "default": Supply("image: 'acme/web:${TAG:-<version>}'", needs_hold=True),
    "default_of_empty_variable": Supply("image: 'acme/web:${TAG:-<version>}'", "TAG=\n", needs_hold=True),
    "latest_default": Supply("image: 'acme/web:${TAG:-latest}'", needs_hold=True),
    "nested_default": Supply("image: 'acme/web:${WEB_TAG:-${TAG:-1}}'", "TAG=<version>\n", is_pinned=True),
    "whole_image": Supply("image: '${IMAGE}'", "IMAGE=docker.io/acme/web:<version>\n", is_pinned=True),
    "digest_variable": Supply("image: 'acme/web@${DIGEST}'", "DIGEST=<digest>\n"),
    "registry_variable": Supply("image: '${REGISTRY:-docker.io}/acme/web:$TAG'", "TAG=<version>\n", is_pinned=True),
    "suffix": Supply("image: 'acme/web:${TAG}-alpine'", "TAG=<version>\n"),
    "variable_in_environment": Supply(TAG + ", environment: {RELEASE: 'web-${TAG}'}", "TAG=<version>\n"),
    "variable_in_other_image": Supply(TAG, "TAG=<version>\n", other_service="image: 'acme/worker:${TAG}'"),
    "shell": Supply(TAG, shell={"TAG": "<version>"}, is_pinned=True),
    "shell_over_env_file": Supply(TAG, "TAG=latest\n", shell={"TAG": "<version>"}, is_pinned=True),
    "shell_over_latest": Supply("image: '${IMAGE:-acme/web:${TAG:-latest}}'", shell={"TAG": "<version>"}),
    "shell_over_version": Supply("image: 'acme/web:${TAG:-1.0}'", shell={"TAG": "<version>"}, needs_hold=True),
    "build": Supply("build: ."),
    "build_latest": Supply("build: ., image: web"),
    "build_variable": Supply("build: ., image: 'web:${TAG}'", "TAG=<version>\n"),
    "build_literal_tag": Supply("build: ., image: 'web:<version>'", needs_hold=True),
}


class Team:
    """Deploys one project in its usual way, with or without `docker compose pull`."""

    def __init__(self, root: Path, selection: Selection, supply: Supply, *, pulls: bool = True) -> None:
        self.selection, self.supply, self.pulls = selection, supply, pulls
        self.engine = FakeEngine(root / "shop", root / "state")
        self.engine.state_directory.mkdir()
        self.engine.push("postgres", "16", "16")
        self.values = {"<version>": "<version>", "<digest>": "<digest>"}
        files = dict(selection.files)
        files[selection.env_file] = files.get(selection.env_file, "") + supply.env
        for name, text in files.items():
            if supply.other_service and "\n  web:" in text and ("<web>" in text or "extends" in text):
                text += f"  worker: {{{supply.other_service}}}\n"
            path = self.engine.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text.replace("<web>", supply.web).encode())
        self.target = parse_target("shop", {"directory": str(self.engine.directory), **selection.settings})

    def release(self, version: str) -> None:
        """Publish a version, and replace the previous one in the project's files as `sed` would."""
        moving_tags = ["latest", "3", *([GOOD] if self.supply.is_pinned else [])]
        digest = self.engine.push("acme/web", version, version, f"{version}-alpine", *moving_tags)
        self.engine.push("acme/worker", version, version)
        self.engine.checkout = version
        previous, self.values = self.values, {"<version>": version, "<digest>": digest}
        for path in self.engine.directory.rglob("*.y*ml"):
            text = path.read_text()
            for placeholder, value in self.values.items():
                if placeholder in self.supply.web:
                    text = text.replace(previous[placeholder], value)
            path.write_text(text)
        env_path = self.engine.directory / self.selection.env_file
        for line in self.supply.env.splitlines():
            if "<" in line:  # rewrite the last line that assigns this variable
                lines = env_path.read_bytes().decode().splitlines(keepends=True)
                index = max(i for i, old in enumerate(lines) if old.startswith(line.partition("=")[0] + "="))
                new_line = line.replace("<version>", version).replace("<digest>", digest)
                lines[index] = lines[index].replace(lines[index].rstrip(), new_line)
                env_path.write_bytes("".join(lines).encode())

    def deploy(self, *, is_release: bool = True) -> None:
        """Run the usual commands. Without `is_release`, nothing is built and the shell names no version."""
        shell = {"PATH": os.environ["PATH"]}
        if is_release:
            shell |= {name: self.values[value] for name, value in self.supply.shell.items()}
        services = self.selection.services
        if services and self.supply.other_service:
            services += ("worker",)
        if self.pulls:
            self.engine.compose([*self.selection.options, "pull", *services], shell)
        build = ["--build"] if is_release else []
        self.engine.compose([*self.selection.options, "up", *build, *services], shell)

    def run_job(self, operation: str, **arguments: str):
        return self.target.prepare(Job(JobKind.COMPOSE, "shop", operation, arguments)).execute(self.engine)

    def ship(self, version: str) -> dict:
        """Release and deploy a version, and return the runner's status."""
        self.release(version)
        self.deploy()
        return self.run_job("status").data
