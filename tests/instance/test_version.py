"""One version, named in every place that people and machines look at."""

from __future__ import annotations

import re
import runpy
import sys
from typing import Any

import pytest
import yaml
from django.test import Client

from rollback_portal.distribution import VERSION
from rollback_portal.instance.data_dir import ROOT
from tests.accounts.factories import PersonFactory
from tests.instance.test_compose import SERVICES, documented_settings

KUBERNETES = ROOT / "pipelines" / "kubernetes"


def manifest(name: str) -> list[dict[str, Any]]:
    """Return the objects of a file of the manifests."""
    return list(yaml.safe_load_all((KUBERNETES / name).read_text()))


def container(name: str) -> dict[str, Any]:
    """Return the container that a Deployment adds to what every pod has."""
    found: dict[str, Any] = manifest(f"{name}.yaml")[0]["spec"]["template"]["spec"]["containers"][0]
    return found


@pytest.mark.parametrize("path", ["Dockerfile", "docker-compose.yml", "docs/operate.md"])
def test_images_are_called_by_the_version(path: str) -> None:
    named = re.findall(r"rollback-portal:(\d[\w.-]*)", (ROOT / path).read_text())
    assert set(named) == {VERSION}


def test_the_image_and_the_cluster_know_the_version() -> None:
    assert f'org.opencontainers.image.version="{VERSION}"' in (ROOT / "Dockerfile").read_text()
    assert manifest("kustomization.yaml")[0]["images"] == [{"name": "rollback-portal", "newTag": VERSION}]


def test_whoever_looks_after_it_reads_the_version(db: None) -> None:
    client = Client()
    client.force_login(PersonFactory(roles=["admin"]).user)
    assert f"<span>Rollback Portal {VERSION}</span>" in client.get("/").content.decode()
    assert client.get("/api/v1/openapi.json").json()["info"]["version"] == VERSION
    assert client.get("/readyz").json()["version"] == VERSION


def test_the_commands_of_a_container_tell_it(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "argv", ["manage.py", "--version"])
    runpy.run_path(str(ROOT / "manage.py"), run_name="__main__")
    assert capsys.readouterr().out == f"Rollback Portal {VERSION}\n"


@pytest.mark.parametrize("name", ["web", "worker"])
def test_a_cluster_runs_what_containers_run(name: str) -> None:
    pod = manifest("pod.yaml")[0]["spec"]["template"]["spec"]
    assert pod["initContainers"][0]["command"] == SERVICES["prepare"]["command"]
    ours, theirs = container(name), SERVICES[name]
    assert ours.get("command") == theirs.get("command")
    known = documented_settings() | {"PORTAL_MODE", "PORTAL_INSTANCE"}
    set_by_kustomize = manifest("kustomization.yaml")[0]["configMapGenerator"][0]["literals"]
    assert {entry.partition("=")[0] for entry in set_by_kustomize} <= known
    own = {one["name"]: one["value"] for one in ours.get("env", [])}
    assert own.items() <= theirs["environment"].items()


def test_a_cluster_asks_a_worker_for_its_health_as_docker_does() -> None:
    asked = container("worker")["readinessProbe"]["exec"]["command"]
    assert ["CMD-SHELL", asked[-1]] == SERVICES["worker"]["healthcheck"]["test"]
