"""A Compose project on a real engine, operated through its adapter."""

from __future__ import annotations

from dataclasses import replace

import pytest

from rollback_portal.adapters.compose.provider import Compose
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, OutcomeKind
from tests.runners.docker.host import TeamProject
from tests.runners.in_process import InProcessRunner

ATTEMPT = AttemptContext("key", "attempt", "marker", "A test", deadline_seconds=120)


class Host:
    """Plans and runs switches as the portal does."""

    def __init__(self, project: TeamProject):
        self.project, self.provider = project, Compose()
        self.runner = InProcessRunner(project.directory.parent)
        self.configure()
        self.access = ConnectionConfig("", {"target": "shop"}, {}, runner=self.runner)

    def configure(self, settings=""):
        self.runner.configure(f"[compose.shop]\n{self.project.format_settings()}{settings}")

    def write(self, files):
        for name, text in files.items():
            (self.project.directory / name).write_text(text)

    def read(self, *names):
        return {name: (self.project.directory / name).read_text() for name in names}

    def deploy(self, files):
        self.write(files)
        self.project.docker("compose", "up", "--detach")
        return self.fetch_live()

    def fetch_live(self):
        return self.provider.live(self.access).reference

    def plan(self, reference, **parameters):
        call = ActionCall("rollback", {"deployment": reference, **parameters})
        resolved = self.provider.resolve_parameters(self.access, call)
        return resolved, replace(call, parameters={**call.parameters, **resolved.parameters})

    def run(self, call):
        outcome = self.provider.apply(self.access, call, ATTEMPT)
        assert outcome.kind is OutcomeKind.SUCCEEDED, outcome
        assert self.fetch_live() == call.parameters["deployment"]

    def assert_no_value_was_sent(self):
        assert "s3cret" not in repr(self.runner.results)


@pytest.fixture
def host(project):
    for name in ("postgres:16", "shop:1.0", "shop:2.0"):
        project.import_image(name, name.partition(":")[2], port=5432 if name.startswith("postgres") else 0)
    return Host(project)
