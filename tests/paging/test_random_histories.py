"""Applies random sequences of alerts, merges, moves, responders' decisions, schedule changes and worker kills.

A kill stops a worker task at a random SQL statement and drops its database connection. Set PAGING_SEEDS to run more.
"""

import os
import re
from collections import Counter, defaultdict
from contextlib import suppress
from random import Random

import pytest
from django.core import mail
from django.db import connection

from apps.core.exceptions import ApplicationError
from apps.detection.alarms.verdicts import set_verdict
from apps.detection.models import Alert
from apps.incidents import lifecycle as incidents
from apps.incidents.impact.scope_changes import move
from apps.incidents.lifecycle.merging import merge
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.paging import lifecycle
from apps.paging.escalation import MAX_REPEATS
from apps.paging.models import Page
from apps.paging.recipients import list_members
from tests.communications.support.paging import (
    WORKER_TASKS,
    list_page_events,
    list_pagerduty_states,
    run_workers,
    skip_minutes,
)

SEEDS = range(int(os.environ.get("PAGING_SEEDS", "5")))
STEP_COUNT = 40


class WorkerKilledError(BaseException):
    """Not an `Exception`, so that no error handler in the task runs."""


class History:
    def __init__(self, team, environments, seed):
        self.team = team
        self.environments = environments
        self.random = Random(seed)
        self.move_count = 0

    def pick(self, rows):
        return self.random.choice(list(rows) or [None])

    def pick_incident(self):
        return self.pick(Incident.objects.active().order_by("number"))

    def alert(self):
        self.team.send_alert(f"Alert {Alert.objects.count():03}", self.pick(self.environments))

    def merge(self):
        duplicate = self.pick_incident()
        survivor = self.pick_incident()
        if duplicate != survivor:
            merge(duplicate, survivor, by=self.team.primary)

    def move(self):
        if incident := self.pick_incident():
            with suppress(ApplicationError):  # a refused move is also part of a history
                move(incident, self.pick(self.environments), by=self.team.primary)
                self.move_count += 1

    def acknowledge(self):
        if page := self.pick(Page.objects.order_by("triggered_at")):
            lifecycle.acknowledge(page, by=self.team.secondary)

    def resolve(self):
        if incident := self.pick_incident():
            incidents.resolve(incident, by=self.team.primary, anyway=True)

    def change_severity(self):
        if incident := self.pick_incident():
            incidents.change_severity(incident, by=self.team.primary, severity=self.pick(["P1", "P3"]))

    def classify(self):
        if incident := self.pick_incident():
            set_verdict(incident, by=self.team.primary, is_real=self.pick([True, False]))

    def take_command(self):
        if incident := self.pick_incident():
            incidents.take_command(incident, by=self.pick([self.team.primary, self.team.secondary]))

    def change_schedule(self):
        candidates = [None, None, self.team.primary, self.team.secondary]
        self.team.schedule(**{duty: self.pick(candidates) for duty in ("primary", "secondary", "manager")})

    def kill_workers(self):
        skip_minutes(self.random.choice([0, 5, 15]))
        for task in self.random.sample(WORKER_TASKS, len(WORKER_TASKS)):
            run_until_killed(task, self.random.randint(1, 45))

    def recover(self):
        skip_minutes(1)  # the leases of killed workers expire
        run_workers()
        assert not Page.objects.unresolved().exclude(incident__resolved_at=None)
        for alert in Alert.objects.filter(incident__resolved_at=None):
            assert_reached_someone_or_warned(alert)
        assert_paged_once(self.move_count)


def run_until_killed(task, statement_count):
    remaining = iter(range(statement_count))

    def execute_or_die(execute, *arguments):
        if next(remaining, None) is None:
            raise WorkerKilledError
        return execute(*arguments)

    try:
        with connection.execute_wrapper(execute_or_die):
            task()
    except WorkerKilledError:
        connection.close()


def assert_reached_someone_or_warned(alert):
    pages = Page.objects.filter(incident=alert.incident)
    is_rate_limited = alert.page_due_at is not None
    assert is_rate_limited or pages.filter(alert=alert).exists(), f"{alert.title} has no page"
    for page in pages.triggered():
        is_delivered = page.notifications.filter(state="delivered").exists()
        assert is_delivered or {"page.undelivered", "page.unassigned"} & set(list_page_events(page))
        assert page.repeat_count <= MAX_REPEATS
        if page.level != "pager":
            paged_ids = set(page.notifications.values_list("person", flat=True))
            assert {person.pk for person in list_members("primary", page.environment)} <= paged_ids
    was_stopped = pages.filter(stop_reason__in=["lowered", "dismissed"]).exists()
    assert pages.unresolved().exists() or was_stopped, "a move must hand pages over, not drop them"


def assert_paged_once(move_count):
    """Only a move or a resumption adds a page for an alert. An email resent after a kill keeps its Message-ID."""
    move_pages = Page.objects.filter(deduplication_key__startswith="alarm:moved:")
    assert move_pages.count() <= move_count
    first_pages = Page.objects.exclude(pk__in=move_pages).exclude(deduplication_key__startswith="alarm:resumed:")
    pages_per_alert = Counter(first_pages.values_list("alert", flat=True))
    assert set(pages_per_alert.values()) <= {1}
    message_ids = defaultdict(set)
    page_by_notification = {str(pk): page for pk, page in Notification.objects.values_list("pk", "page")}
    for message in mail.outbox:
        notification_id = message.extra_headers["Message-ID"].strip("<").partition("@")[0]
        repeat = tuple(re.findall(r"This is repeat (\d)", message.body))
        if page := page_by_notification[notification_id]:  # the other emails announce an incident's outcome
            message_ids[message.to[0], page, repeat].add(notification_id)
    assert all(len(ids) == 1 for ids in message_ids.values())


@pytest.mark.parametrize("seed", SEEDS)
def test_every_alert_pages_once_and_every_page_closes(team, pagerduty, provider_simulators, seed):
    environments = [team.environment, team.add_environment("search"), team.add_environment("billing", paging=pagerduty)]
    history = History(team, environments, seed)
    weights = {
        history.alert: 5,
        history.merge: 2,
        history.move: 2,
        history.acknowledge: 1,
        history.resolve: 1,
        history.change_severity: 2,
        history.classify: 1,
        history.take_command: 1,
        history.change_schedule: 2,
        history.kill_workers: 5,
        history.recover: 2,
    }
    for step in history.random.choices(list(weights), list(weights.values()), k=STEP_COUNT):
        step()
    history.recover()
    while Incident.objects.active().exists():
        history.resolve()
        history.kill_workers()
    history.recover()

    assert Page.objects.exists()
    external_states = list_pagerduty_states(provider_simulators)
    assert set(external_states) <= {"resolved"}
    assert len(external_states) <= Page.objects.filter(notifications__connection=pagerduty).distinct().count()
