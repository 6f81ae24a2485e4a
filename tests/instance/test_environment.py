"""The environment variables passed to the portal's processes."""

import os
import ssl
import subprocess
import sys
from pathlib import Path

import dj_database_url
import kombu
import pytest
import redis
from django.core.exceptions import ImproperlyConfigured
from psycopg_pool.base import AttemptWithBackoff

from rollback_portal.distribution import ROOT
from rollback_portal.environment import apply_request_timeouts, build_celery_broker_url, build_database_config
from rollback_portal.instance import children, environment
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.environment import ListenAddress
from rollback_portal.instance.keys import SECRET_GENERATORS

SOCKET_DIR = Path("/tmp/portal-x y")
SECRETS = {name: make() for name, make in SECRET_GENERATORS.items()}
LISTEN_ADDRESS = ListenAddress("127.0.0.1", 8123, "demo")


@pytest.fixture(autouse=True)
def clear_env_overrides(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SECRET_KEY", "ENCRYPTION_KEYS", "ALLOWED_HOSTS", "BASE_URL"):
        monkeypatch.delenv(name, raising=False)


def test_database_urls_are_parsed_by_dj_database_url() -> None:
    env = environment.build_database_urls(SOCKET_DIR, SECRETS)
    app, owner = (dj_database_url.parse(env[name]) for name in ("DATABASE_URL", "DATABASE_OWNER_URL"))
    assert (app["USER"], owner["USER"]) == ("portal", "portal_owner")
    assert app["NAME"] == owner["NAME"] == "portal"
    assert app["OPTIONS"]["host"] == owner["OPTIONS"]["host"] == str(SOCKET_DIR)
    assert app["PASSWORD"] == SECRETS["DATABASE_PASSWORD"] != owner["PASSWORD"]


def test_broker_url_is_parsed_by_redis() -> None:
    client = redis.Redis.from_url(environment.build_valkey_url(SOCKET_DIR)["REDIS_URL"])
    assert client.connection_pool.connection_kwargs["path"] == f"{SOCKET_DIR}/valkey.sock"


def test_web_and_worker_do_not_get_owner_database_url(data_paths: DataDir) -> None:
    env = {
        **environment.build_instance_env(data_paths, LISTEN_ADDRESS, SECRETS),
        **environment.build_database_urls(SOCKET_DIR, SECRETS),
    }
    for child in (children.build_web(LISTEN_ADDRESS, env), children.build_worker(1, env)):
        assert "DATABASE_URL" in child.env
        assert "DATABASE_OWNER_URL" not in child.env
    assert "DATABASE_OWNER_URL" in children.build_prepare(env, demo=True).env


def test_environment_overrides_generated_settings(data_paths: DataDir, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET_KEY", "mine")
    monkeypatch.setenv("BASE_URL", "https://portal.example")
    env = environment.build_instance_env(data_paths, LISTEN_ADDRESS, SECRETS)
    assert (env["SECRET_KEY"], env["BASE_URL"]) == ("mine", "https://portal.example")
    assert env["ENCRYPTION_KEYS"] == SECRETS["ENCRYPTION_KEYS"]


def test_wildcard_bind_allows_local_hostnames(data_paths: DataDir) -> None:
    env = environment.build_instance_env(data_paths, ListenAddress("0.0.0.0", 8123, "up"), SECRETS)
    hosts = env["ALLOWED_HOSTS"].split(",")
    assert "0.0.0.0" not in hosts
    assert "*" not in hosts
    assert {"localhost", "127.0.0.1"} < set(hosts)


def test_log_level_applies_to_workers() -> None:
    script = (
        "import django, logging; from rollback_portal.celery import app\n"
        "django.setup(); app.log.setup(logging.WARNING); print(logging.getLogger().level == logging.INFO)"
    )
    env = {**os.environ, "SECRET_KEY": SECRETS["SECRET_KEY"], "LOG_LEVEL": "INFO"}
    result = subprocess.run([sys.executable, "-c", script], env=env, capture_output=True, text=True, check=True)
    assert result.stdout == "True\n"


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param(["-m", "uvicorn", "--port=0", "rollback_portal.asgi:application"], id="web"),
        pytest.param(["-m", "celery", "-A", "rollback_portal", "worker"], id="worker"),
        pytest.param(["manage.py", "prepare"], id="prepare"),
    ],
)
@pytest.mark.parametrize(
    ("name", "remedy"),
    [("KEEP_DAYS", "Move its value to RETENTION_DAYS"), ("RETENTION_DAYS", "Valid names: sessions")],
)
def test_unsupported_retention_setting_stops_every_process(
    arguments: list[str], name: str, remedy: str, tmp_path: Path
) -> None:
    absent_servers = {"DATABASE_URL": f"postgresql:///portal?host={tmp_path}", "REDIS_URL": f"unix://{tmp_path}/valkey"}
    env = {**os.environ, **absent_servers, "SECRET_KEY": SECRETS["SECRET_KEY"], name: "probe-rounds=900"}
    result = subprocess.run(
        [sys.executable, *arguments], env=env, cwd=ROOT, capture_output=True, text=True, check=False, timeout=60
    )
    assert result.returncode != 0
    assert remedy in result.stdout + result.stderr


def test_empty_keep_days_is_accepted() -> None:
    # Compose passes an unset variable as empty.
    env = {**os.environ, "SECRET_KEY": SECRETS["SECRET_KEY"], "KEEP_DAYS": "", "RETENTION_DAYS": "probes=900"}
    script = "from rollback_portal import settings; print(settings.RETENTION_DAYS)"
    result = subprocess.run([sys.executable, "-c", script], env=env, capture_output=True, text=True, check=True)
    assert result.stdout == "['probes=900']\n"


def test_saved_environment_round_trips_and_is_private(data_paths: DataDir) -> None:
    env = {
        **environment.build_instance_env(data_paths, LISTEN_ADDRESS, SECRETS),
        **environment.build_database_urls(SOCKET_DIR, SECRETS),
    }
    environment.save(data_paths.environment, env)
    assert environment.load(data_paths.environment) == env
    assert data_paths.environment.stat().st_mode & 0o777 == 0o600


def test_listen_address_is_persisted(data_paths: DataDir) -> None:
    # Nothing is saved yet, so the default port applies.
    assert environment.load_listen_address(data_paths.listen_address).port == 8000
    environment.save_listen_address(data_paths.listen_address, LISTEN_ADDRESS)
    assert environment.load_listen_address(data_paths.listen_address) == LISTEN_ADDRESS


def test_shutdown_stages_stop_databases_last(data_paths: DataDir) -> None:
    assert (
        children.get_shutdown_stage("worker-2")
        == children.get_shutdown_stage("worker")
        == children.get_shutdown_stage("web")
        == 0
    )
    assert (
        children.get_shutdown_stage("simulators")
        < children.get_shutdown_stage("valkey")
        < children.get_shutdown_stage("postgres")
    )


def test_database_reconnect_backoff_stays_under_three_seconds() -> None:
    pool_options = build_database_config("postgresql://portal@db.example/portal")["OPTIONS"]["pool"]
    # Replay the pool's reconnect schedule on a simulated clock (`now`, in seconds) and collect each delay.
    attempt, now, delays = AttemptWithBackoff(timeout=pool_options["reconnect_timeout"]), 1.0, [0.0]
    while not attempt.time_to_give_up(now):
        attempt.update_delay(now)
        now += attempt.delay
        delays.append(attempt.delay)
    assert max(delays) < 3


@pytest.mark.parametrize(("query", "verify_mode"), [("", ssl.CERT_REQUIRED), ("?ssl_cert_reqs=none", ssl.CERT_NONE)])
def test_celery_verifies_broker_certificate_by_default(query: str, verify_mode: ssl.VerifyMode) -> None:
    url = build_celery_broker_url(f"rediss://broker.example:6380/0{query}")
    assert kombu.Connection(url).ssl == {"ssl_cert_reqs": verify_mode}


@pytest.mark.parametrize(
    ("query", "worker_timeout", "request_timeout"), [("", 3000, 12000), ("?options=-c%20lock_timeout%3D500", 500, 500)]
)
def test_request_waits_longer_for_a_lock_than_a_worker_by_default(query, worker_timeout, request_timeout):
    options = build_database_config(f"postgresql://portal@db.example/portal{query}")["OPTIONS"]
    assert f"lock_timeout={worker_timeout}" in options["options"].split()

    apply_request_timeouts(options)

    assert f"lock_timeout={request_timeout}" in options["options"].split()


@pytest.mark.parametrize(("setting", "scale"), [("", 1), ("20", 20)])
def test_timeout_scale_multiplies_the_database_timeouts(setting, scale, monkeypatch):
    monkeypatch.setenv("PORTAL_TIMEOUT_SCALE", setting)
    options = build_database_config("postgresql://localhost/portal")["OPTIONS"]
    assert options["connect_timeout"] == options["pool"]["timeout"] == 5 * scale
    assert f"statement_timeout={10_000 * scale} -c lock_timeout={3000 * scale} " in options["options"]
    assert f"idle_in_transaction_session_timeout={15_000 * scale} " in options["options"]
    apply_request_timeouts(options)
    assert f"statement_timeout={25_000 * scale} -c lock_timeout={12_000 * scale} " in options["options"]


@pytest.mark.parametrize("setting", ["0", "-1", "1.5", "21", "slow"])
def test_invalid_timeout_scale_is_refused(setting, monkeypatch):
    monkeypatch.setenv("PORTAL_TIMEOUT_SCALE", setting)
    with pytest.raises(ImproperlyConfigured, match="PORTAL_TIMEOUT_SCALE"):
        build_database_config("postgresql://localhost/portal")
