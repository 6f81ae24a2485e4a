"""After a person is erased from the audit log, it still verifies, both in the portal and offline."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction

from apps.accounts.models import Organisation, Person
from apps.people.users import erasure
from apps.timeline.anchors.writer import write_due_anchors
from apps.timeline.audit.export import iter_export_lines
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.timeline import forging
from tests.timeline.support.verify_record import export, verify_record


@pytest.fixture
def erased_person(audited_org: Organisation) -> Person:
    """An erased person who was the actor of one event and named in another."""
    person = PersonFactory(organisation=audited_org, name="Ida Noddack", email="ida@noddack.example")
    with transaction.atomic():
        record_event(forging.get_noted_kind(), audited_org, by=person, what="a first line")
    with transaction.atomic():
        record_event(
            forging.get_noted_kind(), audited_org, by=SYSTEM, what="thanks,\nIDA  Noddack: ida@noddack.example."
        )
    write_due_anchors()
    erasure.erase(person, by=SYSTEM)
    forging.record_events(audited_org, 2)
    return person


def test_chain_verifies_after_erasure_and_reports_redacted_count(erased_person: Person, capsys: Any) -> None:
    organisation = erased_person.organisation
    assert verify_chain(organisation.pk).fault is None
    texts = list(Event.objects.filter(organisation=organisation).order_by("seq").values_list("text", flat=True))
    name = f"Erased user {str(erased_person.pk)[-6:]}"
    assert f"{name} noted a first line" in texts
    assert f"Rollback Portal noted thanks,\n{name}: {str(erased_person.pk)[-12:]}@erased.invalid." in texts
    call_command("audit", "verify")
    # The two events of the fixture, plus the one that added the person.
    assert "(3 with an erased name)" in capsys.readouterr().out


def test_exports_from_before_and_after_erasure_verify_offline(
    audited_org: Organisation, tmp_path: Path, settings: Any
) -> None:
    person = PersonFactory(organisation=audited_org, name="Ida Noddack", email="ida@noddack.example")
    write_due_anchors()
    export_before = export(audited_org, tmp_path / "before.jsonl")
    erasure.erase(person, by=SYSTEM)
    export_after = export(audited_org, tmp_path / "after.jsonl")
    versions = [json.loads(path.read_text().splitlines()[0])["version"] for path in (export_before, export_after)]
    # An export that contains redactions uses format version 2.
    assert versions == [1, 2]
    # verify_record returns (exit code, output).
    assert verify_record(export_before, "--anchors", settings.ANCHOR_FILE)[0] == 0
    exit_code, output = verify_record(export_after, "--anchors", settings.ANCHOR_FILE)
    assert exit_code == 0, output
    assert re.search(rf"Personal data was erased from 1 records? of {audited_org.slug}", output)
    assert "Ida" not in export_after.read_text()


def test_legacy_unsalted_entries_verify_and_can_be_redacted(audited_org: Organisation, tmp_path: Path) -> None:
    person = PersonFactory(organisation=audited_org, name="Ida Noddack")
    forging.remove_salts(audited_org)
    assert verify_chain(audited_org.pk).fault is None
    erasure.erase(person, by=SYSTEM)
    assert verify_chain(audited_org.pk).fault is None
    export_path = export(audited_org, tmp_path / "whole.jsonl")
    # The offline verifier exits with 0, and the name is gone.
    assert (verify_record(export_path)[0], "Ida" in export_path.read_text()) == (0, False)


def test_tampering_with_redacted_entry_is_detected(erased_person: Person, tmp_path: Path) -> None:
    organisation = erased_person.organisation
    export_path = export(organisation, tmp_path / "whole.jsonl")
    forged_text = export_path.read_text().replace("noted a first line", "noted no first line")
    export_path.write_text(forged_text)
    exit_code, output = verify_record(export_path)
    assert (exit_code, "does not match the erasure digest" in output) == (1, True), output
    # The same edit in the database is reported at the first redacted entry.
    with forging.unguarded() as cursor:
        cursor.execute(
            "UPDATE timeline_event SET text = replace(text, 'a first', 'no'), body = replace(body, 'a first', 'no'),"
            " details = replace(details::text, 'a first', 'no')::jsonb"
        )
    verified_count, fault = verify_chain(organisation.pk)
    assert fault is not None
    assert (verified_count, fault.seq) == (
        fault.seq - 1,
        Event.objects.get(text__contains="Erased user", kind="person.added").seq,
    )
    assert "does not match the erasure digest" in fault.message


def test_partial_export_notes_that_redactions_need_full_log(erased_person: Person, tmp_path: Path) -> None:
    first_event = Event.objects.get(text__contains="a first line")
    partial_export = tmp_path / "part.jsonl"
    partial_export.write_text("".join(iter_export_lines(erased_person.organisation, first_event.recorded_at)))
    exit_code, output = verify_record(partial_export)
    assert exit_code == 0, output
    assert "requires a full export" in output


def test_erasure_is_rejected_when_chain_is_broken(audited_org: Organisation) -> None:
    person = PersonFactory(organisation=audited_org, name="Ida Noddack")
    with forging.unguarded() as cursor:
        cursor.execute("UPDATE timeline_event SET hash = sha256(hash) WHERE kind = 'person.added'")
    with pytest.raises(DatabaseError, match="failed verification"):
        erasure.erase(person, by=SYSTEM)
    person.refresh_from_db()
    assert (person.name, person.active) == ("Ida Noddack", True)


def test_erasure_setting_alone_does_not_allow_updates(audited_org: Organisation) -> None:
    for assignment in ("text = 'nothing'", "hash = previous_hash", "body = replace(body, 'noted', 'denied')"):
        with pytest.raises(DatabaseError, match="append-only"), transaction.atomic(), connection.cursor() as cursor:
            # `app.erases` is the flag that the erasure code sets; the trigger must still reject other changes.
            cursor.execute("SELECT set_config('app.erases', 'on', true)")
            cursor.execute(f"UPDATE timeline_event SET {assignment}")
