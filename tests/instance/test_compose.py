"""docker-compose.yml, as far as it can be checked without Docker: its shape, its references, its commands.

The file as a whole was checked against the JSON schema of the Compose specification when it was written;
the schema is not ours to keep here, so the words that it allows are named for the parts that we use.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import uvicorn
import yaml
from django.core.management import get_commands, load_command_class

from rollback_portal import environment as env
from rollback_portal.instance.commands import launch
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.keys import MAKERS
from tests.conventions.sources import document, quoted, rows

COMPOSE = yaml.safe_load((ROOT / "docker-compose.yml").read_text())
SERVICES: dict[str, dict[str, Any]] = COMPOSE["services"]
OURS = ("prepare", "web", "worker")
ALLOWED = {
    *("build", "cap_drop", "command", "configs", "depends_on", "environment", "healthcheck", "image", "init"),
    *("logging", "ports", "read_only", "restart", "security_opt", "shm_size", "stop_grace_period", "stop_signal"),
    *("profiles", "tmpfs", "volumes"),
}
OF_COMPOSE = {"DATABASE_URL", "DATABASE_OWNER_URL", "REDIS_URL"}  # it runs these servers itself
NOT_FOR_CONTAINERS = {"DEBUG", "PORTAL_DATA_DIR", "PYTHON", "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"}
CONDITIONS = {"service_started", "service_healthy", "service_completed_successfully"}


def test_every_service_has_only_keys_of_the_specification() -> None:
    assert set(COMPOSE) - {"name", "services", "volumes", "configs"} == {"x-portal", "x-environment", "x-logging"}
    for name, service in SERVICES.items():
        assert set(service) <= ALLOWED, name
        assert set(service.get("healthcheck", {})) <= {
            "test",
            "interval",
            "timeout",
            "retries",
            "start_period",
        }


def test_what_is_referred_to_exists() -> None:
    for service in SERVICES.values():
        for other, how in service.get("depends_on", {}).items():
            assert other in SERVICES
            assert how["condition"] in CONDITIONS
            if how["condition"] == "service_healthy":
                assert "healthcheck" in SERVICES[other]
        for volume in service.get("volumes", []):
            assert volume.split(":")[0] in COMPOSE["volumes"]
        for config in service.get("configs", []):
            assert config["source"] in COMPOSE["configs"]


def test_the_services_are_those_that_were_promised() -> None:
    assert {"web", "worker", "postgres", "valkey"} <= set(SERVICES)
    assert SERVICES["postgres"]["image"] == "postgres:18"
    assert SERVICES["valkey"]["image"] == "valkey/valkey:9"
    assert all("healthcheck" in SERVICES[name] for name in ("web", "worker", "postgres", "valkey"))


@pytest.mark.parametrize("name", OURS)
def test_our_containers_can_change_little(name: str) -> None:
    service = SERVICES[name]
    assert service["read_only"] is True
    assert service["cap_drop"] == ["ALL"]
    assert "no-new-privileges:true" in service["security_opt"]


def test_the_image_runs_as_an_ordinary_user() -> None:
    users = re.findall(r"^USER (\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert users == ["10001:10001"]


def test_no_log_fills_the_disk() -> None:
    for service in SERVICES.values():
        assert set(service["logging"]["options"]) == {"max-size", "max-file"}


def test_only_the_preparation_may_change_tables() -> None:
    may = [name for name in OURS if "DATABASE_OWNER_URL" in SERVICES[name]["environment"]]
    assert may == ["prepare"]


def test_every_documented_setting_reaches_the_containers() -> None:
    passed_on = {name for name, value in COMPOSE["x-environment"].items() if f"${{{name}:" in str(value)}
    assert documented_settings() - passed_on == {*OF_COMPOSE, *NOT_FOR_CONTAINERS}


def test_bin_portal_knows_every_documented_setting_of_its_instance(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in documented_settings():
        monkeypatch.setenv(name, "of the instance")
    assert documented_settings() - set(launch._ours(dict(os.environ))) == {"PYTHON"}


def test_a_setting_that_compose_passes_on_empty_keeps_its_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_REDIRECT", "")
    monkeypatch.setenv("OIDC_SCOPES", " ")
    assert env.flag("SSL_REDIRECT", True)
    assert env.words("OIDC_SCOPES", "openid,email") == ["openid", "email"]


def documented_settings() -> set[str]:
    """Return every variable that docs/operate.md says one can set."""
    told = document("operate.md").partition("### What you set")[2].partition("### What Docker Compose reads")[0]
    return {name for cells in rows(told) for name in quoted(cells[0])}


def test_a_worker_has_time_to_end_its_step() -> None:
    assert SERVICES["worker"]["stop_grace_period"] == "330s"
    assert "REMAP_SIGTERM" not in SERVICES["worker"]["environment"], "Celery cannot cancel what runs in a thread"


def test_no_secret_has_a_default() -> None:
    text = (ROOT / "docker-compose.yml").read_text()
    for name in (*MAKERS, "POSTGRES_PASSWORD"):
        uses = re.findall(rf"(?<!\$)\$\{{{name}(.{{2}})", text)
        assert uses, name
        assert set(uses) == {":?"}, name


@pytest.fixture
def secrets(tmp_path: Path) -> Path:
    """A copy of bin/secrets in a folder of its own: it writes beside docker-compose.yml."""
    (tmp_path / "bin").mkdir()
    return Path(shutil.copy(ROOT / "bin" / "secrets", tmp_path / "bin"))


def test_every_secret_is_made_once_and_for_its_owner_alone(secrets: Path, tmp_path: Path) -> None:
    path = tmp_path / ".env"
    subprocess.run([secrets], cwd="/", check=True)
    first = path.read_text()
    named = dict(line.split("=", 1) for line in first.splitlines())
    assert set(named) == {*MAKERS, "POSTGRES_PASSWORD"}
    assert all(len(value) >= 40 for value in named.values())
    assert path.stat().st_mode & 0o777 == 0o600
    path.write_text(f"{first}PORTAL_PORT=80\n")
    subprocess.run([secrets], cwd="/", check=True)
    assert path.read_text() == f"{first}PORTAL_PORT=80\n"


def test_no_secret_is_lost_to_a_shell_that_empties_the_file(secrets: Path, tmp_path: Path) -> None:
    command = f"cd '{tmp_path}' && umask 022 && bin/secrets > .env && cat .env"
    first, second = (subprocess.check_output(["sh", "-c", command]) for _ in range(2))
    assert first == second != b""
    assert (tmp_path / ".env").stat().st_mode & 0o777 == 0o600


def test_celery_takes_the_arguments() -> None:
    from celery.bin.celery import celery  # it brings a whole terminal with it, which no other test needs

    words = SERVICES["worker"]["command"]
    known = {option for parameter in celery.commands["worker"].params for option in parameter.opts}
    for word in words[words.index("worker") + 1 :]:
        assert word.partition("=")[0] in known


def test_uvicorn_takes_the_images_command() -> None:
    command = re.findall(r'"([^"]+)"', (ROOT / "Dockerfile").read_text().splitlines()[-1])
    known = {option for one in uvicorn.main.params for option in (*one.opts, *one.secondary_opts)}
    assert {word for word in command if word.startswith("--")} <= known


@pytest.mark.parametrize(
    "command",
    [
        SERVICES["prepare"]["command"],
        ["python", "manage.py", "setup-link"],
    ],
    ids=["prepare", "setup-link"],
)
def test_django_knows_the_commands(command: list[str]) -> None:
    assert command[:2] == ["python", "manage.py"]
    name, *words = command[2:]
    known = load_command_class(get_commands()[name], name)
    known.create_parser("manage.py", name).parse_args(words)  # or it refuses
