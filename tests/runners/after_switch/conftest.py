"""A Compose project with an after_switch script. The script and `docker compose config` are real, the Engine is not."""

from __future__ import annotations

import pytest

from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import AfterSwitchSummary
from tests.runners.support.fake_engine import find_compose
from tests.runners.support.shop import Shop


class ShopWithCommand(Shop):
    def __init__(self, tmp_path):
        super().__init__(tmp_path)
        self.script = tmp_path / "after.sh"
        self.write_script("echo ran $ROLLBACK_TARGET_VERSION")
        self.configure()

    def configure(self, **keys):
        table = {"directory": str(self.directory), "set": dict(self.target.settings.variables), "services": ["web"]}
        table = {**table, "after_switch": [str(self.script)], **keys}
        self.target = parse_target("shop", {key: value for key, value in table.items() if value is not None})

    def write_script(self, text):
        self.script.write_text(f"#!/bin/sh\n{text}\n")
        self.script.chmod(0o755)

    @property
    def fingerprint(self):
        return AfterSwitchSummary.parse(self.target.describe()).fingerprint

    def deploy_both(self):
        self.deploy("1.0", {})
        self.deploy("2.0", {})

    def switch(self, release="1.0"):
        return self.run_job("rollback", release=release, after_switch=self.fingerprint)


@pytest.fixture
def shop(tmp_path):
    if not find_compose():
        pytest.skip("The Docker Compose plugin is not installed.")
    return ShopWithCommand(tmp_path)
