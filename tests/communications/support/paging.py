"""A team with an on-call schedule and an alert source, and the worker tasks that page it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import timedelta

from django.core import mail
from django.db.models import F
from django.utils import timezone

from apps.accounts.models import Person
from apps.communications.delivery import deliver_pages
from apps.deployments.models import Environment
from apps.notifications.models import Notification
from apps.paging import alert_paging, external_pagers, lifecycle, silencing
from apps.paging.models import Page
from apps.people.on_call.rotations import set_rotation
from apps.providers.models import Connection
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages
from tests.detection.support.alert_state import connect, notify
from tests.detection.support.alerts import create_rule
from tests.incidents.factories import create_production_environment
from tests.simulators.fixtures import send_request

WORKER_TASKS = (
    lambda: consume_events() or 0,
    alert_paging.page_on_call,
    lambda: lifecycle.review_unanswered_pages() or 0,
    lifecycle.advance_due_pages,
    external_pagers.queue_state_changes,
    silencing.silence_answered_pages,
    deliver_pages,
    deliver_messages,
)


@dataclass
class Team:
    environment: Environment
    source: Connection
    admin: Person
    primary: Person
    secondary: Person
    manager: Person

    @classmethod
    def create(cls, environment):
        organisation = environment.organisation
        admin = PersonFactory(organisation=organisation, roles=["admin"], name="Ada Admin")
        on_call = {
            duty: PersonFactory(organisation=organisation, roles=["incident-commander"], name=f"Pat {duty.title()}")
            for duty in ("primary", "secondary", "manager")
        }
        team = cls(environment, connect(environment, "alertmanager"), admin, **on_call)
        create_rule(environment, team.source, service=environment.service.slug)
        team.schedule(**on_call)
        return team

    def schedule(self, **person_by_duty):
        """Replace the schedules of these duties at once. None removes one."""
        for duty, person in person_by_duty.items():
            set_rotation(self.admin.organisation, by=self.admin, duty=duty, people=[])
            if person:
                set_rotation(self.admin.organisation, by=self.admin, duty=duty, people=[person])

    def add_environment(self, slug, **connections):
        environment = create_production_environment(self.admin.organisation, slug=slug, connections=connections)
        create_rule(environment, self.source, service=slug)
        return environment

    def connect(self, role, connection):
        self.environment.connections.create(organisation=self.admin.organisation, role=role, connection=connection)

    def send_alert(self, name, environment=None, **times):
        times.setdefault("since", timezone.now())
        notify(self.source, name, service=(environment or self.environment).service.slug, **times)

    def page(self, name="Payments are down", environment=None):
        """Send an alert, let the workers handle it, and return its page."""
        self.send_alert(name, environment)
        run_workers()
        return Page.objects.get(alert__title=name)


def run_workers():
    """Run the paging tasks until they have nothing left to do."""
    while sum(task() for task in WORKER_TASKS) or lifecycle.get_due_pages().exists():
        pass


def skip_minutes(minutes):
    """Move the timers of pages and notifications into the past."""
    offset = timedelta(minutes=minutes)
    Page.objects.update(escalates_at=F("escalates_at") - offset)
    Notification.objects.update(
        **{name: F(name) - offset for name in ("created_at", "next_attempt_at", "delivered_at")}
    )


def list_paged_addresses():
    return [message.to[0] for message in mail.outbox if "/ack/" in message.body]


def get_link_path(text):
    return re.search(r"/ack/[\w.-]+", text)[0]


def list_page_events(page):
    events = Event.objects.filter(subject_id=str(page.pk), kind__startswith="page.")
    return list(events.order_by("seq").values_list("kind", flat=True))


def list_pagerduty_incidents(simulators):
    """Return the incidents that pages opened in the simulated account, oldest first."""
    base_url = Connection.objects.filter(provider="pagerduty").first().base_url
    send_request(f"{base_url}/incidents")  # any request processes pending events
    incidents = simulators.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"].values()
    return [incident for incident in incidents if incident["title"].startswith(("P0 ", "P1 "))]


def list_pagerduty_states(simulators):
    return [incident["status"] for incident in list_pagerduty_incidents(simulators)]
