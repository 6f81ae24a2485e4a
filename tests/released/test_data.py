"""This version opens a released version's data and finishes its paused rollbacks."""

from __future__ import annotations

import hashlib
import json

import psycopg
import pytest
from django.db import connection

from apps.accounts.baseline_entries import EntryKind
from rollback_portal.instance import environment
from rollback_portal.instance.data_dir import DataDir
from tests.acceptance.client import FINAL_STATES, PortalApi
from tests.released.catalog import describe_catalog
from tests.released.conftest import Release
from tests.released.instance import Demo
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow


def test_history_is_readable(release: Release, demo: Demo) -> None:
    counts_by_email = release.load("release.json")["counts"]
    assert counts_by_email
    for email, counts in counts_by_email.items():
        assert_history_is_readable(demo.clients[email], counts)


@pytest.mark.django_db
def test_upgraded_schema_matches_fresh_database(demo: Demo) -> None:
    """Compare the upgraded database with the test database, which was migrated from empty."""
    database_url = environment.load(DataDir(demo.data_dir).environment)["DATABASE_URL"]
    with psycopg.connect(database_url) as upgraded_connection, connection.cursor() as cursor:
        upgraded, fresh = describe_catalog(upgraded_connection.cursor()), describe_catalog(cursor)
    entry_kinds = {"table", "column", "index", "constraint", "function", "trigger", "policy", "permission"}
    assert {entry.split()[0] for entry in fresh} == entry_kinds
    assert sorted(fresh - upgraded) == []
    # Django keeps the permissions of renamed models.
    assert sorted(entry for entry in upgraded - fresh if not entry.startswith("permission ")) == []


def test_upgrade_adds_no_unreviewed_change(release: Release, demo: Demo) -> None:
    """An existing baseline is kept. Otherwise the configuration becomes the first one."""
    metadata = release.load("release.json")
    database_url = environment.load(DataDir(demo.data_dir).environment)["DATABASE_URL"]
    selectors = json.dumps([{"kind": kind} for kind in EntryKind])
    with psycopg.connect(database_url) as upgraded_connection:
        rows = upgraded_connection.execute(
            "SELECT b.authority, concat_ws(' ', entry.kind, entry.subject), approved IS DISTINCT FROM live"
            "  FROM accounts_organisation o JOIN approvals_baseline b ON b.organisation_id = o.id AND b.number = 1,"
            "       compare_with_baseline(o.id, %s) AS entry (kind, subject)",
            [selectors],
        ).fetchall()
    assert {authority for authority, _, _ in rows} == {metadata.get("first_baseline_authority", "upgrade")}
    # Approvals in the other tests review some of the snapshot's own changes.
    assert {entry for _, entry, is_unreviewed in rows if is_unreviewed} <= set(metadata.get("unreviewed_changes", []))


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


def test_paused_rollbacks_finish(release: Release, demo: Demo) -> None:
    """Comes last, so that the other tests run while the rollbacks are being verified."""
    operator = demo.clients[release.load("release.json")["resumed_by"][0]]
    assert demo.interrupted_rollback_ids
    for rollback_id in demo.interrupted_rollback_ids:
        operator.wait_for_rollback(rollback_id, "succeeded")
    wait_until(
        lambda: all(group["state"] in FINAL_STATES for group in operator.list_all("/rollback-groups")),
        timeout=120,
        interval=1,
    )
    demo.run_command("audit", "verify")  # fails unless the released and the new events form one intact hash chain
