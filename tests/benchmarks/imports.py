"""CPU time and statements of the bulk imports, in the portal and in Postgres.

The requests run in-process, each import in a new organisation. No worker runs, so only eager event handlers count.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, timedelta
from statistics import median
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from django.conf import settings
from django.db import connection
from django.test import Client
from django.urls import reverse

from apps.accounts.models import Person
from tests.accounts.factories import PersonFactory
from tests.benchmarks.footprint import read_tree_cpu_seconds
from tests.benchmarks.stack import BenchmarkStack
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

FIRST_DEPLOYED_AT = datetime(2025, 1, 1, tzinfo=UTC)
WARM_UP_ROWS = 10


class Case(NamedTuple):
    """`prepare` sets up the importing user's organisation, and returns a file with the given number of rows."""

    name: str
    api_path: str
    url_name: str
    max_rows: int
    prepare: Callable[[Person, int], str]


class Cost(NamedTuple):
    portal_seconds: float
    postgres_seconds: float
    statements: int


class Result(NamedTuple):
    case: Case
    interface: str
    row_count: int
    rounds: Sequence[Cost]


def _format_deployment(number: int, release: int, service: str, environment: str) -> str:
    commit = hashlib.sha256(f"{service} {release}".encode()).hexdigest()[:40]
    deployed_at = FIRST_DEPLOYED_AT + timedelta(hours=number)
    return f"v2.{release}.0,{deployed_at.isoformat()},{service},{environment},{commit},Ada,Change {number}"


def prepare_one_environment(admin: Person, row_count: int) -> str:
    EnvironmentFactory(service=ServiceFactory(organisation=admin.organisation, slug="shop"))
    rows = [_format_deployment(number, number, "shop", "production") for number in range(row_count)]
    return "\n".join(["version,deployed_at,service,environment,commit,author,summary", *rows])


def prepare_hosted_environments(admin: Person, row_count: int, *, has_live_release: bool = False) -> str:
    """Five services, each of whose releases goes to staging and then to production."""
    scopes = []
    for number in range(5):
        service = ServiceFactory(organisation=admin.organisation, slug=f"shop-{number}")
        for name in ("staging", "production"):
            hosting = ConnectionFactory(organisation=admin.organisation, settings={"project_id": f"prj_{len(scopes)}"})
            environment = EnvironmentFactory(service=service, name=name, kind=name, connections={"hosting": hosting})
            if has_live_release:
                DeploymentFactory(environment=environment, version="v3.0.0")
            scopes.append((service.slug, name))
    rows = [_format_deployment(number, number // 10, *scopes[number % 10]) for number in range(row_count)]
    return "\n".join(["version,deployed_at,service,environment,commit,author,summary", *rows])


def prepare_backfill(admin: Person, row_count: int) -> str:
    return prepare_hosted_environments(admin, row_count, has_live_release=True)


def prepare_users(admin: Person, row_count: int, roles: Sequence[str] = ("stakeholder", "technical-lead")) -> str:
    rows = [
        f"user-{number}@{admin.organisation.slug}.example.com,User {number},{roles[number % len(roles)]},"
        f"+1415555{number:04}"
        for number in range(row_count)
    ]
    return "\n".join(["email,name,roles,phone", *rows])


def prepare_team_users(admin: Person, row_count: int) -> str:
    PersonFactory(organisation=admin.organisation, roles=["founder"])
    return prepare_users(admin, row_count, roles=["stakeholder"])


def prepare_users_to_approve(admin: Person, row_count: int) -> str:
    """Every other row has a role that the colleague must approve."""
    PersonFactory(organisation=admin.organisation, roles=["founder"])
    return prepare_users(admin, row_count)


def prepare_clients(admin: Person, row_count: int) -> str:
    return "\n".join(["name", *(f"Agency {number}" for number in range(row_count))])


def prepare_holidays(admin: Person, row_count: int) -> str:
    first_day = date(datetime.now(UTC).year + 1, 1, 1)
    return "\n".join(["day,name", *(f"{first_day + timedelta(days=number)},Closed" for number in range(row_count))])


DEPLOYMENTS = ("/deployments/import", "releases:import_deployments", 500)
USERS = ("/people/import", "people:import_people", 200)
CASES = (
    Case("deployments, one environment", *DEPLOYMENTS, prepare_one_environment),
    Case("deployments, ten environments", *DEPLOYMENTS, prepare_hosted_environments),
    Case("deployments, before the live ones", *DEPLOYMENTS, prepare_backfill),
    Case("users, sole administrator", *USERS, prepare_users),
    Case("users, in a team", *USERS, prepare_team_users),
    Case("users, half need approval", *USERS, prepare_users_to_approve),
    Case("clients", "/clients/import", "incidents:import_clients", 1000, prepare_clients),
    Case("holidays", "/business-days/import", "people:import_holidays", 300, prepare_holidays),
)


def _import_by_api(client: Client, case: Case, text: str) -> None:
    response = client.post(f"/api/v1{case.api_path}", text, content_type="text/csv")
    assert response.status_code == 200, response.content.decode()
    assert len(response.json()["new"]) == text.count("\n")


def _import_by_page(client: Client, case: Case, text: str) -> None:
    """Request the preview, and then confirm it."""
    url = reverse(case.url_name)
    preview = client.post(url, {"text": text})
    assert preview.status_code == 200, preview.content.decode()
    digest = hashlib.sha256(text.encode()).hexdigest()[:16]
    response = client.post(url, {"text": text, "import_action": "import", "previewed_digest": digest})
    assert response.status_code == 302, response.content.decode()


def measure_import(stack: BenchmarkStack, case: Case, interface: str, row_count: int) -> Cost:
    admin = PersonFactory(roles=["admin"])
    text = case.prepare(admin, row_count)
    host = urlsplit(settings.BASE_URL).netloc
    if interface == "API":
        client, run_import = make_api_client(admin), _import_by_api
        client.defaults["HTTP_HOST"] = host
    else:
        client, run_import = sign_in(admin, HTTP_HOST=host), _import_by_page
    statements = 0

    def count_statement(execute: Callable[..., Any], *args: Any) -> Any:
        nonlocal statements
        statements += 1
        return execute(*args)

    postgres_pid = stack.pid("postgres")
    postgres_before, portal_before = read_tree_cpu_seconds(postgres_pid), time.process_time()
    with connection.execute_wrapper(count_statement):
        run_import(client, case, text)
    portal_seconds = time.process_time() - portal_before
    return Cost(portal_seconds, read_tree_cpu_seconds(postgres_pid) - postgres_before, statements)


def measure(stack: BenchmarkStack, rounds: int, name_prefixes: Sequence[str] = ()) -> list[Result]:
    """Measure each case at its full size, and through the API also at half of it."""
    results = []
    for case in CASES:
        if name_prefixes and not case.name.startswith(tuple(name_prefixes)):
            continue
        for interface in ("API", "page"):
            measure_import(stack, case, interface, WARM_UP_ROWS)
        for interface, row_count in (("API", case.max_rows // 2), ("API", case.max_rows), ("page", case.max_rows)):
            costs = [measure_import(stack, case, interface, row_count) for _ in range(rounds)]
            results.append(Result(case, interface, row_count, costs))
    return results


def format_table(results: Sequence[Result]) -> str:
    lines = ["| import | by | rows | portal, s | Postgres, s | total, s | statements |", "|---" * 7 + "|"]
    for result in results:
        portal, postgres, statements = (median(column) for column in zip(*result.rounds, strict=True))
        totals = [cost.portal_seconds + cost.postgres_seconds for cost in result.rounds]
        lines.append(
            f"| {result.case.name} | {result.interface} | {result.row_count} | {portal:.2f} | {postgres:.2f} | "
            f"{median(totals):.2f} ({min(totals):.2f} to {max(totals):.2f}) | {statements:.0f} |"
        )
    return "\n".join(lines)
