"""The SDK's client calls the ASGI application in both protocol revisions."""

import asyncio
import json

import pytest
from django.db import connection

from apps.assistants import tools
from apps.incidents.models import Incident, Note
from apps.rollbacks.models import Rollback
from tests.accounts.browser import localhost_site
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.assistants.support.client import run_sdk_client
from tests.rollbacks.conftest import ONLY_HOSTING

pytestmark = pytest.mark.core

WRITES = {
    "declare_incident": {"service": "portal", "severity": "P2", "title": "Share links return 500"},
    "add_note": {"incident": "INC-2", "text": "It began with v2.31.0"},
    "propose_rollback": {"incident": "INC-2", "target": "v2.30.4", "playbook": "Only hosting"},
}
READS = {
    "list_incidents": {"service": "Portal"},
    "get_incident": {"incident": "INC-2"},
    "get_timeline": {"incident": "INC-2"},
    "search": {"query": "share links"},
    "list_releases": {"service": "portal", "environment": "Production"},
    "compare_releases": {"service": "portal"},
    "get_readiness": {"service": "portal"},
    "dry_run_rollback": {"service": "portal", "playbook": "only-hosting"},
    "get_rollback": {"rollback": "RB-1"},
}


@pytest.fixture
def tool_tenants(monkeypatch):
    """The row-level security settings under which tools have run."""
    tenants = set()
    build_result = tools.build_result

    def record_tenant(*args, **kwargs):
        with connection.cursor() as cursor:
            cursor.execute("SELECT current_setting('app.organisation', true)")
            tenants.add(cursor.fetchone()[0])
        return build_result(*args, **kwargs)

    monkeypatch.setattr(tools, "build_result", record_tenant)
    return tenants


async def call(client, name, arguments):
    result = await client.call_tool(name, arguments)
    assert not result.is_error, result.content
    assert json.loads(result.content[0].text) == result.structured_content
    assert "html_url" in result.content[0].text
    return result.structured_content["untrusted_data"]


def test_every_tool_works_and_repeats_create_nothing(calm_scenario, settings, tool_tenants):
    calm_scenario.publish(ONLY_HOSTING)
    person = PersonFactory(organisation=calm_scenario.organisation, roles=["technical-lead"])
    token = TokenFactory(person=person)

    async def use_client(client):
        assert client.protocol_version == "2026-07-28"
        listing = await client.list_tools()
        assert {tool.name for tool in listing.tools if tool.annotations.read_only_hint} == set(READS)
        assert {tool.name for tool in listing.tools if not tool.annotations.read_only_hint} == set(WRITES)
        for name, arguments in WRITES.items():
            repeats = await asyncio.gather(*(call(client, name, arguments) for _ in range(2)))
            assert sorted(result["created"] for result in repeats) == [False, True]
        failure = await client.call_tool("get_incident", {"incident": "INC-99"})
        assert failure.is_error
        return {name: await call(client, name, arguments) for name, arguments in READS.items()}

    async def use_legacy_client(client):
        assert client.protocol_version == "2025-11-25"
        listing = await client.list_tools()
        assert {tool.name for tool in listing.tools} == {*READS, *WRITES}
        assert await call(client, "get_incident", READS["get_incident"])
        repeat = await call(client, "propose_rollback", WRITES["propose_rollback"])
        assert not repeat["created"]

    with localhost_site(settings) as base_url:
        results = run_sdk_client(f"{base_url}/mcp", token.header, use_client, mode="auto")
        run_sdk_client(f"{base_url}/mcp", token.header, use_legacy_client, mode="legacy")

    assert results["compare_releases"]["current"]["version"] == "v2.31.0"
    assert results["dry_run_rollback"]["target"] == "v2.30.4"
    assert results["get_rollback"]["approvals"]["via_assistant"]
    assert Incident.objects.active().count() == 1
    assert Note.objects.count() == 1
    assert Rollback.objects.get().state == "awaiting_approval"
    assert tool_tenants == {str(calm_scenario.organisation.pk)}
