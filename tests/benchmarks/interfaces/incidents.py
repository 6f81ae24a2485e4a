"""Features of an open incident."""

from __future__ import annotations

import os
from uuid import uuid4

from django.utils import timezone

from apps.checklists.lifecycle import create_checklist
from apps.deployments.models import Environment
from apps.incidents.impact import ImpactChange, get_environment_ids
from apps.incidents.models import Attachment, Incident, Note
from apps.status_pages.models import Subscription
from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers.mailing import email_subscribers
from apps.timeline.audit_log import SYSTEM
from tests.benchmarks.interfaces.feature import Feature
from tests.benchmarks.interfaces.team import Team
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support import large_alert_groups
from tests.detection.support.alerts import SECRET, create_rule
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

SENTENCE = "Checkout returns 502 for about 4% of requests; see https://status.example/checkout (since 14:05).\n"


def create_environments(team: Team, count: int) -> list[Environment]:
    """Create this many services, and return their production environments."""
    return EnvironmentFactory.create_batch(count, service__organisation=team.organisation)


class Declare(Feature):
    title, unit, small_size = "Declare an incident", "environments", 5

    def set_up(self) -> None:
        self.environments = create_environments(self.team, self.size)

    def page(self) -> None:
        primary, *others = [str(environment.pk) for environment in self.environments]
        data = {"title": self.name, "severity": "P2", "environment": primary, "additional_environments": others}
        self.commander.browser.post("/incidents/new/", data=data)

    def api(self) -> None:
        primary, *others = [{"service": row.service.slug, "environment": row.name} for row in self.environments]
        body = {"title": self.name, "severity": "P2", **primary, "environments": others}
        self.commander.api.post("/incidents", json=body)

    def cli(self) -> None:
        primary, *others = [environment.service.slug for environment in self.environments]
        options = [f"--also={slug}/production" for slug in others]
        self.commander.run_cli("declare", self.name, "--severity=P2", f"--service={primary}", *options)

    def has_succeeded(self) -> bool:
        return len(get_environment_ids(Incident.objects.get(title=self.name))) == self.size


class Resolve(Feature):
    title, unit, small_size = "Resolve an incident", "environments", 5

    def set_up(self) -> None:
        self.environments = create_environments(self.team, self.size)

    def prepare(self) -> None:
        primary, *others = self.environments
        self.incident = IncidentFactory(environment=primary, environments=[ImpactChange(other) for other in others])

    def page(self) -> None:
        self.commander.browser.post(f"/incidents/{self.incident.pk}/resolution/", data={"note": "Fixed"})

    def api(self) -> None:
        self.commander.api.post(f"/incidents/{self.incident.pk}/resolution", json={"note": "Fixed"})

    def cli(self) -> None:
        self.commander.run_cli("resolve", self.incident.reference, "--note=Fixed")

    def has_succeeded(self) -> bool:
        return Incident.objects.get(pk=self.incident.pk).resolved_at is not None


class IncidentFeature(Feature):
    """A feature whose calls share an incident."""

    def set_up(self) -> None:
        [self.environment] = create_environments(self.team, 1)
        self.incident = IncidentFactory(environment=self.environment, externally_visible=True)
        self.path = f"/incidents/{self.incident.pk}"

    @property
    def text(self) -> str:
        return f"{self.name} {SENTENCE * (self.size // len(SENTENCE) + 1)}"[: self.size - 1] + "."


class AddNote(IncidentFeature):
    title, unit, small_size = "Add a note", "characters", 390

    def page(self) -> None:
        self.commander.browser.post(f"{self.path}/composer/", data={"text": self.text})

    def api(self) -> None:
        self.commander.api.post(f"{self.path}/notes", json={"text": self.text})

    def has_succeeded(self) -> bool:
        return Note.objects.filter(incident=self.incident, text=self.text).exists()


class AttachFiles(IncidentFeature):
    title, unit, small_size = "Attach files", "files of 1 MB", 1

    def prepare(self) -> None:
        super().prepare()
        self.files = [("files", (f"{number}.log", os.urandom(500_000).hex())) for number in range(self.size)]

    def page(self) -> None:
        self.commander.browser.post(f"{self.path}/composer/", data={"text": self.name}, files=self.files)

    def api(self) -> None:
        note = self.commander.api.post(f"{self.path}/notes", json={"text": self.name}).json()
        self.commander.api.post(f"/notes/{note['id']}/files", files=self.files)

    def has_succeeded(self) -> bool:
        return Attachment.objects.filter(note__text=self.name).count() == self.size


class PostUpdate(IncidentFeature):
    title, unit, small_size = "Post a status update", "characters", 390
    audience = "stakeholder"

    def page(self) -> None:
        self.commander.browser.post(f"{self.path}/composer/", data={"audience": self.audience, "text": self.text})

    def api(self) -> None:
        self.commander.api.post(f"{self.path}/updates", json={"audience": self.audience, "text": self.text})

    def has_succeeded(self) -> bool:
        return self.incident.updates.filter(text=self.text).exists()


class PostToSubscribers(PostUpdate):
    title, unit, small_size = "Post a public update", "subscribers", 500
    audience = "public"

    def set_up(self) -> None:
        super().set_up()
        organisation, now = self.team.organisation, timezone.now()
        mail = ConnectionFactory(organisation=organisation, simulators=self.team.simulators, provider="resend")
        names = {self.environment.pk: "Checkout"}
        public_page.configure(
            organisation, by=self.admin.person, open=True, intro="", names=names, email_connection=mail
        )
        Subscription.objects.bulk_create(
            Subscription(organisation=organisation, email=f"{number}@example.com", requested_at=now, confirmed_at=now)
            for number in range(self.size)
        )

    @property
    def text(self) -> str:
        return f"{self.name} {SENTENCE}".strip()

    def has_succeeded(self) -> bool:
        return email_subscribers(self.incident.updates.get(text=self.text)) == self.size


class ReceiveAlerts(Feature):
    title, unit, small_size = "Receive an alert group", "alerts", 200

    def set_up(self) -> None:
        self.client = self.team.portal.connect(headers=large_alert_groups.AUTHORIZATION)
        self.source = ConnectionFactory(
            organisation=self.team.organisation, provider="alertmanager", credentials={"webhook_secret": SECRET}
        )
        self.alert_count = 0

    def prepare(self) -> None:
        super().prepare()
        [self.environment] = create_environments(self.team, 1)
        create_rule(self.environment, self.source, job=self.name)
        alerts = large_alert_groups.make_alerts(self.size, start=self.alert_count, job=self.name)
        self.body = large_alert_groups.encode(alerts)
        self.alert_count += self.size

    def api(self) -> None:
        headers = {"Content-Type": "application/json"}
        self.client.post(f"/hooks/alertmanager/{self.source.pk}", content=self.body, headers=headers)

    def has_succeeded(self) -> bool:
        return Incident.objects.filter(environment=self.environment).count() == 1


class CheckOffItem(IncidentFeature):
    title, unit, small_size = "Check off an item", "items", 100

    def set_up(self) -> None:
        super().set_up()
        items = [{"text": f"Check {number}", "role": "incident-commander"} for number in range(self.size)]
        checklist = create_checklist(self.incident, uuid4(), "After the rollback", items, by=SYSTEM)
        self.open_items = list(checklist.items.all())

    def prepare(self) -> None:
        self.item = self.open_items.pop()

    def page(self) -> None:
        self.commander.browser.post("/checklist-items/completions/", data={"completion": f"{self.item.pk}:done"})

    def api(self) -> None:
        self.commander.api.post(f"/checklist-items/{self.item.pk}/completions", json={"result": "done"})

    def has_succeeded(self) -> bool:
        return self.item.completions.filter(result="done").exists()
