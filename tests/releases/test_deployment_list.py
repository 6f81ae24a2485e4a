"""Import and export of past deployments, which provide rollback targets."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from apps.accounts.models import Person
from apps.deployments.models import Deployment, Environment
from apps.releases.importing.deployment_import import DEPLOYMENT_IMPORT, export_deployments
from apps.web.bulk_import.importer import ImportContext
from apps.web.bulk_import.preview import apply_import, build_preview
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.support.clients import make_api_client

pytestmark = pytest.mark.core

TABLE = (
    "Release\tDate\tWho\tWorked\tSHA\n"
    "v2.30.4\t2026-08-01 14:00\tAnn\tyes\tabc1234\n"
    "2.31.0\t2026-08-18 21:00 UTC\tBob\tno\t\n"
    "2.29\ttomorrow\tAnn\t\t\n"
)


def test_import_registers_in_order_and_latest_is_live(production: Environment, ada: Person) -> None:
    DeploymentFactory(environment=production, version="2.28", deployed_at=datetime(2026, 7, 1, tzinfo=UTC))
    production.organisation.time_zone = "Australia/Melbourne"
    import_context = ImportContext(production.organisation, ada, {"environment": production.pk})
    preview = build_preview(DEPLOYMENT_IMPORT, import_context, TABLE.encode())
    # Line 4 of TABLE has the invalid date "tomorrow".
    assert [entry.row.line_number for entry in preview.invalid_rows] == [4]
    apply_import(preview, import_context)
    old, new = Deployment.objects.filter(version__in=["v2.30.4", "2.31.0"]).order_by("deployed_at")
    # 14:00 in Melbourne is 04:00 UTC.
    assert (old.deployed_at, old.good, old.commit) == (datetime(2026, 8, 1, 4, tzinfo=UTC), True, "abc1234")
    production.refresh_from_db()
    assert production.live == new
    # A second import skips the two rows that already exist.
    assert len(build_preview(DEPLOYMENT_IMPORT, import_context, TABLE.encode()).skipped_rows) == 2


def test_export_round_trips_through_import(production: Environment, ada: Person) -> None:
    DeploymentFactory(environment=production, version="2.28", flags=["cart", "search"])
    (row,) = export_deployments(ImportContext(production.organisation, ada))
    assert (row["environment"], row["flags"]) == (production.name, "cart; search")
    csv_text = ",".join(row) + "\n" + ",".join(str(cell) for cell in row.values())
    preview = build_preview(DEPLOYMENT_IMPORT, ImportContext(production.organisation, ada), csv_text.encode())
    assert len(preview.skipped_rows) == 1, "the row is recognised as the existing deployment"


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        ("1.0,2026-08-01,portal,nowhere", "not found, or you do not have permission to register"),
        ("1.0,2026-08-01,elsewhere,production", "not found, or you do not have permission to register"),
        ("1.0,2036-08-01,portal,production", "is in the future"),
    ],
)
def test_invalid_row_reports_reason(
    production: Environment, ada: Person, mallory: Person, row: str, reason: str
) -> None:
    EnvironmentFactory(service__organisation=mallory.organisation, service__slug="elsewhere")
    request_kwargs = {"data": f"version,date,service,environment\n{row}", "content_type": "text/csv"}
    response = make_api_client(ada).post("/api/v1/deployments/import", **request_kwargs)
    assert response.status_code == 422
    assert reason in response.json()["detail"]
