"""After a person uses every write operation and is erased, no table contains their personal data."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction
from django.test.utils import override_settings

from apps.accounts import lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.people.users import erasure
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM
from tests.db_triggers import triggers_disabled
from tests.security import actors, world
from tests.security.path_parameters import build_path
from tests.security.routes import OPERATIONS, Route
from tests.security.table import AccessRule, find_access_rule
from tests.security.world import Tenant

pytestmark = pytest.mark.core

NAME, EMAIL, PHONE = "Zelda Quixote", "everything@harbour.example", "+61 3 5550 7788"
FREE_TEXT_FIELDS = {"reason", "text", "note", "review", "summary", "title", "root_cause", "evidence", "comment"}

# All tenant columns that hold text, except those of the audit log and of people.
TEXT_COLUMNS_SQL = """
SELECT c.table_name::text, c.column_name::text, c.data_type::text
  FROM information_schema.columns c JOIN information_schema.columns o
    ON o.table_name = c.table_name AND o.table_schema = c.table_schema AND o.column_name = 'organisation_id'
 WHERE c.table_schema = 'public' AND c.data_type IN ('text', 'character varying', 'jsonb', 'ARRAY')
   AND c.table_name NOT IN ('timeline_event', 'accounts_person') AND c.is_generated = 'NEVER'
   AND coalesce(c.character_maximum_length, 99) > 30
 ORDER BY 1, 2
"""
EXTEND_JSON_SQL = """
CASE jsonb_typeof("{column}") WHEN 'object' THEN "{column}" || jsonb_build_object('by', %s::text) ELSE "{column}" END
"""


@pytest.fixture
def tenant(db: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[Tenant]:
    """A populated tenant whose all-permissions user has a distinctive name and phone number."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    with override_settings(ACCOUNT_REAUTHENTICATION_TIMEOUT=86_400):
        tenant = world.build_tenant("harbour")
        person = tenant.people["everything"]
        lifecycle.change_details(person, name="Zelda Born", time_zone="", by=person)
        lifecycle.change_details(person, name=NAME, time_zone="", by=person)
        lifecycle.change_contact(person, phone=PHONE, by=person)
        person.refresh_from_db()
        yield tenant


def test_erasure_removes_personal_data_from_every_table(tenant: Tenant) -> None:
    person, admin = tenant.people["everything"], tenant.people["admin"]
    # Spread the person's data through every write operation, a note and a rollback plan.
    for route in OPERATIONS:
        row = find_access_rule(route.method, route.name)
        if row and row.body and route.method != "GET":
            _call_operation(route, row, tenant)
    notes.add_note(Incident.objects.earliest("pk"), by=admin, text=f"thanks,\n{NAME.upper()}! Call {PHONE} or {EMAIL}.")
    run = _propose_rollback(tenant)
    # Erasure is blocked while the person is involved in an active rollback.
    for persona, reason in {
        "everything": "is named in its plan",
        "requester": "proposed it",
        "approver": "reviewed it",
    }.items():
        with pytest.raises(ApplicationError, match=f"is still active, and .* {reason}"):
            erasure.erase(tenant.people[persona], by=admin)
    Rollback.objects.filter(state="awaiting_approval").update(state="cancelled")
    # Write the name to all remaining text columns too, and confirm that it is in more than 50 tables.
    _write_to_all_columns(tenant, f"{NAME} was here")
    assert len({row.partition(":")[0] for row in _find_rows_containing("Zelda", EMAIL, PHONE)}) > 50

    # After erasure the data is gone, and the audit chain and plan hash still verify.
    erasure.erase(person, by=admin)
    assert _find_rows_containing("Zelda", EMAIL, PHONE) == []
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # run the deferred constraint checks
    assert verify_chain(tenant.organisation.pk).fault is None
    run.plan.refresh_from_db()
    assert run.plan.hash == run.plan_hash, "the approved plan hash must survive erasure"


def _call_operation(route: Route, rule: AccessRule, tenant: Tenant) -> None:
    """Call an API operation as the person, with their name appended to every free-text field."""
    object_ids = tenant.get_object_ids("everything")
    body = _append_name(actors._fill_placeholders(rule.body, object_ids))
    actors.CLIENT.cookies.clear()
    headers = {**tenant.tokens["everything"].header, "Idempotency-Key": f"{route}"}
    with transaction.atomic():
        actors._send(route, build_path(route, object_ids), body, {}, headers)


def _propose_rollback(tenant: Tenant) -> Rollback:
    """Return a rollback with one vote, whose playbook names the person."""
    text = world.PLAYBOOK.format(slug="by-name").replace("Turn the key", f"Ask {NAME} <{EMAIL}>")
    draft = playbooks.create_draft(tenant.organisation, by=SYSTEM, content=text)
    revision = playbooks.publish(draft, by=SYSTEM, comment="For the test")
    incident = Incident.objects.get(pk=tenant.object_ids["incident"])
    target = Deployment.objects.get(pk=tenant.object_ids["deployment"])
    requester = tenant.people["requester"]
    prepared = proposals.prepare(incident, by=requester, revision=revision, target=target, inputs={}, reason="Works")
    run = proposals.propose(*prepared)
    rollbacks.vote_on_run(run, Ballot("approve", run.plan_hash), by=tenant.people["approver"])
    return run


def _write_to_all_columns(tenant: Tenant, text: str) -> None:
    """Write the text to every text column of one of the tenant's rows per table, subject only to column constraints."""
    with connection.cursor() as cursor:
        cursor.execute(TEXT_COLUMNS_SQL)
        for table, column, data_type in cursor.fetchall():
            value_sql = {"jsonb": EXTEND_JSON_SQL, "ARRAY": '"{column}" || %s::text'}.get(data_type, "%s")
            with suppress(DatabaseError), transaction.atomic(), triggers_disabled(table):
                cursor.execute(
                    f'UPDATE "{table}" SET "{column}" = {value_sql.format(column=column)}'
                    f' WHERE ctid = (SELECT ctid FROM "{table}" WHERE organisation_id = %s LIMIT 1)',
                    [text, tenant.organisation.pk],
                )


def _append_name(body: Mapping[str, Any]) -> dict[str, Any]:
    return {key: f"{value} ({NAME})" if key in FREE_TEXT_FIELDS else value for key, value in body.items()}


def _find_rows_containing(*terms: str) -> list[str]:
    """Return every row of every table that contains one of the terms in any column."""
    matches = []
    with connection.cursor() as cursor:
        cursor.execute("SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'")
        for (table,) in cursor.fetchall():
            cursor.execute(f'SELECT to_jsonb(t) FROM "{table}" t')
            for (row,) in cursor.fetchall():
                row_text = json.dumps(json.loads(row), ensure_ascii=False) if isinstance(row, str) else str(row)
                decoded_values = [
                    bytes.fromhex(hex_value[2:]).decode(errors="replace") for hex_value in _get_bytea_values(row)
                ]
                if any(term.lower() in "\n".join([row_text, *decoded_values]).lower() for term in terms):
                    matches.append(f"{table}: {row_text[:2000]}")
    return matches


def _get_bytea_values(row: Any) -> list[str]:
    """Return the row's bytea values, which `to_jsonb` renders as hex strings with a backslash-x prefix."""
    values = json.loads(row).values() if isinstance(row, str) else row.values()
    return [value for value in values if isinstance(value, str) and value.startswith("\\x")]
