"""Deployments of the past come as a list, so that there is a version to go back to."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from apps.accounts.bulk_import.kinds import Asked
from apps.accounts.bulk_import.preview import bring, look
from apps.accounts.models import Person
from apps.deployments.deployment_list import DEPLOYMENTS, deployments_kept
from apps.deployments.models import Deployment, Environment
from tests.deployments.conftest import program
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory

TABLE = (
    "Release\tDate\tWho\tWorked\tSHA\n"
    "v2.30.4\t2026-08-01 14:00\tAnn\tyes\tabc1234\n"
    "2.31.0\t2026-08-18 21:00 UTC\tBob\tno\t\n"
    "2.29\ttomorrow\tAnn\t\t\n"
)


def test_they_are_registered_in_their_order_and_the_newest_is_live(production: Environment, ada: Person) -> None:
    DeploymentFactory(environment=production, version="2.28", deployed_at=datetime(2026, 7, 1, tzinfo=UTC))
    production.organisation.time_zone = "Australia/Melbourne"
    asked = Asked(production.organisation, ada, {"environment": production.pk})
    preview = look(DEPLOYMENTS, asked, TABLE.encode())
    assert [one.row.line for one in preview.wrong] == [4]
    bring(preview, asked)
    old, new = Deployment.objects.filter(version__in=["v2.30.4", "2.31.0"]).order_by("deployed_at")
    assert (old.deployed_at, old.good, old.commit) == (datetime(2026, 8, 1, 4, tzinfo=UTC), True, "abc1234")
    production.refresh_from_db()
    assert production.live == new
    assert len(look(DEPLOYMENTS, asked, TABLE.encode()).known) == 2


def test_the_same_list_comes_out_and_goes_in_again(production: Environment, ada: Person) -> None:
    DeploymentFactory(environment=production, version="2.28", flags=["cart", "search"])
    (row,) = deployments_kept(Asked(production.organisation, ada))
    assert (row["environment"], row["flags"]) == (production.name, "cart; search")
    text = ",".join(row) + "\n" + ",".join(str(cell) for cell in row.values())
    assert len(look(DEPLOYMENTS, Asked(production.organisation, ada), text.encode()).known) == 1


@pytest.mark.parametrize(("row", "why"), [
    ("1.0,2026-08-01,portal,nowhere", "no environment in which you may register"),
    ("1.0,2026-08-01,elsewhere,production", "no environment in which you may register"),
    ("1.0,2036-08-01,portal,production", "lies in the future"),
])  # fmt: skip
def test_a_row_that_cannot_be_registered_says_why(
    production: Environment, ada: Person, mallory: Person, row: str, why: str
) -> None:
    EnvironmentFactory(service__organisation=mallory.organisation, service__slug="elsewhere")
    sent = {"data": f"version,date,service,environment\n{row}", "content_type": "text/csv"}
    answer = program(ada).post("/api/v1/deployments/list", **sent)
    assert answer.status_code == 422
    assert why in answer.json()["detail"]
