"""Which containers a `logs` job reads, and what it masks. `docker compose config` is real, and the Engine is not."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from rollback_portal.runner.compose import logs
from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.recording import HISTORY_LOCK, SWITCH_LOCK
from rollback_portal.runner.compose.target import parse_target
from rollback_portal.runner.protocol import MAX_LOG_LINE_LENGTH, MAX_LOG_LINES
from rollback_portal.runner.system.locks import hold_lock, lock_target
from rollback_portal.runner.system.masking import MASK
from rollback_portal.runner.targets.base import ConfigurationError, JobRejectedError
from tests.runners.support.fake_engine import find_compose
from tests.runners.support.shop import Shop

pytestmark = pytest.mark.skipif(not find_compose(), reason="The Docker Compose plugin is not installed.")

ERROR = "ValueError: Missing staticfiles manifest entry for 'app.css'"
TOKEN = "tok.QZ81.mmxw.7Kpd"


@pytest.fixture
def shop(tmp_path):
    shop = Shop(tmp_path)
    shop.target = replace(shop.target, allows_logs=True)
    return shop


def read(shop):
    return {container["name"]: container for container in shop.run_job("logs").data["containers"]}


def read_web(shop, *lines):
    shop.engine.logs["web"] = list(lines)
    return [line["text"] for line in read(shop)["web-1"]["lines"]]


def test_logs_need_consent_in_the_configuration(shop):
    table = {"directory": str(shop.directory)}
    assert parse_target("shop", {**table, "read_logs": True}).describe()["read_logs"] is True
    with pytest.raises(ConfigurationError):
        parse_target("shop", {**table, "read_logs": "no"})
    with pytest.raises(JobRejectedError, match="arguments"):
        shop.run_job("logs", service="db")

    shop.target = parse_target("shop", table)
    assert shop.target.describe()["read_logs"] is False
    with pytest.raises(JobRejectedError, match="--read-logs"):
        shop.run_job("logs")
    assert shop.engine.commands == []


def test_every_source_of_variables_is_masked(shop):
    (shop.directory / "web.env").write_text('FROM_FILE=from-file\nLITERAL=overridden\nKEY="first-line\nsecond-line"\n')
    (shop.directory / "signing").write_text("from-secret\n")
    environment = {
        "LITERAL": "from-compose",
        "SHELL_ONLY": "${SHELL_ONLY:-}",
        "DATABASE_URL": "postgres://shop:hunter%40two@db/shop",
        "CREDENTIALS": '{"key": "0123456789abcdef0123"}',
        "LOG_LEVEL": "error",
    }
    shop.deploy("1.0", {"environment": {"ROTATED": "from-old-release"}})
    shop.write(
        "2.0", {"environment": environment, "env_file": "web.env", "secrets": ["key"]}, variables="X=from-dotenv"
    )
    path = shop.directory / "compose.yaml"
    path.write_text(json.dumps({**json.loads(path.read_text()), "secrets": {"key": {"file": "signing"}}}))
    shop.up(SHELL_ONLY="from-shell")

    secrets = [
        *("from-compose", "from-shell", "from-file", "overridden", "from-dotenv", "from-secret", "from-old-release"),
        *("first-line", "second-line", "hunter@two", "0123456789abcdef0123", "from\x1b[1m-file"),
    ]
    assert read_web(shop, *(f"<{secret}>" for secret in secrets)) == [f"<{MASK}>"] * len(secrets)
    assert read_web(shop, ERROR, "error: amqp://me:unlisted@mq.") == [ERROR, f"error: amqp://me:{MASK}@mq."]

    (shop.directory / "signing").unlink()
    with pytest.raises(JobRejectedError, match="could not be masked"):
        read(shop)


def test_value_that_is_cut_is_masked(shop):
    shop.deploy("1.0", {"environment": {"TOKEN": TOKEN}})
    assert read_web(shop, f"{TOKEN[6:]} was sent", f"sent {TOKEN[:9]}") == [f"{MASK} was sent", f"sent {MASK}"]
    at_shown_limit = "x" * (MAX_LOG_LINE_LENGTH - 10) + TOKEN + "x" * 100
    at_raw_limit = TOKEN * 1000
    assert "QZ81" not in "".join(read_web(shop, at_shown_limit, at_raw_limit))


def test_value_that_podman_splits_with_timestamps_is_masked(shop):
    shop.deploy("1.0", {"environment": {"TOKEN": TOKEN}})
    stamp = "2026-01-01T00:00:00.5+01:00 "
    lines = [f"key {TOKEN[:index]}{stamp}{TOKEN[index:]} (401)" for index in range(1, len(TOKEN))]
    lines.append(f"key {stamp.join(TOKEN)} (401)")

    assert set(read_web(shop, *lines)) == {f"key {MASK} (401)"}
    assert read_web(shop, f"key {TOKEN[:9]}{stamp}on stderr") == [f"key {MASK}{stamp}on stderr"]
    assert read_web(shop, f"{stamp}INFO {TOKEN}") == [f"{stamp}INFO {MASK}"]


def test_size_is_limited_and_the_last_lines_are_kept(shop):
    shop.deploy("1.0", {})
    assert read_web(shop, *map(str, range(1000))) == list(map(str, range(1000 - MAX_LOG_LINES, 1000)))
    lines = read_web(shop, *["x" * 20_000] * 100, ERROR)
    assert (lines[-1], len(lines[0]), lines[0][-1]) == (ERROR, MAX_LOG_LINE_LENGTH, "…")
    assert sum(map(len, lines)) <= logs.MAX_CONTAINER_LOG_LENGTH


def test_data_stores_are_not_read_whatever_their_configured_role(shop):
    other = {"image": "proxy:1", "restart": "always"}
    shop.deploy(
        "1.0",
        {},
        nginx={**other, "ports": ["80:80"], "depends_on": ["web"]},
        migrate={"image": "acme/shop:${TAG}"},
        db={**other, "expose": [5432]},
        cache={**other, "expose": [6379]},
        queue=other,
        embedded={"image": "acme/shop:${TAG}", "restart": "always"},
        removed=other,
    )
    path = shop.directory / "compose.yaml"
    definition = json.loads(path.read_text())
    del definition["services"]["removed"]
    path.write_text(json.dumps(definition))
    roles = {"cache": Role.JOB, "queue": Role.OTHER, "embedded": Role.DATA_STORE, "migrate": Role.JOB}
    shop.target = replace(shop.target, settings=replace(shop.target.settings, roles=roles))

    assert list(read(shop)) == ["web-1", "migrate-1", "nginx-1"]
    assert shop.engine.commands.count("logs") == 3
    assert shop.results[-1].data["excluded_services"] == ["cache", "db", "embedded", "queue"]


def test_lines_are_attributed_to_the_release_that_wrote_them(shop):
    job = {"image": "acme/shop:${TAG}", "restart": "no"}
    shop.target = replace(shop.target, settings=replace(shop.target.settings, roles={"migrate": Role.JOB}))
    for version in ("1.0", "2.0"):
        shop.deploy(version, {}, migrate=job)
    assert shop.run_job("logs").data["version"] == "2.0"

    shop.roll_back("1.0")
    sources = {name: (container["image"], container["is_in_release"]) for name, container in read(shop).items()}
    assert sources == {"web-1": ("acme/shop:1.0", True), "migrate-1": ("acme/shop:2.0", False)}
    assert shop.results[-1].data["version"] == "1.0"


def test_read_neither_waits_for_a_rollback_nor_records_a_release(shop):
    shop.deploy("1.0", {})
    shop.write("2.0", {})
    shop.engine.compose(["up"], {})
    directory = shop.engine.state_directory
    history = (directory / "history.json").read_text()
    with (
        ThreadPoolExecutor(1) as executor,
        lock_target(directory),
        hold_lock(directory / SWITCH_LOCK),
        hold_lock(directory / HISTORY_LOCK),
    ):
        data = executor.submit(shop.run_job, "logs").result(timeout=60).data
    assert (data["version"], data["containers"][0]["image"]) == ("", "acme/shop:2.0")
    assert (directory / "history.json").read_text() == history


def test_reads_beyond_the_limit_are_refused_instead_of_queued(shop):
    shop.deploy("1.0", {})
    with logs._read_slots, logs._read_slots, pytest.raises(JobRejectedError, match="Try again"):
        read(shop)
    assert read_web(shop, ERROR) == [ERROR]
