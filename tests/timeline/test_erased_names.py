"""Somebody is erased from the record: what is left is proven, by the portal and by a stranger with two files."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction

from apps.accounts.models import Organisation, Person
from apps.accounts.people import erasure
from apps.timeline.anchors.writer import anchor_due
from apps.timeline.audit.export import lines
from apps.timeline.audit.verifier import verify
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.timeline import forging
from tests.timeline.test_verify_record import export, verify_record


@pytest.fixture
def erased(told: Organisation) -> Person:
    """Somebody who noted two lines, was thanked for them, and is erased."""
    person = PersonFactory(organisation=told, name="Ida Noddack", email="ida@noddack.example")
    with transaction.atomic():
        record(forging.noted(), told, by=person, what="a first line")
    with transaction.atomic():
        record(forging.noted(), told, by=SYSTEM, what="thanks,\nIDA  Noddack: ida@noddack.example.")
    anchor_due()
    erasure.erase(person, by=SYSTEM)
    forging.tell(told, 2)
    return person


def test_the_chain_still_verifies_and_says_how_much_was_taken_out(erased: Person, capsys: Any) -> None:
    told = erased.organisation
    assert verify(told.pk)[1] is None
    texts = list(Event.objects.filter(organisation=told).order_by("seq").values_list("text", flat=True))
    name = f"Erased person {str(erased.pk)[-6:]}"
    assert f"{name} noted a first line" in texts
    assert f"Rollback Portal noted thanks,\n{name}: {str(erased.pk)[-12:]}@erased.invalid." in texts
    call_command("audit", "verify")
    assert "3 of them with an erased name" in capsys.readouterr().out


def test_a_stranger_verifies_an_export_from_before_and_one_from_after(
    told: Organisation, tmp_path: Path, settings: Any
) -> None:
    person = PersonFactory(organisation=told, name="Ida Noddack", email="ida@noddack.example")
    anchor_due()
    before = export(told, tmp_path / "before.jsonl")
    erasure.erase(person, by=SYSTEM)
    after = export(told, tmp_path / "after.jsonl")
    versions = [json.loads(path.read_text().splitlines()[0])["version"] for path in (before, after)]
    assert versions == [1, 2]
    assert verify_record(before, "--anchors", settings.ANCHOR_FILE)[0] == 0
    code, said = verify_record(after, "--anchors", settings.ANCHOR_FILE)
    assert code == 0, said
    assert f"From 1 records of {told.slug} a name was erased" in said
    assert "Ida" not in after.read_text()


def test_entries_of_earlier_versions_verify_as_they_are_and_lose_a_name_as_well(
    told: Organisation, tmp_path: Path
) -> None:
    person = PersonFactory(organisation=told, name="Ida Noddack")
    forging.as_before_salts(told)
    assert verify(told.pk)[1] is None
    erasure.erase(person, by=SYSTEM)
    assert verify(told.pk)[1] is None
    whole = export(told, tmp_path / "whole.jsonl")
    assert (verify_record(whole)[0], "Ida" in whole.read_text()) == (0, False)


def test_what_is_left_cannot_be_changed_unnoticed(erased: Person, tmp_path: Path) -> None:
    told = erased.organisation
    whole = export(told, tmp_path / "whole.jsonl")
    forged = whole.read_text().replace("noted a first line", "noted no first line")
    whole.write_text(forged)
    code, said = verify_record(whole)
    assert (code, "does not say what was left of it" in said) == (1, True), said
    with forging.unguarded() as cursor:
        cursor.execute(
            "UPDATE timeline_event SET text = replace(text, 'a first', 'no'), body = replace(body, 'a first', 'no'),"
            " details = replace(details::text, 'a first', 'no')::jsonb"
        )
    checked, fault = verify(told.pk)
    assert fault is not None
    assert (checked, fault.seq) == (
        fault.seq - 1,
        Event.objects.get(text__contains="Erased person", kind="person.added").seq,
    )
    assert "does not say what was left" in fault.what


def test_a_part_says_that_only_the_whole_record_proves_what_is_left(erased: Person, tmp_path: Path) -> None:
    first = Event.objects.get(text__contains="a first line")
    part = tmp_path / "part.jsonl"
    part.write_text("".join(lines(erased.organisation, first.recorded_at)))
    code, said = verify_record(part)
    assert code == 0, said
    assert "can only be told from the whole record" in said


def test_nobody_is_erased_from_a_record_that_is_not_whole(told: Organisation) -> None:
    person = PersonFactory(organisation=told, name="Ida Noddack")
    with forging.unguarded() as cursor:
        cursor.execute("UPDATE timeline_event SET hash = sha256(hash) WHERE kind = 'person.added'")
    with pytest.raises(DatabaseError, match="is not whole"):
        erasure.erase(person, by=SYSTEM)
    person.refresh_from_db()
    assert (person.name, person.active) == ("Ida Noddack", True)


def test_the_setting_alone_changes_no_entry(told: Organisation) -> None:
    for change in ("text = 'nothing'", "hash = previous_hash", "body = replace(body, 'noted', 'denied')"):
        with pytest.raises(DatabaseError, match="append-only"), transaction.atomic(), connection.cursor() as cursor:
            cursor.execute("SELECT set_config('app.erases', 'on', true)")
            cursor.execute(f"UPDATE timeline_event SET {change}")
