"""Checks the structure, references and commands of docker-compose.yml without Docker.

bin/test-compose runs the file with Compose itself. Its schema is not vendored, so the keys in use are listed here.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import uvicorn
from django.core.management import get_commands, load_command_class

from rollback_portal import environment as env
from rollback_portal.instance.commands import launch
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.keys import SECRET_GENERATORS
from tests.instance.support.compose import COMPOSE, SERVICES, read_documented_settings

APP_SERVICES = ("prepare", "web", "worker")
ALLOWED_SERVICE_KEYS = {
    *("build", "cap_drop", "command", "configs", "depends_on", "environment", "healthcheck", "image", "init"),
    *("logging", "ports", "read_only", "restart", "security_opt", "shm_size", "stop_grace_period", "stop_signal"),
    *("profiles", "pull_policy", "tmpfs", "volumes"),
}
SET_BY_COMPOSE = {"DATABASE_URL", "DATABASE_OWNER_URL", "REDIS_URL"}  # Compose runs these servers
NOT_FOR_CONTAINERS = {
    "DEBUG",
    "PORTAL_DATA_DIR",
    "PORTAL_POSTGRES_BIN_DIR",
    "PYTHON",
    "KUBERNETES_SERVICE_HOST",
    "KUBERNETES_SERVICE_PORT",
}
CONDITIONS = {"service_started", "service_healthy", "service_completed_successfully"}


def test_services_use_only_valid_compose_keys() -> None:
    assert set(COMPOSE) - {"name", "services", "volumes", "configs"} == {"x-portal", "x-environment", "x-logging"}
    for name, service in SERVICES.items():
        assert set(service) <= ALLOWED_SERVICE_KEYS, name
        assert set(service.get("healthcheck", {})) <= {
            "test",
            "interval",
            "timeout",
            "retries",
            "start_period",
        }


def test_referenced_services_volumes_and_configs_exist() -> None:
    for service in SERVICES.values():
        for dependency, options in service.get("depends_on", {}).items():
            assert dependency in SERVICES
            assert options["condition"] in CONDITIONS
            if options["condition"] == "service_healthy":
                assert "healthcheck" in SERVICES[dependency]
        for volume in service.get("volumes", []):
            assert volume.split(":")[0] in COMPOSE["volumes"]
        for config in service.get("configs", []):
            assert config["source"] in COMPOSE["configs"]


def test_required_services_exist_with_health_checks() -> None:
    assert {"web", "worker", "postgres", "valkey"} <= set(SERVICES)
    assert SERVICES["postgres"]["image"] == "postgres:18"
    assert SERVICES["valkey"]["image"] == "valkey/valkey:9"
    assert all("healthcheck" in SERVICES[name] for name in ("web", "worker", "postgres", "valkey"))


def test_valkey_starts_without_files() -> None:
    service = SERVICES["valkey"]
    options = dict(zip(service["command"][1::2], service["command"][2::2], strict=True))
    assert (options["--appendonly"], options["--save"]) == ("no", "")
    assert options["--dir"] in service["tmpfs"]


@pytest.mark.parametrize("name", APP_SERVICES)
def test_app_containers_are_read_only_and_unprivileged(name: str) -> None:
    service = SERVICES[name]
    assert service["read_only"] is True
    assert service["cap_drop"] == ["ALL"]
    assert "no-new-privileges:true" in service["security_opt"]


def test_shared_image_is_built_or_pulled_once() -> None:
    assert len({SERVICES[name]["image"] for name in APP_SERVICES}) == 1
    assert [name for name in APP_SERVICES if "build" in SERVICES[name]] == ["prepare"]
    assert [name for name in APP_SERVICES if SERVICES[name]["pull_policy"] != "never"] == ["prepare"]


def test_image_runs_as_non_root_user() -> None:
    users = re.findall(r"^USER (\S+)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert users == ["10001:10001"]


def test_every_service_rotates_logs() -> None:
    for service in SERVICES.values():
        assert set(service["logging"]["options"]) == {"max-size", "max-file"}


def test_only_prepare_service_gets_owner_credentials() -> None:
    privileged_services = [name for name in APP_SERVICES if "DATABASE_OWNER_URL" in SERVICES[name]["environment"]]
    assert privileged_services == ["prepare"]


def test_every_documented_setting_reaches_the_containers() -> None:
    # A variable is forwarded if its value interpolates the host's variable of the same name: ${NAME:...}.
    forwarded = {name for name, value in COMPOSE["x-environment"].items() if f"${{{name}:" in str(value)}
    assert read_documented_settings() - forwarded == {*SET_BY_COMPOSE, *NOT_FOR_CONTAINERS}


def test_launcher_forwards_every_documented_setting(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in read_documented_settings():
        monkeypatch.setenv(name, "of the instance")
    assert read_documented_settings() - set(launch._select_product_env(dict(os.environ))) == {"PYTHON"}


def test_empty_setting_falls_back_to_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_REDIRECT", "")
    monkeypatch.setenv("OIDC_SCOPES", " ")
    assert env.get_bool("SSL_REDIRECT", True)
    assert env.get_list("OIDC_SCOPES", "openid,email") == ["openid", "email"]


def test_worker_grace_period_lets_step_finish() -> None:
    assert SERVICES["worker"]["stop_grace_period"] == "330s"
    assert "REMAP_SIGTERM" not in SERVICES["worker"]["environment"], "Celery cannot cancel what runs in a thread"


def test_no_secret_has_a_default() -> None:
    text = (ROOT / "docker-compose.yml").read_text()
    for name in (*SECRET_GENERATORS, "POSTGRES_PASSWORD"):
        # Capture the two characters after each unescaped "${NAME". ":?" makes it required; ":-" would give it a
        # default.
        uses = re.findall(rf"(?<!\$)\$\{{{name}(.{{2}})", text)
        assert uses, name
        assert set(uses) == {":?"}, name


@pytest.fixture
def secrets_script(tmp_path: Path) -> Path:
    """A copy of bin/secrets in a temporary folder, because it writes .env to the project root."""
    (tmp_path / "bin").mkdir()
    return Path(shutil.copy(ROOT / "bin" / "secrets", tmp_path / "bin"))


def test_secrets_are_generated_once_with_owner_only_permissions(secrets_script: Path, tmp_path: Path) -> None:
    path = tmp_path / ".env"
    subprocess.run([secrets_script], cwd="/", check=True)
    original = path.read_text()
    variables = dict(line.split("=", 1) for line in original.splitlines())
    assert set(variables) == {*SECRET_GENERATORS, "POSTGRES_PASSWORD"}
    assert all(len(value) >= 40 for value in variables.values())
    assert path.stat().st_mode & 0o777 == 0o600
    path.write_text(f"{original}PORTAL_PORT=80\n")
    subprocess.run([secrets_script], cwd="/", check=True)
    assert path.read_text() == f"{original}PORTAL_PORT=80\n"


def test_secrets_survive_shell_redirect_to_env_file(secrets_script: Path, tmp_path: Path) -> None:
    command = f"cd '{tmp_path}' && umask 022 && bin/secrets > .env && cat .env"
    # Run twice: the second redirect truncates .env, yet the same secrets must come back.
    first, second = (subprocess.check_output(["sh", "-c", command]) for _ in range(2))
    assert first == second != b""
    assert (tmp_path / ".env").stat().st_mode & 0o777 == 0o600


def test_worker_command_uses_valid_celery_options() -> None:
    from celery.bin.celery import celery  # slow import that no other test needs

    args = SERVICES["worker"]["command"]
    valid_options = {option for parameter in celery.commands["worker"].params for option in parameter.opts}
    for arg in args[args.index("worker") + 1 :]:
        assert arg.partition("=")[0] in valid_options


def test_image_command_uses_valid_uvicorn_options() -> None:
    command = re.findall(r'"([^"]+)"', (ROOT / "Dockerfile").read_text().splitlines()[-1])
    valid_options = {
        option for parameter in uvicorn.main.params for option in (*parameter.opts, *parameter.secondary_opts)
    }
    assert {arg for arg in command if arg.startswith("--")} <= valid_options


@pytest.mark.parametrize(
    "command",
    [
        SERVICES["prepare"]["command"],
        ["python", "manage.py", "setup-link"],
    ],
    ids=["prepare", "setup-link"],
)
def test_management_commands_accept_their_arguments(command: list[str]) -> None:
    assert command[:2] == ["python", "manage.py"]
    name, *args = command[2:]
    django_command = load_command_class(get_commands()[name], name)
    django_command.create_parser("manage.py", name).parse_args(args)  # raises if invalid
