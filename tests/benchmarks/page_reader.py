"""Reads pages and lists of the API within an instance, as its administrator, and says what each has cost."""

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

from apps.accounts.access.tokens import create_token, revoke_token
from apps.accounts.models import Organisation, Person
from apps.incidents.models import Incident
from rollback_portal.api import api
from tests.security.acting import noting

LEFT_OUT = re.compile(r"/(static|api|hooks|live|gallery|logout)/|#")
SEARCHES = ("/services/?find=portal", "/people/?find=er", "/figures/?by=service", "/figures/?by=playbook")
API = "/api/"


def answer(slug: str) -> None:
    """Say which addresses there are; then answer each address on the input with seconds, queries and bytes."""
    logging.disable(logging.WARNING)  # of the addresses that are tried and need more to be told
    organisation = Organisation.objects.get(slug=slug)
    admin = Person.objects.filter(organisation=organisation, roles__slug="admin", active=True).order_by("created_at")[0]
    token, secret = create_token(organisation, person=admin, by=admin, name="Benchmark")
    incident = Incident.objects.filter(organisation=organisation).order_by("number")[0]
    browser = Client(SERVER_NAME="localhost")
    browser.force_login(admin.user)
    program = Client(SERVER_NAME="localhost", headers={"authorization": f"Bearer {secret}"})
    advice = reverse("rollbacks:advice", args=[incident.pk])
    pages = reached(browser, "/", reverse("incidents:incident", args=[incident.pk]), advice)
    print(json.dumps([*pages.values(), *SEARCHES, *lists(program, incident)]), flush=True)
    for line in sys.stdin:
        address = line.strip()
        print(json.dumps(cost(program if address.startswith(API) else browser, address)), flush=True)
    revoke_token(token, by=admin)


def reached(reader: Client, *first: str) -> dict[str, str]:
    """Return one address of each page that links lead to from the `first` ones, by the name of its route."""
    waiting, known, found = list(first), set[str](), dict[str, str]()
    while waiting:
        address = waiting.pop(0)
        name = resolve(address.partition("?")[0]).view_name
        if name in known:
            continue
        known.add(name)
        answer = reader.get(address)
        if answer.status_code == 200 and not answer.streaming and "html" in answer["Content-Type"]:
            found[name] = address
            links = re.findall(r'(?:href|hx-get)="(/[^"]*)"', unescape(answer.content.decode()))
            waiting += [one for one in links if not LEFT_OUT.search(one)]
    return found


def lists(program: Client, incident: Incident) -> list[str]:
    """Return all that the API answers of the organisation or of this incident without being told more."""
    described = [path for path, methods in api.get_openapi_schema()["paths"].items() if "get" in methods]
    addresses = [re.sub(r"(?<=/incidents/){\w+}", str(incident.pk), path) for path in described]
    answers = {address: program.get(address) for address in addresses if "{" not in address}
    return [address for address, answer in answers.items() if answer.status_code == 200 and not answer.streaming]


def cost(reader: Client, address: str) -> tuple[float, int, int]:
    """Return the seconds on the clock, so with those of Postgres, the queries and the bytes of one reading."""
    queries: list[str] = []
    with connection.execute_wrapper(noting(queries)):
        began = time.perf_counter()
        answer = reader.get(address)
        seconds = time.perf_counter() - began
    assert answer.status_code == 200, f"{address} answered {answer.status_code}"
    return seconds, len(queries), len(answer.content)
