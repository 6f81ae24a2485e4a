"""Runs this version on a released version's data."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from apps.rollbacks.step_requests import RESUME_KIND
from rollback_portal.instance import keys
from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import servers
from rollback_portal.instance.supervisor import Supervisor
from tests.acceptance.client import PortalApi
from tests.acceptance.instance import PortalInstance
from tests.support.waiting import wait_until

# Renewing the released tokens, rather than creating new ones, also checks that their stored hashes still authenticate.
RENEW_TOKENS = "UPDATE public.accounts_token SET expires_at = now() + interval '1 day' WHERE expires_at IS NOT NULL"
RESUME_BODY = {"reason": "Resumed after the upgrade"}


class Demo(PortalInstance):
    """An instance with simulated providers, which the released data expects."""

    launch_command = "demo"
    clients: dict[str, PortalApi]  # by the email address of the token's user
    interrupted_rollback_ids: list[str]  # paused in the released data after their first provider request


@contextmanager
def temporary_demo() -> Iterator[Demo]:
    """Yield an instance that has no data yet and is not running. Stops and deletes it afterwards."""
    directory = Path(tempfile.mkdtemp(prefix="portal released "))
    directory.chmod(0o711)  # under root, Postgres runs as another user, who must traverse it
    instance = Demo(directory, 0)
    try:
        yield instance
    finally:
        instance.stop()
        shutil.rmtree(directory, ignore_errors=True)


def load_data(snapshot_dir: Path, data_dir: Path) -> None:
    """Create a data directory from an extracted snapshot and load the dump into its embedded Postgres."""
    shutil.copytree(snapshot_dir / "data", data_dir)
    data_dir.chmod(0o711)
    paths = DataDir(data_dir)
    paths.create()
    (paths.simulators / "port").unlink()  # the port may be in use; connections are updated to the new one
    with pytest.MonkeyPatch.context() as monkeypatch, Supervisor(paths) as supervisor:
        for name in EXCLUDED_VARIABLES:  # DATABASE_URL would select the test suite's server
            monkeypatch.delenv(name, raising=False)
        embedded = servers.DatabaseServers(paths, keys.load_or_create(paths.keys, databases=paths.databases))
        embedded.start(supervisor, broker=False)
        psql = [
            embedded.ensure_binaries() / "psql",
            embedded.get_urls()["DATABASE_OWNER_URL"],
            "--no-psqlrc",
            "--quiet",
        ]
        options = ["--single-transaction", "--set=ON_ERROR_STOP=1", "--output=/dev/null"]
        subprocess.run([*psql, *options, f"--file={snapshot_dir / 'portal.sql'}", "-c", RENEW_TOKENS], check=True)
    servers.delete_socket_dir(paths)


def unfreeze(demo: Demo, operator: PortalApi, emails: list[str]) -> None:
    """Lift the freeze that the first worker sets on a restored database."""
    wait_until(lambda: operator.list_all("/freezes", active="true"), timeout=120, interval=1)
    first_user, second_user = emails
    demo.run_command("unfreeze", "--all", "--reason", "Compared", "--user", first_user, "--approver", second_user)


def resume_rollbacks(operator: PortalApi, approver: PortalApi) -> list[str]:
    """Resume every paused rollback and group. Return the IDs of the rollbacks that had already called a provider."""
    paused = operator.list_all("/rollbacks", state="paused")
    started = [rollback for rollback in paused if operator.get_rollback(rollback["id"])["timings"]["first_call_at"]]
    for group in operator.list_all("/rollback-groups", state="paused"):
        operator.post(f"/rollback-groups/{group['id']}/resume", RESUME_BODY).expect_status(201)
    for rollback in paused:
        if not rollback["group"]:
            operator.post(f"/rollbacks/{rollback['id']}/resume", RESUME_BODY).expect_status(201)
    for approval in approver.list_all("/approvals"):  # a pause longer than the approval's lifetime needs another vote
        if approval["kind"] == RESUME_KIND:
            approver.post(f"/approvals/{approval['id']}/votes", {"decision": "approve"}).expect_status(201)
    return [rollback["id"] for rollback in started]
