"""Enumerates the pages and API operations, with the kind of object that each refers to."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from django.test import Client
from django.urls import URLPattern, URLResolver, get_resolver

from apps.portal.api.root import api
from tests.rollbacks.conftest import Scenario

PARAMETER = re.compile(r"<(?:\w+:)?(\w+)>|\{(\w+)\}")
EXCLUDED_VIEWS = {"account_logout", "people:switch_organisation"}  # these would end or switch the test's session
# Object kind by URL prefix. Every new URL must be listed here or in UNSCOPED_PREFIXES.
OBJECT_KIND_BY_PREFIX = {
    "/incidents/": "incident",
    "/status/": "incident",
    "/rollbacks/": "rollback",
    "/rollbacks/groups/": "group",
    "/rollback-groups/": "group",
    "/rollbacks/roll-forward/": "environment",
    "/rollbacks/code-changes/": "environment",
    "/approvals/": "question",
    "/approvals/pending-acknowledgements/": "debt",
    "/approvals/break-glass/": "glass",
    "/pending-acknowledgements/": "debt",
    "/break-glass/": "glass",
    "/rules/": "rule",
    "/freezes/": "freeze",
    "/pages/": "page",
    "/checklist-items/": "item",
    "/services/": "slug",
    "/deployments/": "deployment",
    "/schema-exemptions/": "schema_exemption",
    "/links/": "link",
    "/status-page/outages/": "outage",
    "/updates/": "update",
    "/notes/": "note",
    "/files/": "file",
    "/reservations/": "occupancy",
    "/windows/": "window",
    "/release-windows/": "window",
    "/automatic-rollbacks/monitors/": "watch",
    "/monitors/": "watch",
    "/automatic-rollbacks/alert-rules/": "alert_rule",
    "/alert-rules/": "alert_rule",
    "/alerts/": "alert",
    "/received-alerts/": "alert",
    "/drills/schedules/": "drill_schedule",
    "/drill-schedules/": "drill_schedule",
    "/drills/": "drill",
}
UNSCOPED_PREFIXES = (
    "/accounts/",
    "/invitations/",  # the user's own
    "/scim/",
    "/people/",
    "/people/roles/",
    "/roles/",
    "/tokens/",
    "/group-mappings/",
    "/pending-updates/",  # incident-scoped; created only with an approval request and looked up the same way
    "/profile/",
    "/set-up/",
    "/playbooks/",
    "/connections/",
    "/runners/",
    "/runner/",  # called by runners, not users
    "/production/",  # a connection's target; administrators only
    "/hooks/",
    "/webhooks/",  # only for administrators who see every service
    "/webhook-endpoints/",
    "/webhook-deliveries/",
    "/gallery/",
    "/ack/",  # the link is the credential
    "/s/",  # the link is the credential
    "/on-call/",  # organisation-wide
    "/on-call-overrides/",
    "/severities/",
    "/notification-rules/",  # organisation-wide; administrators only
    "/metrics/",  # the name of a metric
    "/drills/playbooks/",  # a playbook
    "/drills/calendars/",
    "/drill-calendars/",
    "/incident-metrics/",  # a metric name
    "/pickers/",  # a picker name; covered by tests/web/test_pickers.py
    "/maintenance/",  # public
    "/subscriptions/",  # authorised by the signed link in the email
    "/subscribers/",  # organisation-wide; administrators only
    "/chat-accounts/",  # the user's own
    "/messages/",  # they redirect to a page that checks access
)


def iter_url_patterns(resolver: Any = None, prefix: str = "/", namespace: str = "") -> Iterator[tuple[str, str]]:
    """Yield (name, path with its parameters) of every page."""
    for entry in (resolver or get_resolver()).url_patterns:
        if isinstance(entry, URLResolver) and entry.namespace != "api":
            inner = f"{namespace}{entry.namespace}:" if entry.namespace else namespace
            yield from iter_url_patterns(entry, prefix + str(entry.pattern), inner)
        elif isinstance(entry, URLPattern):
            yield f"{namespace}{entry.name}", prefix + str(entry.pattern)


PAGES = [(name, path) for name, path in iter_url_patterns() if "^" not in path and name not in EXCLUDED_VIEWS]
OPERATIONS = [(method, path) for path, methods in api.get_openapi_schema()["paths"].items() for method in methods]


def get_object_kind(path: str) -> str:
    """Return the kind of object that a URL refers to, or "" if it is not scoped to a service."""
    path = path.removeprefix("/api/v1")
    if path.startswith(UNSCOPED_PREFIXES):
        return ""
    kinds = [kind for prefix, kind in sorted(OBJECT_KIND_BY_PREFIX.items()) if path.startswith(prefix)]
    assert kinds, f"add {path} to OBJECT_KIND_BY_PREFIX or UNSCOPED_PREFIXES"
    return kinds[-1]


def fill_path(path: str, first: str, *other_ids: str) -> str:
    """Substitute the path parameters, padding with "1"."""
    values = iter((first, *other_ids))
    return PARAMETER.sub(lambda _: next(values, "1"), path)


def fetch_all_pages(
    browser: Client, client: Client, path_ids: dict[str, str], scenario: Scenario, environment_name: str = "production"
) -> Iterator[tuple[str, str]]:
    """Yield (path, body) for each parameterised page and GET operation with a known ID or no service scope."""
    connection = scenario.environment.connections.first()
    assert connection is not None
    for name, path in [*((method, path) for method, path in OPERATIONS if method == "get"), *PAGES]:
        kind = get_object_kind(path) if PARAMETER.search(path) else ""
        value = path_ids.get(kind, "" if kind else str(connection.connection_id))
        if "stream" not in path and value:
            response = (client if path.startswith("/api/") else browser).get(fill_path(path, value, environment_name))
            yield f"{name} {path}", "" if response.streaming else response.content.decode(errors="replace")
