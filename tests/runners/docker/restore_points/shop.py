"""A shop with a real Postgres and a migration job, and the runner that restores it.

Its containers run this machine's Postgres programs. Release 2 drops a column and adds a referencing table.
"""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import tempfile
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from rollback_portal.distribution import ROOT
from rollback_portal.instance.binaries import ensure_database_binaries
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.runner.protocol import JobKind
from rollback_portal.runner.recovery_protocol import RestoreProgress
from tests.compose.engine import PrivateEngine
from tests.runners.docker.host import TeamProject, build_service
from tests.runners.fake_portal import FakePortal
from tests.runners.processes import MODULE_COMMAND, REPOSITORY, RunnerProcess
from tests.support.waiting import wait_until

SECRET = "dummy-card-4242"
PASSWORD = "dummy-password"
JOB_TIMEOUT_SECONDS = 900
READ_ONLY_OPERATIONS = ("status", "preflight", "catalogue", "keep_restore_points", "restore_point_catalogue")
START_DATABASE = """
if [ ! -e /data/main ]; then
    echo "$POSTGRES_PASSWORD" > /data/password
    initdb --no-sync --username=owner --pwfile=/data/password --auth=password /data/main
fi
exec postgres -D /data/main -k /sockets -c listen_addresses= $OPTIONS
"""
CREATE_DATABASE = """
SELECT 'CREATE ROLE app LOGIN PASSWORD ' || quote_literal(:'password')
WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'app') \\gexec
SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE NOT datistemplate \\gexec
CREATE DATABASE postgres;
SELECT format('CREATE DATABASE %I ENCODING ''UTF8'' TEMPLATE template0', :'name') WHERE :'name' <> 'postgres' \\gexec
REVOKE ALL ON DATABASE :"name" FROM PUBLIC;
GRANT CONNECT, CREATE ON DATABASE :"name" TO app;
ALTER DATABASE :"name" SET work_mem = '5MB';
ALTER ROLE app IN DATABASE :"name" SET search_path = store, public;
"""
CREATE_ORDERS = f"""
CREATE SCHEMA IF NOT EXISTS store;
CREATE TABLE IF NOT EXISTS orders (name text PRIMARY KEY, card text DEFAULT '{SECRET}');
"""
MIGRATIONS = {
    "1": CREATE_ORDERS,
    "2": "ALTER TABLE orders DROP IF EXISTS card; CREATE TABLE IF NOT EXISTS refunds (name text REFERENCES orders);",
    "3": "ALTER TABLE orders ADD IF NOT EXISTS note text;",
    "halfway": "ALTER TABLE orders DROP IF EXISTS card; SELECT 1 / 0;",
}
# `GET /cgi-bin/order?NAME` stores an order, and acknowledges it with the release's version. Release 1 needs `card`.
ORDER_SCRIPT = """#!/bin/sh
echo; psql -qc "INSERT INTO orders (name) VALUES ('$QUERY_STRING') RETURNING {column}" > /dev/null && echo {version}
"""
# Runs the real CLI, and runs the test's `action` once before or after the first call that matches its pattern.
DOCKER_WRAPPER = """#!/bin/sh
trigger() {{
    [ -e {directory}/$1 ] && read -r pattern < {directory}/$1 || return 0
    case $arguments in *"$pattern"*) rm {directory}/$1; . {directory}/action ;; esac
}}
arguments=$*
trigger before
[ -e {directory}/after ] || exec {docker} "$@"
{docker} "$@"; status=$?
trigger after
exit $status
"""


class Shop:
    """`run` sends a job to a runner process through a scripted portal, and `run_locally` runs a local command."""

    def __init__(self, project: TeamProject, portal: FakePortal, *, is_durable: bool) -> None:
        self.project, self.portal, self.directory = project, portal, project.directory.parent
        self.postgres = ensure_database_binaries(ROOT / ".data-test", DatabaseUser()).resolve()
        self.options = "" if is_durable else "-c fsync=off"
        self.name = "shop"
        self.runner: RunnerProcess | None = None
        for name in ("data", "sockets", "bin"):
            (self.directory / name).mkdir()
            os.chown(self.directory / name, 65534, 65534)
        docker = shutil.which("docker", path=project.variables["PATH"])
        (self.directory / "bin/docker").write_text(DOCKER_WRAPPER.format(directory=self.directory, docker=docker))
        (self.directory / "bin/docker").chmod(0o755)
        subprocess.run(project.engine.build_command(["ip", "link", "set", "lo", "up"]), check=True)
        project.import_image("postgres:1", "1", port=5432)
        for version, migration in MIGRATIONS.items():
            script = ORDER_SCRIPT.format(column="card" if version == "1" else "name", version=version)
            files = {"migration.sql": migration.encode(), "www/cgi-bin/order": script.encode()}
            project.import_image(f"shop:{version.replace('halfway', '4')}", version, files=files)

    def build_service(self, image: str, variables: dict[str, str], **fields: object) -> dict[str, object]:
        programs = filter(os.path.exists, ("/usr", "/bin", "/lib", "/lib64", "/etc/passwd", self.postgres.parent))
        volumes = [f"{self.directory}/sockets:/sockets", *(f"{path}:{path}:ro" for path in programs)]
        environment = {"PATH": f"{self.postgres}:/usr/sbin:/usr/bin", "PGHOST": "/sockets", **variables}
        fields["volumes"] = [*volumes, *fields.get("volumes", ())]
        return build_service(image, user="65534", environment=environment, **fields)

    def reset(self, name: str = "shop", image: str = "shop:${TAG}", port: int = 5432, **services: object) -> None:
        """Start again with release 1, an empty database and a new runner. The database's container is reused."""
        self.name, self.local_program = name, MODULE_COMMAND
        self.stop_runner()
        shutil.rmtree(self.directory / "state", ignore_errors=True)
        for path in ("before", "after", "compose.override.yaml"):
            for directory in (self.directory, self.project.directory):
                (directory / path).unlink(missing_ok=True)
        login = {"PGUSER": "app", "PGPASSWORD": PASSWORD, "PGDATABASE": name}
        self.services = {
            "db": self.build_service(
                "postgres:1",
                {"POSTGRES_USER": "owner", "POSTGRES_PASSWORD": PASSWORD, "OPTIONS": self.options},
                entrypoint=["sh", "-ec", START_DATABASE.replace("$", "$$")],
                volumes=[f"{self.directory}/data:/data"],
                stop_signal="SIGINT",
                healthcheck={"test": ["CMD", "pg_isready"], "interval": "2s", "retries": 100},
            ),
            "migrate": self.build_service(
                image,
                login,
                entrypoint=["psql", "-v", "ON_ERROR_STOP=1", "-f", "/migration.sql"],
                healthcheck={"disable": True},
            ),
            "web": self.build_service(
                image,
                {**login, "PORT": "127.0.0.1:8080", "PGPORT": str(port)},
                restart="always",
                healthcheck={"test": ["CMD", "test", "!", "-e", "/sockets/broken"], "interval": "500ms", "retries": 2},
                depends_on={"migrate": {"condition": "service_completed_successfully"}},
            ),
            **services,
        }
        (self.directory / "sockets/broken").unlink(missing_ok=True)
        self.select("1")
        self.project.docker("compose", "up", "--detach", "--remove-orphans", "db")
        wait_until(lambda: self.psql("SELECT 1", "template1").returncode == 0, interval=0.2)
        assert self.psql(CREATE_DATABASE, "template1").returncode == 0
        self.start_runner()
        self.first = self.deploy("1")

    def start_runner(self, table: str = "", points: str = "") -> None:
        roles = dict.fromkeys(self.services, "other") | {"db": "data_store", "migrate": "job", "web": "application"}
        roles |= {"worker": "application"} if "worker" in roles else {}
        config = (
            f"[compose.shop]\n{self.project.format_settings(PATH=f'{self.directory}/bin:/usr/bin:/bin')}"
            f'project = "{self.project.directory.name}"\nallow_restart = true\n'
            f'databases = [{{ engine = "postgres", service = "db", name = {json.dumps(self.name)} }}]\n'
            f'restore_points = {{ service = "db", name = {json.dumps(self.name)}{points} }}\n{table}'
        ) + "".join(f'roles.{service} = "{role}"\n' for service, role in roles.items())
        variables = {"PORTAL_URL": f"http://127.0.0.1:{self.portal.server_port}", "RUNNER_ENROLMENT_TOKEN": "token"}
        self.runner = RunnerProcess(self.directory, config, variables)
        self.runner.start()

    def stop_runner(self) -> None:
        if self.runner:
            self.runner.kill()

    def select(self, version: str) -> None:
        self.project.write_services(**self.services)
        (self.project.directory / ".env").write_text(f"TAG={version}\n")

    def deploy(self, version: str) -> str:
        """Deploy as the team does, and return the release's reference."""
        self.select(version)
        return self.up()

    def up(self) -> str:
        self.project.docker("compose", "up", "--detach")
        wait_until(lambda: not self.project.docker("ps", "--quiet", "--filter=health=starting"), interval=0.3)
        return self.fetch_status()["current"]

    def upgrade(self) -> tuple[str, str]:
        """Store an order on each side of a point and of release 2. Return that point and that release."""
        assert self.order("before") == "1"
        point = self.take_point()
        second = self.deploy("2")
        assert self.order("after") == "2"
        return point, second

    def submit(self, operation: str, **arguments: object) -> str:
        fields = {"operation": operation, "arguments": arguments, "read_only": operation in READ_ONLY_OPERATIONS}
        return self.portal.submit(kind=JobKind.COMPOSE, target="shop", **fields)

    def wait_for(self, job_id: str) -> dict:
        return wait_until(lambda: self.portal.results.get(job_id), JOB_TIMEOUT_SECONDS, 0.05)

    def run(self, operation: str, **arguments: object) -> dict:
        return self.wait_for(self.submit(operation, **arguments))

    def succeed(self, operation: str, **arguments: object) -> dict:
        result = self.run(operation, **arguments)
        assert result["exit_code"] == 0, (result, self.runner.log)
        return result["data"]

    def run_locally(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        options = ["--config", str(self.runner.config_path), "--state-dir", str(self.runner.state_directory)]
        command = [*self.local_program, *arguments, *options]
        return subprocess.run(command, cwd=REPOSITORY, stdin=subprocess.DEVNULL, capture_output=True, text=True)

    def fetch_status(self) -> dict:
        return self.succeed("status")

    def take_point(self) -> str:
        return self.succeed("take_restore_point")["point"]

    def list_points(self) -> dict[str, dict]:
        return {point["id"]: point for point in self.fetch_status()["restore_points"]["points"]}

    def approve(self, point: str, release: str) -> dict:
        """Return the arguments of a restore, without a preflight."""
        status = self.fetch_status()
        [checksum] = [entry["checksum"] for entry in status["restore_points"]["points"] if entry["id"] == point]
        swap, live_release = status["restore_points"]["last_swap"], status["current"]
        previous = RestoreProgress(**swap).select_previous_restore(point, release, live_release) if swap else ""
        binding = {"checksum": checksum, "live_release": live_release, "previous_restore": previous}
        return {"point": point, "release": release, **binding}

    def intercept(self, moment: str, pattern: str, action: str = "") -> None:
        """Run a shell command before or after the runner's next matching Docker call. By default, kill the runner."""
        (self.directory / "action").write_text(action or f"kill -KILL {self.runner.process.pid}; exit 1")
        (self.directory / moment).write_text(f"{pattern}\n")

    def build_psql_command(self, database: str = "") -> list[str]:
        options = ["-XqAt", "-v", "ON_ERROR_STOP=1", "-v", f"name={self.name}", "-v", f"password={PASSWORD}"]
        options += ["-h", f"{self.directory}/sockets", "-U", "owner"]
        return [
            "env",
            f"PGPASSWORD={PASSWORD}",
            f"PGDATABASE={database or self.name}",
            f"{self.postgres}/psql",
            *options,
        ]

    def format_psql_command(self, sql: str, database: str = "") -> str:
        return f"{shlex.join([*self.build_psql_command(database), '-c', sql])} > /dev/null"

    def psql(self, sql: str, database: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.build_psql_command(database), input=sql, capture_output=True, text=True)

    def query(self, sql: str, database: str = "") -> list[str]:
        result = self.psql(sql, database)
        assert result.returncode == 0, result.stderr
        return result.stdout.splitlines()

    def list_orders(self, database: str = "") -> set[str]:
        return set(self.query("SELECT name FROM store.orders", database))

    def list_tables(self, database: str = "") -> list[str]:
        return self.query("SELECT tablename FROM pg_tables WHERE schemaname = 'store' ORDER BY 1", database)

    def list_extra_databases(self) -> list[str]:
        condition = "NOT datistemplate AND datname NOT IN ('postgres', :'name')"
        return self.query(f"SELECT datname FROM pg_database WHERE {condition} ORDER BY oid", "template1")

    def order(self, name: str) -> str:
        """Place an order over HTTP. Return the version that acknowledged it, or ""."""
        namespace = ["nsenter", f"--target={self.project.engine.pid}", "--net"]
        command = [*namespace, "busybox", "wget", "-qO-", "-Y", "off", f"http://127.0.0.1:8080/cgi-bin/order?{name}"]
        return subprocess.run(command, capture_output=True, text=True).stdout.strip()

    @contextmanager
    def write_continuously(self) -> Iterator[dict[str, float]]:
        """Yield the acknowledged orders, each with the monotonic time of its acknowledgement."""
        acknowledged: dict[str, float] = {}
        is_done = threading.Event()

        def write() -> None:
            while not is_done.wait(0.1):
                if self.order(name := uuid.uuid4().hex):
                    acknowledged[name] = time.monotonic()

        writer = threading.Thread(target=write)
        writer.start()
        try:
            wait_until(lambda: acknowledged)
            yield acknowledged
            count = len(acknowledged)
            wait_until(lambda: len(acknowledged) > count)
        finally:
            is_done.set()
            writer.join()


@contextmanager
def open_shop(engine: PrivateEngine, *, is_durable: bool = False) -> Iterator[Shop]:
    """Yield a shop to `reset`. Its directory is short, because it holds Postgres's socket."""
    with tempfile.TemporaryDirectory(prefix="shop-") as directory, FakePortal() as portal:
        threading.Thread(target=portal.serve_forever, args=[0.05], daemon=True).start()
        project = TeamProject(engine, Path(directory, "restorable"))
        project.directory.mkdir()
        shop = Shop(project, portal, is_durable=is_durable)
        try:
            yield shop
        finally:
            shop.stop_runner()
            portal.shutdown()
            if container_ids := project.docker("ps", "--all", "--quiet").split():
                project.docker("rm", "--force", *container_ids)
            project.docker("image", "prune", "--all", "--force")
