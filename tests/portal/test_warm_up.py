"""No process loads code inside a transaction: on a slow machine that exceeds the idle-in-transaction timeout."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.simulators import Simulators
from tests.instance.watching import SupervisorProcess

pytestmark = pytest.mark.slow

COMMANDS = (
    "prepare --setup-link",
    "setup-link",
    "prepare --demo",
    "freeze --all --user admin@pulse.example --reason test",
    "freeze --user admin@motion-mavericks.example --service portal --stops deployments --reason test",
    "token create --user admin@pulse.example --name test --scope approve",
    "organisation create acme --name Acme --admin admin@acme.example",
    "audit verify",
    "backup {directory}/backup.tar",
)
# One country's calendar loads in milliseconds, whereas preloading all of them would cost every process 10 MB.
# `random` loads the C module `_sha2` for its first text seed.
SMALL_MODULE_PREFIXES = ("holidays.", "dateutil.easter", "_sha2")
START_WORKER = """
from unittest.mock import patch
import django
django.setup()
from rollback_portal import celery
patch("apps.portal.database.startup.wait_for_migrations").start()  # this database is never migrated
with patch("apps.rollbacks.engine.worker.Poller", side_effect=report_and_exit):
    celery.start_polling()
"""
START_WEB = """
import rollback_portal.asgi
report_and_exit()
"""
REPORT_MODULES = """
import sys
def report_and_exit():
    print(*sys.modules)
    sys.exit()
"""


def test_commands_import_nothing_inside_a_transaction(
    data_dir: Path, tmp_path: Path, clean_env: dict[str, str], simulators: Simulators
) -> None:
    report = tmp_path / "imports.json"
    imports = {}
    with SupervisorProcess("databases", data_dir, clean_env) as supervisor:
        env = {
            **os.environ,
            **{name: supervisor.startup_info[name] for name in ("DATABASE_URL", "DATABASE_OWNER_URL", "REDIS_URL")},
            "PATH": DatabaseServers(supervisor.data_dir, {}).build_search_path(),
            "PORTAL_DATA_DIR": str(data_dir),
            "PORTAL_MODE": "demo",
            "PORTAL_SIMULATORS_URL": f"http://127.0.0.1:{simulators.port}",
            "OUTBOUND_ALLOW": "127.0.0.0/8",
        }
        for command in COMMANDS:
            arguments = [word.format(directory=tmp_path) for word in command.split()]
            probe = [sys.executable, "-m", "tests.portal.import_probe", report, *arguments]
            result = subprocess.run(probe, cwd=ROOT, env=env, capture_output=True, text=True)
            assert result.returncode == 0, result.stderr
            modules = json.loads(report.read_text())
            imports[command] = [name for name in modules if not name.startswith(SMALL_MODULE_PREFIXES)]
    assert {command: modules for command, modules in imports.items() if modules} == {}


@pytest.mark.parametrize(
    ("start", "needed", "unneeded"),
    [(START_WORKER, "tasks", "pages"), (START_WEB, "pages", "tasks")],
    ids=["worker", "web"],
)
def test_servers_load_lazy_modules_before_they_take_work(start: str, needed: str, unneeded: str) -> None:
    modules = subprocess.check_output([sys.executable, "-c", REPORT_MODULES + start], cwd=ROOT, text=True).split()
    lazy_modules = {"apps.portal.urls", "rollback_portal.adapters.twilio.provider"}
    assert {*lazy_modules, "apps.rollbacks.registrations", f"apps.rollbacks.{needed}"} - set(modules) == set()
    assert f"apps.rollbacks.{unneeded}" not in modules
    assert ("apps.portal.api.root" in modules) is (start == START_WEB)
