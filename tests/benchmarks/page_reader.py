"""Requests pages and API lists inside an instance as its administrator and reports their cost."""

from __future__ import annotations

import json
import logging
import re
import sys
import time
from html import unescape

from django.db import connection
from django.test import Client
from django.urls import resolve, reverse

from apps.accounts.models import Organisation, Person
from apps.incidents.models import Incident
from apps.people.access.tokens import create_token, revoke_token
from apps.portal.api.root import api
from tests.benchmarks.pages import Measurement
from tests.db_scans import count_scanned_rows, list_full_scans
from tests.security.actors import capture_queries

EXCLUDED_URL_RE = re.compile(r"/(static|api|hooks|live|gallery|logout)/|#")
SEARCHES = (
    "/services/?find=portal",
    "/people/?find=er",
    "/incident-metrics/performance/?by=service",
    "/incident-metrics/performance/?by=playbook",
)
API = "/api/"


def serve_measurements(slug: str, *, crawl: bool = True) -> None:
    """Print the available URLs, then print a `Measurement` for each URL on stdin.

    Without `crawl`, the only URL listed is the page of the first incident.
    """
    logging.disable(logging.WARNING)  # probing endpoints that need parameters logs warnings
    organisation = Organisation.objects.get(slug=slug)
    admin = Person.objects.filter(organisation=organisation, roles__slug="admin", active=True).order_by("created_at")[0]
    token, secret = create_token(organisation, person=admin, by=admin, name="Benchmark")
    incident = Incident.objects.filter(organisation=organisation).order_by("number")[0]
    browser = Client(SERVER_NAME="localhost")
    browser.force_login(admin.user)
    api_client = Client(SERVER_NAME="localhost", headers={"authorization": f"Bearer {secret}"})
    advice = reverse("rollbacks:advice", args=[incident.pk])
    incident_url = incident.get_absolute_url()
    urls = [incident_url]
    if crawl:
        pages = crawl_pages(browser, "/", incident_url, advice)
        urls = [*pages.values(), *SEARCHES, *list_api_urls(api_client, incident)]
    print(json.dumps(urls), flush=True)
    for line in sys.stdin:
        url = line.strip()
        print(json.dumps(measure_request(api_client if url.startswith(API) else browser, url)), flush=True)
    revoke_token(token, by=admin)


def crawl_pages(client: Client, *start_urls: str) -> dict[str, str]:
    """Follow links from `start_urls` and return one URL per view name."""
    queue, visited, urls_by_view = list(start_urls), set[str](), dict[str, str]()
    while queue:
        url = queue.pop(0)
        name = resolve(url.partition("?")[0]).view_name
        if name in visited:
            continue
        visited.add(name)
        response = client.get(url)
        if response.status_code == 200 and not response.streaming and "html" in response["Content-Type"]:
            urls_by_view[name] = url
            links = re.findall(r'(?:href|hx-get)="(/[^"]*)"', unescape(response.content.decode()))
            queue += [link for link in links if not EXCLUDED_URL_RE.search(link)]
    return urls_by_view


def list_api_urls(api_client: Client, incident: Incident) -> list[str]:
    """Return the organisation and incident GET endpoints that need no further parameters."""
    get_paths = [path for path, methods in api.get_openapi_schema()["paths"].items() if "get" in methods]
    urls = [re.sub(r"(?<=/incidents/){\w+}", str(incident.pk), path) for path in get_paths]
    responses = {url: api_client.get(url) for url in urls if "{" not in url}
    return [url for url, response in responses.items() if response.status_code == 200 and not response.streaming]


def measure_request(client: Client, url: str) -> Measurement:
    queries: list[str] = []
    with count_scanned_rows() as scanned_rows, connection.execute_wrapper(capture_queries(queries)):
        started_at = time.perf_counter()
        response = client.get(url)
        seconds = time.perf_counter() - started_at
    assert response.status_code == 200, f"{url} returned {response.status_code}"
    return Measurement(seconds, len(queries), len(response.content), scanned_rows, list_full_scans(scanned_rows))
