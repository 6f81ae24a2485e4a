"""Incident notes: timeline order, correction history, and attachments with content sniffing."""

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

from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.dashboard.feed import build_feed, get_events
from apps.dashboard.situation import Situation
from apps.incidents.models import Note
from apps.incidents.page import timeline
from apps.incidents.page.timeline import TimelineFilter
from apps.incidents.timeline import notes as incident_notes
from apps.incidents.timeline.file_types import detect_file_type
from apps.incidents.timeline.streams import INTERNAL
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db(transaction=True)
OLD_OFFICE = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
PNG = b"\x89PNG\r\n\x1a\n" + b"\x00" * 20


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment)


def get_note_texts(incident, **filters):
    entries, _ = timeline.get_page(incident.pk, INTERNAL, 0, TimelineFilter(**filters))
    return [entry.note for entry in entries if entry.note]


def test_backdated_note_is_ordered_by_occurrence_time(incident, ian):
    earlier = timezone.now() - timedelta(minutes=30)
    incident_notes.add_note(incident, by=ian, text="first")
    incident_notes.add_note(incident, by=ian, text="before all that", occurred_at=earlier)
    incident_notes.add_note(incident, by=ian, text="last")
    assert get_note_texts(incident) == ["last", "first", "before all that"]
    situation = Situation(incident)
    assert build_feed(situation, get_events(situation)).rows[-1].note == "before all that"


def test_backdated_note_appears_on_exactly_one_page(incident, ian):
    for number in range(timeline.PAGE_SIZE + 5):
        incident_notes.add_note(incident, by=ian, text=f"note {number}")
    oldest = Note.objects.filter(text="note 2").get()
    incident_notes.add_note(incident, by=ian, text="between", occurred_at=oldest.occurred_at - timedelta(hours=1))
    first_page, cursor = timeline.get_page(incident.pk, INTERNAL, 0)
    second_page, last_cursor = timeline.get_page(incident.pk, INTERNAL, cursor)
    assert [entry.note for entry in first_page].count("between") == 0
    assert [entry.note for entry in second_page].count("between") == 1
    assert last_cursor is None


def test_correction_preserves_previous_text(browser_for, ian, incident):
    note = incident_notes.add_note(incident, by=ian, text="It was the cache")
    incident_notes.correct(note, by=ian, text="It was the database")
    incident_notes.correct(note, by=ian, text="It was the database")
    assert get_note_texts(incident) == ["It was the database"]
    history = browser_for(ian).get(reverse("incidents:note", args=[incident.pk, note.pk])).content.decode()
    assert history.index("It was the database") < history.index("It was the cache")
    assert Event.objects.filter(kind="incident.note_corrected").count() == 1


def test_only_author_can_change_note(environment, ian, incident):
    note = incident_notes.add_note(incident, by=ian, text="Mine")
    other_commander = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    with pytest.raises(ForbiddenError):
        incident_notes.correct(note, by=other_commander, text="Yours")
    with pytest.raises(ForbiddenError):
        incident_notes.add_files(note, by=other_commander, files=[incident_notes.UploadedAttachment("a.txt", b"a")])


def test_note_with_future_timestamp_is_rejected(incident, ian):
    with pytest.raises(InvalidInputError, match="must not be in the future"):
        incident_notes.add_note(incident, by=ian, text="a", occurred_at=timezone.now() + timedelta(hours=1))


def test_timeline_filters_by_group_and_text(incident, ian):
    incident_notes.add_note(incident, by=ian, text="The cache is cold")
    incident_notes.add_note(incident, by=ian, text="Cache warmed", occurred_at=timezone.now() - timedelta(hours=1))
    assert get_note_texts(incident, group="notes", query="cache") == ["The cache is cold", "Cache warmed"]
    assert get_note_texts(incident, group="notes", query="cache cold") == ["The cache is cold"]
    assert get_note_texts(incident, group="rollbacks") == []


def build_zip(*names: str) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name in names:
            archive.writestr(name, "<a/>")
    return buffer.getvalue()


@pytest.mark.parametrize(
    ("content", "media_type"),
    [
        (PNG, "image/png"),
        (b"\xff\xd8\xff\xe0", "image/jpeg"),
        (b"GIF89a", "image/gif"),
        (b"RIFF1234WEBPVP8 ", "image/webp"),
        (b"%PDF-1.7 pages", "application/pdf"),
        *[("14:02 Fehler in Zürich".encode(encoding), "text/plain") for encoding in ("utf-8", "utf-8-sig")],
        (build_zip("word/document.xml"), "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
        (build_zip("xl/workbook.xml"), "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        (build_zip("web1.log", "web2.log"), "application/zip"),
        (gzip.compress(b"a log", mtime=0), "application/gzip"),
        (b"\x00\x00\x00\x18ftypheic\x00\x00", "image/heic"),
        (b"\x00\x00\x00\x18ftypmp42\x00\x00", "video/mp4"),
        # An empty media type means that the file is rejected.
        *[(build_zip(bad), "") for bad in ("word/vbaProject.bin", "META-INF/MANIFEST.MF")],
        *[(bad, "") for bad in (b"", b"MZ\x90", b"\x7fELF", b"#!/bin/sh", b"a\x00b", b"\xff\xfe\x00", OLD_OFFICE)],
        *[("<script>".encode("utf-8-sig"), "")],
        *[(bad, "") for bad in (b"%PDF-1.7 /JavaScript", b"  <!DOCTYPE html>", b"<svg onload=alert(1)>", b"<?php")],
    ],
)
def test_media_type_is_detected_from_content(content, media_type):
    file_type = detect_file_type(content)
    assert file_type.media_type == media_type
    assert bool(file_type.rejection_reason) is not bool(media_type)


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-le"])
def test_text_in_another_encoding_is_refused_unless_it_is_archived(encoding):
    content = "14:02 Fehler in Zürich".encode(encoding)
    assert "Save as UTF-8" in detect_file_type(content).rejection_reason
    assert detect_file_type(gzip.compress(content)).media_type == "application/gzip"


def test_attachments_are_stored_and_served_only_as_downloads(browser_for, stella, mallory, ian, incident):
    browser = browser_for(ian)
    uploads = [SimpleUploadedFile("../../graph.png", PNG, "text/html"), SimpleUploadedFile("log.txt", b"error")]
    path = reverse("incidents:create_note", args=[incident.pk])
    assert browser.post(path, {"text": "See attached", "files": uploads}).status_code == 302
    file = Note.objects.get().attachments.get(media_type="image/png")
    assert file.name == "graph.png"
    url = reverse("incidents:attachment", args=[incident.pk, file.pk])
    assert url in browser.get(incident.get_absolute_url()).content.decode()
    response = browser.get(url)
    assert bytes(response.content) == PNG
    assert response["Content-Disposition"].startswith("attachment")
    assert response["Content-Security-Policy"].startswith("sandbox")
    assert browser_for(stella).get(url).status_code == 403
    assert browser_for(mallory).get(url).status_code == 404


def test_multi_file_upload_is_atomic(browser_for, ian, incident, monkeypatch):
    files = [SimpleUploadedFile("a.png", PNG), SimpleUploadedFile("b.exe", b"MZ")]
    response = browser_for(ian).post(
        reverse("incidents:create_note", args=[incident.pk]), {"text": "See attached", "files": files}
    )
    assert response.status_code == 422
    assert "is an executable file" in response.content.decode()
    monkeypatch.setattr(incident_notes, "MAX_FILE_BYTES", 3)
    with pytest.raises(InvalidInputError, match="exceeds"):
        incident_notes.add_note(incident, by=ian, text="a", files=[incident_notes.UploadedAttachment("a", b"1234")])
    assert not Note.objects.exists()


def test_attachment_is_immutable(ian, incident):
    note = incident_notes.add_note(incident, by=ian, text="a", files=[incident_notes.UploadedAttachment("a.txt", b"a")])
    with pytest.raises(DatabaseError):
        note.attachments.update(name="b.txt")


def test_api_creates_corrects_and_attaches_to_notes(api_client_for, client, ian, incident):
    api_client = api_client_for(ian)
    note = api_client.post(f"/incidents/{incident.pk}/notes", {"text": "First"}).json()
    assert api_client.post(f"/notes/{note['id']}/corrections", {"text": "Second"}).json()["corrections"] == 1
    # Retrying an upload with the same idempotency key stores one file. Different content is rejected.
    headers = {**api_client.headers, "Idempotency-Key": "once"}
    for _ in range(2):
        files = {"files": SimpleUploadedFile("a.txt", b"abc")}
        response = client.post(f"/api/v1/notes/{note['id']}/files", files, headers=headers)
        assert (response.status_code, len(response.json()["files"])) == (201, 1), response.content
    different_files = {"files": SimpleUploadedFile("a.txt", b"abd")}
    assert client.post(f"/api/v1/notes/{note['id']}/files", different_files, headers=headers).status_code == 422
    file = response.json()["files"][0]
    assert client.get(f"/api/v1/files/{file['id']}", headers=api_client.headers).content == b"abc"
    assert [
        listed_note["text"] for listed_note in api_client.get(f"/incidents/{incident.pk}/notes").json()["items"]
    ] == ["Second"]
