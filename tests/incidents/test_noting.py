"""Notes stand where they belong, read as they were last corrected, and lose nothing; files are what their bytes say."""

from __future__ import annotations

import gzip
import io
import zipfile
from datetime import timedelta

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import DatabaseError
from django.urls import reverse
from django.utils import timezone

from apps.incidents import notes as incident_notes
from apps.incidents.file_kinds import kind_of
from apps.incidents.models import Note
from apps.incidents.page import timeline
from apps.incidents.page.timeline import Wanted
from apps.incidents.streams import INSIDE
from apps.timeline.exceptions import Forbidden, Unacceptable
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)
OLD_OFFICE = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
PNG = b"\x89PNG\r\n\x1a\n" + b"\x00" * 20


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def notes(incident, **wanted):
    entries, _ = timeline.before(incident.pk, INSIDE, 0, Wanted(**wanted))
    return [entry.note for entry in entries if entry.note]


def test_what_is_remembered_later_stands_where_it_happened(incident, ian):
    ago = timezone.now() - timedelta(minutes=30)
    incident_notes.note(incident, by=ian, text="first")
    incident_notes.note(incident, by=ian, text="before all that", occurred_at=ago)
    incident_notes.note(incident, by=ian, text="last")
    assert notes(incident) == ["last", "first", "before all that"]
    entries, _ = timeline.newest(incident.pk, INSIDE, oldest_first=True)
    assert entries[0].note == "before all that"


def test_a_recalled_note_is_on_exactly_one_page(incident, ian):
    for number in range(timeline.SHOWN + 5):
        incident_notes.note(incident, by=ian, text=f"note {number}")
    oldest = Note.objects.filter(text="note 2").get()
    incident_notes.note(incident, by=ian, text="between", occurred_at=oldest.occurred_at - timedelta(hours=1))
    first, more = timeline.before(incident.pk, INSIDE, 0)
    second, end = timeline.before(incident.pk, INSIDE, more)
    assert [entry.note for entry in first].count("between") == 0
    assert [entry.note for entry in second].count("between") == 1
    assert end is None


def test_a_correction_keeps_what_was_said(page, ian, incident):
    kept = incident_notes.note(incident, by=ian, text="It was the cache")
    incident_notes.correct(kept, by=ian, text="It was the database")
    incident_notes.correct(kept, by=ian, text="It was the database")
    assert notes(incident) == ["It was the database"]
    history = page(ian).get(reverse("incidents:note", args=[incident.pk, kept.pk])).content.decode()
    assert history.index("It was the database") < history.index("It was the cache")
    assert Event.objects.filter(kind="incident.note_corrected").count() == 1


def test_only_who_wrote_a_note_changes_it(environment, ian, incident):
    kept = incident_notes.note(incident, by=ian, text="Mine")
    other = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    with pytest.raises(Forbidden):
        incident_notes.correct(kept, by=other, text="Yours")
    with pytest.raises(Forbidden):
        incident_notes.attach(kept, by=other, files=[incident_notes.File("a.txt", b"a")])


def test_the_future_cannot_be_noted(incident, ian):
    with pytest.raises(Unacceptable, match="still to come"):
        incident_notes.note(incident, by=ian, text="a", occurred_at=timezone.now() + timedelta(hours=1))


def test_a_reader_sees_only_what_is_wanted(incident, ian):
    incident_notes.note(incident, by=ian, text="The cache is cold")
    incident_notes.note(incident, by=ian, text="Cache warmed", occurred_at=timezone.now() - timedelta(hours=1))
    assert notes(incident, group="notes", words="cache") == ["The cache is cold", "Cache warmed"]
    assert notes(incident, group="notes", words="cache cold") == ["The cache is cold"]
    assert notes(incident, group="rollbacks") == []


def zipped(*names: str) -> bytes:
    held = io.BytesIO()
    with zipfile.ZipFile(held, "w") as archive:
        for name in names:
            archive.writestr(name, "<a/>")
    return held.getvalue()


@pytest.mark.parametrize(
    ("content", "kept"),
    [
        (PNG, "image/png"),
        (b"\xff\xd8\xff\xe0", "image/jpeg"),
        (b"GIF89a", "image/gif"),
        (b"RIFF1234WEBPVP8 ", "image/webp"),
        (b"%PDF-1.7 pages", "application/pdf"),
        *[("14:02 Fehler in Zürich".encode(encoding), "text/plain") for encoding in ("utf-8", "cp1252", "utf-16")],
        (zipped("word/document.xml"), "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
        (zipped("xl/workbook.xml"), "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        (zipped("web1.log", "web2.log"), "application/zip"),
        (gzip.compress(b"a log", mtime=0), "application/gzip"),
        (b"\x00\x00\x00\x18ftypheic\x00\x00", "image/heic"),
        (b"\x00\x00\x00\x18ftypmp42\x00\x00", "video/mp4"),
        *[(zipped(bad), "") for bad in ("word/vbaProject.bin", "META-INF/MANIFEST.MF")],
        *[(bad, "") for bad in (b"", b"MZ\x90", b"\x7fELF", b"#!/bin/sh", b"a\x00b", b"\xff\xfe\x00", OLD_OFFICE)],
        *[("<script>".encode("utf-16"), "")],
        *[(bad, "") for bad in (b"%PDF-1.7 /JavaScript", b"  <!DOCTYPE html>", b"<svg onload=alert(1)>", b"<?php")],
    ],
)
def test_a_file_is_what_its_bytes_say(content, kept):
    found = kind_of(content)
    assert found.media_type == kept
    assert bool(found.why_not) is not bool(kept)


def test_files_are_kept_with_their_note_and_only_downloaded(page, stella, mallory, ian, incident):
    browser = page(ian)
    sent = [SimpleUploadedFile("../../graph.png", PNG, "text/html"), SimpleUploadedFile("log.txt", b"error")]
    path = reverse("incidents:create_note", args=[incident.pk])
    assert browser.post(path, {"text": "Look", "files": sent}).status_code == 302
    file = Note.objects.get().attachments.get(media_type="image/png")
    assert file.name == "graph.png"
    address = reverse("incidents:attachment", args=[incident.pk, file.pk])
    assert address in browser.get(incident.get_absolute_url()).content.decode()
    answer = browser.get(address)
    assert bytes(answer.content) == PNG
    assert answer["Content-Disposition"].startswith("attachment")
    assert answer["Content-Security-Policy"].startswith("sandbox")
    assert page(stella).get(address).status_code == 403
    assert page(mallory).get(address).status_code == 404


def test_of_several_files_all_are_kept_or_none(page, ian, incident, monkeypatch):
    files = [SimpleUploadedFile("a.png", PNG), SimpleUploadedFile("b.exe", b"MZ")]
    answer = page(ian).post(reverse("incidents:create_note", args=[incident.pk]), {"text": "Look", "files": files})
    assert answer.status_code == 422
    assert "could run" in answer.content.decode()
    monkeypatch.setattr(incident_notes, "FILE_BYTES", 3)
    with pytest.raises(Unacceptable, match="larger"):
        incident_notes.note(incident, by=ian, text="a", files=[incident_notes.File("a", b"1234")])
    assert not Note.objects.exists()


def test_a_file_never_changes(ian, incident):
    kept = incident_notes.note(incident, by=ian, text="a", files=[incident_notes.File("a.txt", b"a")])
    with pytest.raises(DatabaseError):
        kept.attachments.update(name="b.txt")


def test_programs_write_correct_and_attach(program, client, ian, incident):
    asked = program(ian)
    made = asked.post(f"/incidents/{incident.pk}/notes", {"text": "First"}).json()
    assert asked.post(f"/notes/{made['id']}/corrections", {"text": "Second"}).json()["corrections"] == 1
    headers = {**asked.headers, "Idempotency-Key": "once"}
    for _ in range(2):
        files = {"files": SimpleUploadedFile("a.txt", b"abc")}
        answer = client.post(f"/api/v1/notes/{made['id']}/files", files, headers=headers)
        assert (answer.status_code, len(answer.json()["files"])) == (201, 1), answer.content
    other = {"files": SimpleUploadedFile("a.txt", b"abd")}
    assert client.post(f"/api/v1/notes/{made['id']}/files", other, headers=headers).status_code == 422
    file = answer.json()["files"][0]
    assert client.get(f"/api/v1/files/{file['id']}", headers=asked.headers).content == b"abc"
    assert [one["text"] for one in asked.get(f"/incidents/{incident.pk}/notes").json()["items"]] == ["Second"]
