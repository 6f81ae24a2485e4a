"""This version opens a released version's data, finishes its paused rollbacks, and restores its backup."""

from __future__ import annotations

import hashlib

import psycopg
import pytest
from django.db import connection

from apps.rollbacks.step_requests import RESUME_KIND
from rollback_portal.instance import environment
from rollback_portal.instance.data_dir import DataDir
from tests.acceptance.client import FINAL_STATES, PortalApi
from tests.acceptance.waiting import wait_until
from tests.released.catalog import describe_catalog
from tests.released.conftest import Release
from tests.released.instance import Demo, load_data, unfreeze

pytestmark = pytest.mark.slow

RESUME_BODY = {"reason": "Resumed after the upgrade"}


@pytest.mark.django_db
def test_data_opens_and_paused_rollbacks_finish(release: Release, demo: Demo) -> None:
    metadata = release.load("release.json")
    load_data(release.extracted_dir, demo.data_dir)
    demo.start()
    assert_schema_matches_fresh_database(demo)
    clients = {email: PortalApi(demo.url, token, email) for email, token in metadata["tokens"].items()}
    for email, counts in metadata["counts"].items():
        assert_history_is_readable(clients[email], counts)

    operator, approver = (clients[email] for email in metadata["resumed_by"])
    unfreeze(demo, operator, metadata["unfrozen_by"])
    paused = operator.list_all("/rollbacks", state="paused")
    started = [rollback for rollback in paused if operator.get_rollback(rollback["id"])["timings"]["first_call_at"]]
    assert started
    for group in operator.list_all("/rollback-groups", state="paused"):
        operator.post(f"/rollback-groups/{group['id']}/resume", RESUME_BODY).expect_status(201)
    for rollback in paused:
        if not rollback["group"]:
            operator.post(f"/rollbacks/{rollback['id']}/resume", RESUME_BODY).expect_status(201)
    for approval in approver.list_all("/approvals"):  # a pause longer than the approval's lifetime needs another vote
        if approval["kind"] == RESUME_KIND:
            approver.post(f"/approvals/{approval['id']}/votes", {"decision": "approve"}).expect_status(201)
    for rollback in started:
        operator.wait_for_rollback(rollback["id"], "succeeded")
    wait_until(lambda: all(group["state"] in FINAL_STATES for group in operator.list_all("/rollback-groups")))
    demo.run_command("audit", "verify")  # fails unless the released and the new events form one intact hash chain


def assert_schema_matches_fresh_database(demo: Demo) -> None:
    """Compare the upgraded database with the test database, which was migrated from empty."""
    database_url = environment.load(DataDir(demo.data_dir).environment)["DATABASE_URL"]
    with psycopg.connect(database_url) as upgraded_connection, connection.cursor() as cursor:
        upgraded, fresh = describe_catalog(upgraded_connection.cursor()), describe_catalog(cursor)
    entry_kinds = {"table", "column", "index", "constraint", "function", "trigger", "policy", "permission"}
    assert {entry.split()[0] for entry in fresh} == entry_kinds
    assert sorted(fresh - upgraded) == []
    # Django keeps the permissions of renamed models.
    assert sorted(entry for entry in upgraded - fresh if not entry.startswith("permission ")) == []


def assert_history_is_readable(client: PortalApi, counts: dict[str, int]) -> None:
    """Check that an organisation's incidents and rollbacks survived the migrations."""
    incidents, rollbacks = client.list_all("/incidents"), client.list_all("/rollbacks")
    # The demo's monitoring may add more while the test runs.
    assert len(incidents) >= counts["incidents"]
    assert len(rollbacks) >= counts["rollbacks"]
    for incident in incidents:
        assert client.list_all(f"/incidents/{incident['id']}/timeline")
        matches = client.list_all("/incidents", q=incident["title"])
        assert incident["id"] in [match["id"] for match in matches]
    for rollback in rollbacks:
        assert client.get_rollback(rollback["id"])["steps"]
        plan = client.get(f"/rollbacks/{rollback['id']}/plan")
        plan.expect_status(200)
        assert hashlib.sha256(plan.raw).hexdigest() == rollback["plan_hash"]


def test_backup_restores(release: Release, demo: Demo) -> None:
    release.require("backup.tar")
    # Restores into a temporary instance, migrates it, and verifies its audit log against the backup's anchors.
    demo.run_command("restore", "--aside", str(release.path("backup.tar")))
