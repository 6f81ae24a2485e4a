"""The whole product as real processes in a temporary directory; any process can be killed, any link cut."""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
import string
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import psycopg

from apps.rollbacks.lease.lease import SCHEMA_EPOCH
from rollback_portal.instance import keys
from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.processes import build_parent_death_hook
from rollback_portal.simulators import Simulators
from tests.faults import playbooks
from tests.faults.clients import User
from tests.faults.clocks import PRODUCTION_TIMINGS, SCALED_TIMINGS
from tests.faults.folders import LOCK, PREFIX, SOCKETS, keep_evidence, remove_stale_folders
from tests.faults.forking import Child, Zygote
from tests.faults.link_client import Links
from tests.faults.servers import Databases, free_port

ORGANISATIONS = ("acme", "rival")
VERSIONS = ("v1.0", "v1.1", "v1.2")
ROLLBACK_REASON = "The campaign goes back and forth."  # required for a rolled-back target
WORKERS = ("worker-1", "worker-2")


@dataclass(frozen=True)
class Slot:
    """An environment with separate state at every provider. `name` is part of all its IDs and tokens."""

    name: str
    organisation: str
    environment: str
    incident: str


@dataclass
class Rig:
    """The running processes and seed data. `folder` holds the evidence: logs, journal and histories."""

    folder: Path
    databases: Databases
    links: Links
    zygote: Zygote
    simulators: Simulators
    port: int
    children: dict[str, Child] = field(default_factory=dict)
    slots: list[Slot] = field(default_factory=list)
    people: dict[str, dict[str, User]] = field(default_factory=dict)
    crowd: list[User] = field(default_factory=list)
    epochs: dict[str, int] = field(default_factory=lambda: dict.fromkeys(WORKERS, SCHEMA_EPOCH))
    production_from: float | None = None  # Unix time of the switch to production timings
    extra_web_ports: dict[str, int] = field(default_factory=dict)  # by process name, such as "web-2"
    monitoring: bool = True  # whether new workers run the tasks of `roles.MONITORING_MODULES`

    @property
    def web_ports(self) -> dict[str, int]:
        """The port of each web process, by name."""
        return {"web": self.port, **self.extra_web_ports}

    @property
    def lease_seconds(self) -> float:
        """How long a lease lasts in processes that are started now."""
        clocks: Mapping[str, Any] = PRODUCTION_TIMINGS if self.production_from else SCALED_TIMINGS
        return float(clocks["ENGINE_LEASE_SECONDS"])

    @property
    def url(self) -> str:
        """The base URL of the web process."""
        return f"http://127.0.0.1:{self.port}"

    def start(self, name: str, *, env: dict[str, str] | None = None, clock: dict[str, float] | None = None) -> Child:
        """Start or replace a worker or web process, without waiting for it to be ready."""
        kind = name.partition("-")[0]
        link = name if name in WORKERS else "web"
        options: dict[str, Any] = {"database": self.databases.get_proxied_url(self.links.port[f"{link}-pg"])}
        options["broker"] = f"redis://127.0.0.1:{self.links.port['broker']}/0"
        if kind == "web":
            options["port"] = self.web_ports.get(name, self.port)
        if clock:
            options["clock"] = clock
        if name in WORKERS:
            options["epoch"] = self.epochs[name]
            options["monitoring"] = self.monitoring
        if self.production_from:
            options["settings"] = PRODUCTION_TIMINGS
        self.children[name] = self.zygote.fork(kind, name, env=env, **options)
        return self.children[name]

    def use_production_timings(self) -> None:
        """Restart all processes with production timings."""
        self.production_from = time.time()
        for name in (*WORKERS, *self.web_ports):
            self.kill(name)
            self.start(name)
        self.wait_for_web()

    def kill(self, name: str) -> None:
        """Send SIGKILL and wait until the process is reaped."""
        self.children[name].kill()

    def wait_for_web(self, within: float = 60.0) -> None:
        """Wait until every web process is healthy. Raises RuntimeError with the log on timeout."""
        deadline = time.monotonic() + within
        while not all(map(self._is_web_healthy, self.web_ports.values())):
            if time.monotonic() > deadline:
                raise RuntimeError(f"The web process is not responding:\n{self.read_log('web')[-3000:]}")
            time.sleep(0.05)  # poll interval

    def _is_web_healthy(self, port: int) -> bool:
        connection = HTTPConnection("127.0.0.1", port, timeout=5)
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status == 200
        except OSError:
            return False
        finally:
            connection.close()

    def read_log(self, name: str) -> str:
        return (self.folder / "log" / f"{name}.log").read_text(errors="replace")

    def connect_database(self) -> psycopg.Connection[Any]:
        """Open a direct database connection that bypasses the proxies."""
        return psycopg.connect(self.databases.get_direct_urls()["DATABASE_URL"], autocommit=True)


@contextmanager
def running_rig(
    slots: int,
    *,
    throwaway: bool,
    keep: Path | None = None,
    crowd: int = 0,
    workers: bool = True,
    check_seconds: int = 40,
    mail_port: int | None = None,
) -> Iterator[Rig]:
    """Yield a rig with `slots` environments and remove it afterwards; evidence is copied to `keep`.

    With `workers=False`, only the web process starts. `check_seconds` is the timeout of health check steps.
    Email is sent only with a `mail_port`, that of an SMTP server on the loopback interface.
    """
    remove_stale_folders()
    folder = Path(tempfile.mkdtemp(prefix=PREFIX))
    folder.chmod(0o711)  # when run as root, the database user must be able to traverse it
    try:
        with ExitStack() as stack:
            fcntl.flock(stack.enter_context((folder / LOCK).open("w")), fcntl.LOCK_EX)
            rig, preparing = _start_infrastructure(folder, stack, throwaway, mail_port)
            joined = _register_slots(rig, slots)
            if preparing.wait():
                raise RuntimeError(f"The database could not be prepared:\n{rig.read_log('prepare')[-3000:]}")
            _seed_database(rig, joined, crowd, check_seconds)
            for name in (*WORKERS, "web") if workers else ("web",):
                rig.start(name)
            rig.wait_for_web()
            yield rig
    finally:
        if keep is not None:
            keep_evidence(folder, keep)
        shutil.rmtree(folder, ignore_errors=True)


def _start_infrastructure(
    folder: Path, stack: ExitStack, throwaway: bool, mail_port: int | None
) -> tuple[Rig, subprocess.Popen[bytes]]:
    """Start the supporting servers; return the rig and the process that is still preparing the database."""
    logs = folder / "log"
    logs.mkdir()
    secrets = keys.load_or_create(folder / "keys", databases=folder / "databases")
    databases = Databases(folder, secrets, logs, throwaway=throwaway)
    (folder / SOCKETS).write_text(str(databases.sockets))
    stack.callback(databases.stop)
    databases.start()
    simulators = Simulators(data_dir=folder / "simulators", before_exec=build_parent_death_hook(signal.SIGKILL))
    simulators.start()
    stack.callback(simulators.stop)
    links = stack.enter_context(Links(logs))
    for name in (*WORKERS, "web"):
        links.open_to_socket(f"{name}-pg", databases.postgres_socket)
    links.open_to_socket("broker", databases.valkey_socket)
    links.open_to_port("provider", simulators.port)
    port = free_port()
    links.open_to_port("viewers", port)
    env = _build_env(folder, secrets, databases, links)
    if mail_port:
        env["EMAIL_URL"] = f"smtp://127.0.0.1:{mail_port}?starttls=no"
        env["OUTBOUND_ALLOW"] += f",127.0.0.1:{mail_port}"
    owner = databases.get_direct_urls()
    preparing = subprocess.Popen(
        [sys.executable, "manage.py", "prepare"],
        cwd=ROOT,
        env=env | owner,
        stdin=subprocess.DEVNULL,
        stdout=(logs / "prepare.log").open("wb"),
        stderr=subprocess.STDOUT,
        preexec_fn=build_parent_death_hook(signal.SIGKILL),
    )
    zygote = stack.enter_context(Zygote(env, logs))
    stack.callback(preparing.kill)
    return Rig(folder, databases, links, zygote, simulators, port), preparing


def _build_env(folder: Path, secrets: dict[str, str], databases: Databases, links: Links) -> dict[str, str]:
    """Return the environment for all processes: production settings with scaled-down engine timings."""
    inherited_env = {name: value for name, value in os.environ.items() if name not in EXCLUDED_VARIABLES}
    urls = databases.get_direct_urls()
    return {
        **inherited_env,
        **SCALED_TIMINGS,
        "SECRET_KEY": secrets["SECRET_KEY"],
        "ENCRYPTION_KEYS": secrets["ENCRYPTION_KEYS"],
        "DATABASE_URL": urls["DATABASE_URL"],
        "REDIS_URL": urls["REDIS_URL"],
        "OUTBOUND_ALLOW": f"127.0.0.1:{links.port['provider']}",
        "PORTAL_DATA_DIR": str(folder / "data"),
        "PORTAL_INSTANCE": "faults",
        "PORTAL_MODE": "up",
        "DJANGO_SETTINGS_MODULE": "rollback_portal.settings",
        "PYTHONUNBUFFERED": "1",
    }


def _register_slots(rig: Rig, count: int) -> list[dict[str, Any]]:
    """Register each slot with the simulators; return the slots with the providers' responses."""
    rig.simulators.update_settings("vercel", plan="pro", propagation_seconds=0.2, edge_delay_seconds=0.1)
    rig.simulators.update_settings("pagerduty", event_delay_seconds=0.1)
    rig.simulators.update_settings("site", latency_ms=0)
    rig.simulators.update_settings("http", create_unknown=True)
    slots = []
    for number in range(count):
        # Two-letter suffixes: slotaa, slotab, and so on.
        name = f"slot{string.ascii_lowercase[number // 26]}{string.ascii_lowercase[number % 26]}"
        params = {
            "versions": list(VERSIONS),
            "flags": {**dict.fromkeys(playbooks.FLAGS, True), playbooks.SHIELD: False},
        }
        # The simulators' "join" action creates the slot's account at each provider.
        joined = {
            provider: rig.simulators.run_action(provider, "join", organisation=name, **params)
            for provider in (*playbooks.CONNECTIONS.values(), "site")
        }
        organisation = ORGANISATIONS[number % len(ORGANISATIONS)]
        slots.append({"name": name, "organisation": organisation, "versions": VERSIONS, "providers": joined})
    return slots


def _seed_database(rig: Rig, slots: list[dict[str, Any]], crowd: int, check_seconds: int) -> None:
    """Set up the portal for the slots."""
    seed_data = rig.zygote.call(
        "tests.faults.stage:build",
        rig.folder / "stage.json",
        slots=slots,
        texts=playbooks.build_all(check_seconds),
        crowd=crowd,
        address=f"http://127.0.0.1:{rig.links.port['provider']}",
    )
    rig.people = {
        name: {role: User(**user_fields) for role, user_fields in people.items()}
        for name, people in seed_data["tokens"].items()
    }
    rig.crowd = [User(**user_fields) for user_fields in seed_data["crowd"]]
    rig.slots = [Slot(slot["name"], slot["organisation"], **seed_data["slots"][slot["name"]]) for slot in slots]
