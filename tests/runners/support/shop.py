"""A Compose project on the fake Engine, operated through its runner target."""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import Job, JobKind
from tests.runners.support.fake_engine import FakeEngine

SECRET = "s3cret"


class Shop:
    """A project whose `web` takes its tag from `.env`."""

    def __init__(self, tmp_path, clock=None):
        self.directory = tmp_path / "shop"
        self.hold_path = self.directory / "compose.override.yaml"
        self.engine = FakeEngine(self.directory, tmp_path / "state", clock=clock or datetime.now(UTC))
        for directory in (self.directory, self.engine.state_directory, tmp_path / "bin"):
            directory.mkdir()
        (tmp_path / "bin/docker").touch(0o755)
        for version in ("1.0", "2.0", "3.0"):
            self.engine.push("acme/shop", version, version)
        self.engine.push("proxy", "1", "1")
        # With a remote Engine, the ports of the machine that runs the tests do not count.
        variables = {"PATH": str(tmp_path / "bin"), "DOCKER_HOST": "ssh://server"}
        table = {"directory": str(self.directory), "set": variables, "services": ["web"]}
        self.target = parse_target("shop", table)
        self.results = []

    def write(self, version, web, *, variables="", **others):
        services = {"web": {"image": "acme/shop:${TAG}", "restart": "always", **web}, **others}
        (self.directory / "compose.yaml").write_text(json.dumps({"services": services}))
        (self.directory / ".env").write_text(f"TAG={version}\n{variables}\n")

    def up(self, **shell_variables):
        self.engine.compose(["up"], {"PATH": os.environ["PATH"], **shell_variables})
        return self.run_job("status").data

    def deploy(self, version, web, **files):
        self.write(version, web, **files)
        return self.up()

    def run_job(self, operation, **arguments):
        self.results.append(
            self.target.prepare(Job(JobKind.COMPOSE, "shop", operation, arguments)).execute(self.engine)
        )
        return self.results[-1]

    def plan(self, release="1.0", **options):
        plan = self.run_job("preflight", release=release, **options).data
        assert plan["refusals"] == []
        tokens = {key: plan[key] for key in ("definition_changes", "configuration_changes")}
        return plan | {"arguments": {"release": release, **options, **tokens}, "text": json.dumps(plan["notes"])}

    def roll_back(self, release="1.0", **options):
        plan = self.plan(release, **options)
        assert self.run_job("rollback", **plan["arguments"]).exit_code == 0
        assert SECRET not in repr(self.results) + (self.hold_path.read_text() if self.hold_path.exists() else "")
        return plan

    @property
    def web(self):
        container = self.engine.containers["web"]
        ports = container["HostConfig"]["PortBindings"]
        return {
            "version": self.engine.get_version("web"),
            "ports": [f"{hosts[0]['HostPort']}:{name.removesuffix('/tcp')}" for name, hosts in ports.items()],
            "command": " ".join(container["Config"]["Cmd"]),
            "variables": dict(assignment.split("=", 1) for assignment in container["Config"]["Env"]),
            "healthcheck": (container["Config"]["Healthcheck"] or {}).get("test"),
        }
