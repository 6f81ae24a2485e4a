"""Somebody does everything that can be done here, is erased, and no table names them any more."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction
from django.test.utils import override_settings

from apps.accounts import lifecycle
from apps.accounts.people import erasure
from apps.deployments.models import Deployment
from apps.incidents import notes
from apps.incidents.models import Incident
from apps.playbooks import lifecycle as playbooks
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.timeline.audit.verifier import verify
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from tests.security import acting, world
from tests.security.routes import OPERATIONS, Route
from tests.security.table import Row, row_of
from tests.security.things import path_of
from tests.security.world import Side
from tests.unguarded import unguarded

NAME, ADDRESS, PHONE = "Zelda Quixote", "everything@harbour.example", "+61 3 5550 7788"
SPOKEN = {"reason", "text", "note", "review", "summary", "title", "root_cause", "evidence", "comment"}

# Everything that holds words, but what proves the record or belongs to an account.
COLUMNS = """
SELECT c.table_name::text, c.column_name::text, c.data_type::text
  FROM information_schema.columns c JOIN information_schema.columns o
    ON o.table_name = c.table_name AND o.table_schema = c.table_schema AND o.column_name = 'organisation_id'
 WHERE c.table_schema = 'public' AND c.data_type IN ('text', 'character varying', 'jsonb', 'ARRAY')
   AND c.table_name NOT IN ('timeline_event', 'accounts_person') AND c.is_generated = 'NEVER'
   AND coalesce(c.character_maximum_length, 99) > 30
 ORDER BY 1, 2
"""
MORE_JSON = """
CASE jsonb_typeof("{column}") WHEN 'object' THEN "{column}" || jsonb_build_object('by', %s::text) ELSE "{column}" END
"""


@pytest.fixture
def side(db: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[Side]:
    """An organisation with one of everything, in which somebody with every right has a name of their own."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    with override_settings(ACCOUNT_REAUTHENTICATION_TIMEOUT=86_400):
        side = world.build("harbour")
        person = side.people["everything"]
        lifecycle.change_details(person, name="Zelda Born", time_zone="", by=person)
        lifecycle.change_details(person, name=NAME, time_zone="", by=person)
        lifecycle.change_contact(person, phone=PHONE, by=person)
        person.refresh_from_db()
        yield side


def test_nobody_is_named_any_more_who_has_done_everything(side: Side) -> None:
    person, admin = side.people["everything"], side.people["admin"]
    for route in OPERATIONS:
        row = row_of(route.method, route.name)
        if row and row.body and route.method != "GET":
            _do(route, row, side)
    notes.note(Incident.objects.earliest("pk"), by=admin, text=f"thanks,\n{NAME.upper()}! Call {PHONE} or {ADDRESS}.")
    run = _proposed(side)
    for part, why in {
        "everything": "is named in its plan",
        "requester": "proposed it",
        "approver": "voted on it",
    }.items():
        with pytest.raises(Refused, match=f"is not over, and .* {why}"):
            erasure.erase(side.people[part], by=admin)
    Rollback.objects.filter(state="awaiting_approval").update(state="cancelled")
    _write_everywhere(f"{NAME} was here")
    assert len({row.partition(":")[0] for row in _naming("Zelda", ADDRESS, PHONE)}) > 50

    erasure.erase(person, by=admin)
    assert _naming("Zelda", ADDRESS, PHONE) == []
    with connection.cursor() as cursor:
        cursor.execute("SET CONSTRAINTS ALL IMMEDIATE")  # what else is checked at the commit
    assert verify(side.organisation.pk)[1] is None
    run.plan.refresh_from_db()
    assert run.plan.hash == run.plan_hash, "what people approved can still be told"


def _do(route: Route, row: Row, side: Side) -> None:
    """Do one thing as the person, who signs what they write with their name."""
    things = side.things_of("everything")
    body = _signed(acting._filled(row.body, things))
    acting.CLIENT.cookies.clear()
    headers = {**side.tokens["everything"].header, "Idempotency-Key": f"{route}"}
    with transaction.atomic():
        acting._send(route, path_of(route, things), body, {}, headers)


def _proposed(side: Side) -> Rollback:
    """Return a rollback by a published playbook that names the person; the requester asks, the approver has voted."""
    text = world.PLAYBOOK.format(slug="by-name").replace("Turn the key", f"Ask {NAME} <{ADDRESS}>")
    draft = playbooks.draft(side.organisation, by=SYSTEM, content=text)
    published = playbooks.publish(draft, by=SYSTEM, comment="For the test")
    incident = Incident.objects.get(pk=side.things["incident"])
    good = Deployment.objects.get(pk=side.things["deployment"])
    asks = side.people["requester"]
    run = proposals.propose(*proposals.prepare(incident, by=asks, revision=published, target=good, inputs={}))
    rollbacks.vote(run, by=side.people["approver"], decision="approve", plan_hash=run.plan_hash)
    return run


def _write_everywhere(said: str) -> None:
    """Put words into a row of every table and every column that takes them, past all rules but the columns' own."""
    with connection.cursor() as cursor:
        cursor.execute(COLUMNS)
        for table, column, kind in cursor.fetchall():
            now = {"jsonb": MORE_JSON, "ARRAY": '"{column}" || %s::text'}.get(kind, "%s")
            with suppress(DatabaseError), transaction.atomic(), unguarded(table):
                cursor.execute(
                    f'UPDATE "{table}" SET "{column}" = {now.format(column=column)}'
                    f' WHERE ctid = (SELECT ctid FROM "{table}" LIMIT 1)',
                    [said],
                )


def _signed(body: Mapping[str, Any]) -> dict[str, Any]:
    return {key: f"{value} ({NAME})" if key in SPOKEN else value for key, value in body.items()}


def _naming(*words: str) -> list[str]:
    """Return every row of every table that holds one of these words, whatever its columns are."""
    found = []
    with connection.cursor() as cursor:
        cursor.execute("SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'")
        for (table,) in cursor.fetchall():
            cursor.execute(f'SELECT to_jsonb(t) FROM "{table}" t')
            for (row,) in cursor.fetchall():
                said = json.dumps(json.loads(row), ensure_ascii=False) if isinstance(row, str) else str(row)
                letters = [bytes.fromhex(one[2:]).decode(errors="replace") for one in _bytes_in(row)]
                if any(word.lower() in "\n".join([said, *letters]).lower() for word in words):
                    found.append(f"{table}: {said[:2000]}")
    return found


def _bytes_in(row: Any) -> list[str]:
    values = json.loads(row).values() if isinstance(row, str) else row.values()
    return [value for value in values if isinstance(value, str) and value.startswith("\\x")]
