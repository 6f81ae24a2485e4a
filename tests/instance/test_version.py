"""The version is the same everywhere it is published."""

from __future__ import annotations

import re
import runpy
import sys
from typing import Any

import pytest
from django.test import Client

from rollback_portal.distribution import VERSION
from rollback_portal.instance.data_dir import ROOT
from tests.accounts.factories import PersonFactory
from tests.instance.support.compose import SERVICES, read_documented_settings
from tests.instance.support.version import load_manifest


def get_container(name: str) -> dict[str, Any]:
    """Return the container that a Deployment adds to the shared pod template."""
    spec: dict[str, Any] = load_manifest(f"{name}.yaml")[0]["spec"]["template"]["spec"]["containers"][0]
    return spec


@pytest.mark.parametrize(
    "path", ["Dockerfile", "docker-compose.yml", "docs/administer/docker-compose.md", "docs/administer/monitoring.md"]
)
def test_image_tags_match_version(path: str) -> None:
    tags = re.findall(r"rollback-portal:(\d[\w.-]*)", (ROOT / path).read_text())
    assert set(tags) == {VERSION}


def test_image_label_and_kustomization_match_version() -> None:
    assert f'org.opencontainers.image.version="{VERSION}"' in (ROOT / "Dockerfile").read_text()
    assert load_manifest("kustomization.yaml")[0]["images"] == [{"name": "rollback-portal", "newTag": VERSION}]


def test_version_is_shown_in_ui_api_and_readyz(db: None) -> None:
    client = Client()
    client.force_login(PersonFactory(roles=["admin"]).user)
    assert f">Rollback Portal {VERSION}<" in client.get("/").content.decode()
    assert client.get("/api/v1/openapi.json").json()["info"]["version"] == VERSION
    assert client.get("/readyz").json()["version"] == VERSION


def test_manage_py_prints_version(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["manage.py", "--version"])
    runpy.run_path(str(ROOT / "manage.py"), run_name="__main__")
    assert capsys.readouterr().out == f"Rollback Portal {VERSION}\n"


@pytest.mark.parametrize("name", ["web", "worker"])
def test_kubernetes_containers_match_compose_services(name: str) -> None:
    pod = load_manifest("pod.yaml")[0]["spec"]["template"]["spec"]
    assert pod["initContainers"][0]["command"] == SERVICES["prepare"]["command"]
    k8s_container, compose_service = get_container(name), SERVICES[name]
    assert k8s_container.get("command") == compose_service.get("command")
    known_settings = read_documented_settings() | {"PORTAL_MODE", "PORTAL_INSTANCE"}
    set_by_kustomize = load_manifest("kustomization.yaml")[0]["configMapGenerator"][0]["literals"]
    assert {entry.partition("=")[0] for entry in set_by_kustomize} <= known_settings
    container_env = {variable["name"]: variable["value"] for variable in k8s_container.get("env", [])}
    assert container_env.items() <= compose_service["environment"].items()


def test_worker_probes_read_the_files_that_the_worker_touches() -> None:
    container = get_container("worker")
    variables = {variable["name"]: variable.get("value") for variable in container["env"]}
    for probe, name in (("readinessProbe", "WORKER_BEAT_FILE"), ("livenessProbe", "WORKER_LIVENESS_FILE")):
        assert variables[name] in container[probe]["exec"]["command"][-1]
        assert SERVICES["worker"]["environment"][name] == variables[name]
