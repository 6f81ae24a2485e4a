"""Capture, restore, Undo and restarts, with real Compose and Postgres."""

import base64
import os
import shutil
import zlib

import pytest

from apps.portal.views.client_zipapp import build_archive
from rollback_portal.runner.compose.project import Role
from rollback_portal.runner.compose.state import ROLE_HEADINGS
from rollback_portal.runner.system.locks import lock_target
from tests.compose.engine_specs import CURRENT_DOCKER, SYSTEM_DOCKER
from tests.runners.docker.database_runner import Runner
from tests.runners.docker.host import build_service
from tests.runners.docker.restore_points.shop import PASSWORD, SECRET
from tests.support.waiting import wait_until

pytestmark = pytest.mark.engines(SYSTEM_DOCKER, CURRENT_DOCKER)

RUNNER_ID = 61234
SYSTEM_PYTHON = "/usr/bin/python3"
PROPERTIES = """
SELECT datdba::regrole, encoding, datcollate, datconnlimit, ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
    ARRAY(SELECT concat(setrole, setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1)
FROM pg_database d WHERE datname = current_database()
"""
OPEN_STAGED_DATABASE = "UPDATE pg_database SET datallowconn = true WHERE datname LIKE '%restoring%'"
PGBOUNCER = """
[databases]
* = host=/sockets user=app password={password}
[pgbouncer]
unix_socket_dir = /sockets
auth_type = any
pool_mode = transaction
server_login_retry = 0
"""


def read_catalogue(shop, point):
    return zlib.decompress(base64.b64decode(shop.succeed("restore_point_catalogue", point=point)["records"])).decode()


def test_only_the_approved_restore_runs_and_it_can_be_repeated_after_an_undo(shop):
    shop.reset('Shop\'s "data" $1')
    properties = shop.query(PROPERTIES)
    point, second = shop.upgrade()
    restore = shop.approve(point, shop.first)
    plan = shop.succeed("preflight", point=point, release=shop.first)
    assert plan["refusals"] == []
    data_store_note = ["ok", f"{ROLE_HEADINGS[Role.DATA_STORE]}: db."]
    assert data_store_note not in plan["notes"]
    assert data_store_note in shop.succeed("preflight", release=shop.first)["notes"]
    assert shop.succeed("preflight", point="../history", release=shop.first)["refusals"]
    for change in ({"checksum": "0"}, {"live_release": shop.first}, {"live_release": ""}, {"point": "missing"}):
        assert shop.run("restore", **restore | change)["status"] == "rejected"
    assert shop.list_extra_databases() == []

    result = shop.run("restore", **restore)
    [copy_name] = shop.list_extra_databases()
    copy = shop.list_points()[result["data"]["restore"]["safety_copy"]]
    assert copy_name in result["message"]
    assert (copy["safety_copy_name"], copy["release"], shop.query(PROPERTIES)) == (copy_name, second, properties)
    assert ("refunds" in read_catalogue(shop, point), "refunds" in read_catalogue(shop, copy["id"])) == (False, True)
    assert SECRET not in read_catalogue(shop, point)
    assert [database.name for database in Runner(shop.project, db="data_store").discover().databases] == [shop.name]

    shop.succeed("restore", **shop.approve(copy["id"], second))
    assert copy["id"] not in shop.list_points()
    assert shop.run("restore", **restore)["status"] == "rejected"  # its approval covered one swap
    shop.succeed("restore", **shop.approve(point, shop.first))
    assert (shop.list_orders(), shop.order("again"), len(shop.list_extra_databases())) == ({"before"}, "1", 2)


def test_first_point_is_restored_under_the_live_release_after_a_migration_fails_halfway(shop):
    shop.reset()
    shop.order("before")
    points = []
    shop.select("4")
    for _ in range(3):
        points.append(shop.take_point())
        with pytest.raises(Exception, match="division by zero"):
            shop.project.docker("compose", "run", "--rm", "--no-TTY", "migrate")
    listed = shop.list_points()
    assert list(listed) == [points[2], points[0]]
    assert listed[points[0]]["schema_digest"] != listed[points[2]]["schema_digest"]
    assert shop.order("broken") == ""

    restore = shop.approve(points[0], shop.first)
    assert restore["live_release"] == shop.first
    shop.succeed("restore", **restore)
    assert (shop.up(), shop.order("later")) == (shop.first, "1")
    shop.succeed("restore", **restore)
    assert shop.list_orders() == {"before", "later"}

    restore = shop.approve(points[0], shop.first)
    for _ in range(2):  # a new plan restores it again, once
        shop.succeed("restore", **restore)
    assert (shop.list_orders(), len(shop.list_extra_databases())) == ({"before"}, 2)


@pytest.mark.skipif(not shutil.which("pgbouncer", path="/usr/sbin"), reason="PgBouncer is not installed.")
def test_database_named_postgres_keeps_its_grants_and_settings_behind_pgbouncer(shop):
    (shop.directory / "sockets/pgbouncer.ini").write_text(PGBOUNCER.format(password=PASSWORD))
    pooler = shop.build_service("postgres:1", {}, entrypoint=["pgbouncer", "/sockets/pgbouncer.ini"], healthcheck={})
    shop.reset("postgres", port=6432, pooler=pooler)
    properties = shop.query(PROPERTIES)
    point, _ = shop.upgrade()
    with shop.write_continuously() as acknowledged:
        shop.succeed("restore", **shop.approve(point, shop.first))
    [copy] = shop.list_extra_databases()
    assert (shop.query(PROPERTIES), shop.order("later"), shop.list_tables()) == (properties, "1", ["orders"])
    assert shop.list_orders() | shop.list_orders(copy) >= acknowledged.keys()


def test_up_under_a_hold_does_not_migrate_again_and_the_fix_does(shop):
    def name_image(version):
        for service in ("web", "migrate"):
            shop.services[service]["image"] = f"shop:{version}"

    shop.reset(image="shop:1")
    name_image("2")
    point, _ = shop.upgrade()
    shop.succeed("restore", **shop.approve(point, shop.first))
    assert shop.fetch_status()["hold"]
    assert (shop.up(), shop.order("held"), shop.list_tables()) == (shop.first, "1", ["orders"])

    (shop.project.directory / "compose.override.yaml").unlink()
    name_image("3")
    shop.deploy("3")
    assert (shop.order("fixed"), shop.query("SELECT count(note) FROM store.orders")) == ("3", ["0"])


def test_added_service_is_refused_on_the_replaced_image_and_is_a_risk_on_another(shop):
    shop.reset()
    point = shop.take_point()
    for image in ("shop:${TAG}", "shop:3"):
        depends_on = {"web": {"condition": "service_healthy"}}
        shop.services["worker"] = build_service(image, depends_on=depends_on)
        shop.select("2")
        shop.project.docker("compose", "up", "--detach")
        shop.runner.kill()
        shop.start_runner()
        plan = shop.succeed("preflight", point=point, release=shop.first)
        assert "worker is not part of 1" in plan["mismatches" if image == "shop:3" else "refusals"][0]

    shop.succeed("restore", **shop.approve(point, shop.first))
    assert (shop.order("later"), shop.project.get_version("worker")) == ("1", "3")


def test_failed_swap_reverts_the_restored_configuration(shop):
    def deploy(version, colour):
        shop.select(version)
        (shop.project.directory / ".env").write_text(f"TAG={version}\nCOLOUR={colour}\n")
        return shop.up()

    shop.reset()
    shop.services["web"]["environment"]["COLOUR"] = "${COLOUR}"
    first, point = deploy("1", "red"), shop.take_point()
    deploy("2", "blue")
    options = {"point": point, "release": first, "restore_configuration": True}
    options["configuration_changes"] = shop.succeed("preflight", **options)["configuration_changes"]
    restore = shop.approve(point, first) | options

    # As the recovery does, this opens a database, so that the swap's statement has no effect when it arrives.
    shop.intercept("before", "RENAME TO", shop.format_psql_command(OPEN_STAGED_DATABASE, "template1"))
    assert shop.run("restore", **restore)["exit_code"] == 1
    assert (shop.project.directory / ".env").read_text() == "TAG=2\nCOLOUR=blue\n"
    assert (shop.list_extra_databases(), wait_until(lambda: shop.order("later"), interval=0.3)) == ([], "2")
    shop.succeed("restore", **restore)
    assert (shop.project.directory / ".env").read_text() == "TAG=1\nCOLOUR=red\n"


def test_unhealthy_target_reports_the_restore_and_can_be_undone(shop):
    shop.reset()
    point, second = shop.upgrade()
    shop.runner.kill()
    shop.start_runner(table="health_timeout_seconds = 3\n")
    shop.intercept("after", "RENAME TO", f"touch {shop.directory}/sockets/broken")
    result = shop.run("restore", **shop.approve(point, shop.first))
    progress = result["data"]["restore"]
    assert (result["exit_code"], result["data"]["changed"], progress["is_finished"]) == (1, True, False)
    assert shop.fetch_status()["restore_points"]["last_swap"] == progress
    assert shop.run("rollback", release=second)["status"] == "rejected"

    (shop.directory / "sockets/broken").unlink()
    shop.runner.kill()
    shop.start_runner()
    wait_until(lambda: shop.fetch_status()["restore_points"]["last_swap"]["is_finished"], interval=0.5)
    assert shop.approve(point, shop.first)["previous_restore"] == progress["safety_copy"]  # it would swap again
    shop.succeed("restore", **shop.approve(progress["safety_copy"], second))
    assert (shop.list_orders(), shop.order("later")) == ({"before", "after"}, "2")


def test_capture_describes_its_dump_and_a_failure_keeps_the_older_points(shop):
    shop.reset()
    shop.intercept("before", "pg_dump", shop.format_psql_command("CREATE TABLE store.late ()"))
    point = shop.take_point()
    assert '"late"' in read_catalogue(shop, point)
    files = sorted(shop.directory.glob("state/**/restore-points/*"))

    for action in ("exec > /dev/full", "echo PGDMP; exit 0"):  # a full disk, and a dump that is cut short
        shop.intercept("before", "pg_dump", action)
        assert shop.run_locally("restore-point").returncode == 1
        assert sorted(shop.directory.glob("state/**/restore-points/*")) == files

    shop.intercept("after", "pg_dump")
    shop.submit("take_restore_point")
    shop.runner.process.wait()
    shop.start_runner(points=", max_megabytes = 1")
    assert "max_megabytes" in shop.run("take_restore_point")["message"]
    assert list(shop.list_points()) == [point]

    shop.intercept("before", "df -Pk", "echo volume 100 99 1 99% /data; exit 0")
    assert "Free some space" in shop.run("restore", **shop.approve(point, shop.first))["message"]
    assert shop.order("later") == "1"


def test_administrator_restores_and_deletes_the_safety_copy_without_the_portal(shop):
    if not os.path.exists(SYSTEM_PYTHON):
        pytest.skip("There is no Python that an unprivileged user can read.")
    shop.reset()
    (shop.directory / "runner.pyz").write_bytes(build_archive("runner"))
    shop.local_program = (SYSTEM_PYTHON, "-IS", str(shop.directory / "runner.pyz"))
    shop.order("before")
    shop.runner.kill()
    # As after an installation, the commands become an unprivileged user that has the service's capabilities.
    shop.directory.chmod(0o711)
    for path in (shop.runner.state_directory, *shop.runner.state_directory.rglob("*")):
        os.chown(path, RUNNER_ID, RUNNER_ID)
    result = shop.run_locally("restore-point")
    assert result.returncode == 0, result
    [dump] = shop.directory.glob("state/**/*.dump")
    assert (dump.stat().st_uid, dump.parent.stat().st_uid) == (0, RUNNER_ID)
    point = dump.stem
    shop.select("2")
    shop.project.docker("compose", "up", "--detach")

    assert point in shop.run_locally("releases").stdout
    assert shop.run_locally("rollback", "1", "--point", point).returncode == 2  # unconfirmed
    result = shop.run_locally("rollback", "1", "--point", point, "--yes")
    assert result.returncode == 0, result
    [copy] = shop.list_extra_databases()
    assert copy in shop.portal.requests["local-rollbacks"][-1]["message"]
    assert (shop.order("later"), shop.list_tables()) == ("1", ["orders"])

    assert [shop.run_locally("delete-safety-copy", name, "--yes").returncode for name in (point, "shop")] == [1, 1]
    assert shop.run_locally("delete-safety-copy", copy).returncode == 2
    assert shop.run_locally("delete-safety-copy", copy, "--yes").returncode == 0
    assert shop.list_extra_databases() == []
    assert copy not in shop.run_locally("releases").stdout


def test_start_and_restart_use_the_existing_containers(shop):
    shop.reset()
    container_ids = shop.project.docker("ps", "--all", "--quiet")
    shop.project.docker("compose", "stop", "db")
    assert shop.fetch_status()["restartable_services"] == [
        {"name": "db", "role": "data_store", "is_running": False},
        {"name": "web", "role": "application", "is_running": True},
    ]
    assert shop.run_locally("restore-point").returncode == 1
    with lock_target(shop.directory / "state/targets/compose/shop"):
        assert shop.run("start_service", service="db")["status"] == "rejected"
    assert shop.run("start_service", service="migrate")["status"] == "rejected"
    shop.succeed("restart_service", service="web")
    assert shop.order("early") == ""  # its dependency was not started

    shop.succeed("start_service", service="db")
    assert (shop.order("later"), shop.project.docker("ps", "--all", "--quiet")) == ("1", container_ids)


def test_only_a_project_that_never_ran_may_deploy_without_a_point(shop):
    shop.reset()
    shop.runner.kill()
    shop.project.docker("compose", "down")
    assert shop.run_locally("restore-point").returncode == 1
    shutil.rmtree(shop.directory / "state/targets")
    assert shop.run_locally("restore-point").returncode == 1  # its data directory exists

    shop.services["db"]["volumes"] = []
    shop.select("1")
    result = shop.run_locally("restore-point")
    assert (result.returncode, "never run" in result.stdout) == (0, True)
