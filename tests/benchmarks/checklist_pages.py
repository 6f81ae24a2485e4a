"""Times the pages of incidents with many checklist items: `bin/test -n0 -s tests/benchmarks/checklist_pages.py`.

Each round requests every size in turn, so noise affects them equally. No tier collects this file, because of its name.
"""

from __future__ import annotations

import os
from datetime import timedelta
from itertools import batched
from statistics import median
from time import perf_counter
from uuid import uuid4

from django.db import connection
from django.test import Client
from django.utils import timezone

from apps.checklists.lifecycle import create_checklist
from apps.checklists.models import Item
from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory
from tests.support.clients import make_api_client, sign_in

ROUNDS = int(os.environ.get("BENCHMARK_ROUNDS", "9"))
# The number of items, and of items per checklist. The first is the usual incident.
SIZES = ((36, 12), (1_000, 200), (10_000, 200), (10_000, 10_000))


def create_incident(environment: Environment, item_count: int, checklist_size: int) -> Incident:
    incident, now = IncidentFactory(environment=environment), timezone.now()
    items = [
        {"text": f"Check {number}", "role": "technical-lead", "due_at": now + timedelta(hours=number % 3 * 12 - 1)}
        for number in range(item_count)
    ]
    for number, batch in enumerate(batched(items, checklist_size, strict=False)):
        create_checklist(incident, uuid4(), f"Checklist {number}", batch, by=SYSTEM)
    return incident


def print_row(name: str, client: Client, urls: list[str]) -> None:
    """Print each URL's median time and size, and the median of its ratios to the first URL within a round."""
    client.get(urls[0])  # fills the caches
    seconds: dict[str, list[float]] = {url: [] for url in urls}
    sizes = {}
    for url in urls * ROUNDS:
        started_at = perf_counter()
        response = client.get(url)
        seconds[url].append(perf_counter() - started_at)
        assert response.status_code == 200, url
        sizes[url] = len(response.content)
    cells = []
    for url in urls:
        ratio = median(duration / usual for duration, usual in zip(seconds[url], seconds[urls[0]], strict=True))
        cells.append(f"{median(seconds[url]) * 1000:.0f} ms, {sizes[url] / 1000:.0f} kB, {ratio:.2f} times")
    print(f"| {name} | {' | '.join(cells)} |")


def test_print_page_times(db: None) -> None:
    environment = EnvironmentFactory()
    person = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    incidents = [create_incident(environment, *size) for size in SIZES]
    with connection.cursor() as cursor:
        cursor.execute("ANALYZE checklists_checklist, checklists_item")
    browser = sign_in(person)
    paths = [incident.get_absolute_url() for incident in incidents]
    last_items = [Item.objects.filter(checklist__incident=incident).latest("due_at", "pk") for incident in incidents]
    print("\n| Page | " + " | ".join(f"{count:,} items in lists of {size:,}" for count, size in SIZES) + " |")
    print("|---" * (len(SIZES) + 1) + "|")
    print_row("Follow-ups tab", browser, [f"{path}?tab=follow-ups" for path in paths])
    print_row("Link to the last item", browser, [item.get_absolute_url() for item in last_items])
    print_row("Timeline tab, with counts", browser, [f"{path}?details=all" for path in paths])
    print_row("API follow-ups", make_api_client(person), [f"/api/v1{path}follow-ups" for path in paths])
