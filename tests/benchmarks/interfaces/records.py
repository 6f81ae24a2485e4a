"""Post-mortems and the audit log."""

from __future__ import annotations

import json
from io import BytesIO, StringIO
from uuid import uuid4
from zipfile import ZipFile

from django.core.management import call_command
from django.db import transaction
from django.utils import timezone

from apps.incidents import events, lifecycle
from apps.incidents.models import Incident
from apps.postmortems import lifecycle as postmortems
from apps.postmortems.models import Postmortem
from apps.timeline.models import Event
from tests.benchmarks.interfaces.feature import Feature
from tests.benchmarks.interfaces.incidents import SENTENCE, IncidentFeature, create_environments
from tests.benchmarks.interfaces.team import PYTHON, run_program
from tests.incidents.factories import IncidentFactory

NOTE = SENTENCE.strip()


@transaction.atomic
def append_notes(incident: Incident, count: int) -> None:
    """Insert the events of this many notes. Postgres adds them to the hash chain."""
    Event.objects.bulk_create(
        Event(
            organisation_id=incident.organisation_id,
            kind=events.NOTE_ADDED.name,
            text=f"Rae added a note: {NOTE}",
            details={"note": NOTE},
            actor_name="Rae",
            subject_kind="note",
            subject_id=str(uuid4()),
            incident=incident,
            occurred_at=timezone.now(),
        )
        for _ in range(count)
    )


class DraftPostmortem(Feature):
    title, unit, small_size = "Draft a post-mortem", "timeline entries", 28

    def set_up(self) -> None:
        [self.environment] = create_environments(self.team, 1)

    def prepare(self) -> None:
        self.incident = IncidentFactory(environment=self.environment)
        append_notes(self.incident, self.size)
        lifecycle.resolve(self.incident, by=self.commander.person)
        self.path = f"/incidents/{self.incident.pk}"

    def page(self) -> None:
        self.commander.browser.post(f"{self.path}/postmortem/new/")

    def api(self) -> None:
        self.commander.api.post(f"{self.path}/postmortem", json={})

    def has_succeeded(self) -> bool:
        return len(Postmortem.objects.get(incident=self.incident).latest_revision.event_seqs) > self.size


class ExportPostmortem(DraftPostmortem):
    title = "Export a post-mortem"

    def set_up(self) -> None:
        super().set_up()
        super().prepare()
        postmortems.start(self.incident, by=self.commander.person)

    def prepare(self) -> None:
        self.document = ""

    def page(self) -> None:
        self.document = self.commander.browser.get(f"{self.path}/postmortem/file/").text

    def api(self) -> None:
        self.document = self.commander.api.get(f"{self.path}/postmortem").text

    def has_succeeded(self) -> bool:
        return self.document.count("Checkout returns 502") >= self.size


class AuditFeature(IncidentFeature):
    unit, small_size = "events", 500

    def set_up(self) -> None:
        super().set_up()
        append_notes(self.incident, self.size)


class ExportEvidence(AuditFeature):
    title = "Export incident evidence"

    def page(self) -> None:
        self.archive = self.admin.browser.post(f"{self.path}/evidence/").content

    def api(self) -> None:
        self.archive = self.admin.api.post(f"{self.path}/evidence").content

    def has_succeeded(self) -> bool:
        return len(json.loads(ZipFile(BytesIO(self.archive)).read("timeline.json"))) > self.size


class ExportAuditLog(AuditFeature):
    title = "Export the audit log"

    def page(self) -> None:
        self.log = ZipFile(BytesIO(self.admin.browser.post("/audit/changes/bundle/").content)).read("record.jsonl")

    def api(self) -> None:
        self.log = ZipFile(BytesIO(self.admin.api.post("/changes/bundle", json={}).content)).read("record.jsonl")

    def cli(self) -> None:
        self.log = self.team.portal.manage("audit", "export", "--organisation", self.team.organisation.slug).encode()

    def has_succeeded(self) -> bool:
        return sum(NOTE.encode() in line for line in self.log.splitlines()) == self.size


class VerifyAuditLog(AuditFeature):
    title = "Verify an audit export"

    def set_up(self) -> None:
        super().set_up()
        self.export = self.team.directory / "record.jsonl"
        slug = self.team.organisation.slug
        call_command("audit", "export", organisation=slug, output=self.export, stdout=StringIO(), stderr=StringIO())

    def cli(self) -> None:
        self.report = run_program(PYTHON, "bin/verify-audit-log", self.export)

    def has_succeeded(self) -> bool:
        return f" {Event.objects.filter(organisation=self.team.organisation).count()} records" in self.report
