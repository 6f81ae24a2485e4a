"""Each private engine is the one that its name says, and is isolated."""

from __future__ import annotations

import json
import re

import pytest

from rollback_portal.runner.installer.discovery import MIN_COMPOSE_VERSION
from tests.compose.engine_specs import CURRENT_DOCKER, OLDEST_COMPOSE, PODMAN
from tests.compose.shell import run
from tests.conventions.sources import ROOT


def parse_version(text):
    return tuple(map(int, re.findall(r"\d+", text)[:3]))


def test_engine_has_no_route_out(engine):
    assert run(engine.build_command(["ip", "route", "show", "default"])) == ""


@pytest.mark.engines(CURRENT_DOCKER)
def test_current_docker_uses_the_containerd_store(project):
    info = json.loads(project.docker("info", "--format=json"))
    assert parse_version(info["ServerVersion"]) >= (28,)
    assert ["driver-type", "io.containerd.snapshotter.v1"] in info["DriverStatus"]
    assert "buildx" in [plugin["Name"] for plugin in info["ClientInfo"]["Plugins"]]


@pytest.mark.engines(OLDEST_COMPOSE)
def test_oldest_compose_is_supported_and_documented(project):
    version = project.docker("compose", "version", "--short")
    assert parse_version(version) >= MIN_COMPOSE_VERSION
    assert f"Compose {version}" in (ROOT / "docs/architecture/testing.md").read_text()


@pytest.mark.engines(PODMAN)
def test_podman_serves_the_socket(project):
    assert "Podman Engine" in project.docker("version", "--format={{json .Server.Components}}")
