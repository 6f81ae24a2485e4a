"""Watches the portal from each web process, shows its problems on the overview and notifies administrators.

This is not a periodic task, because the worker may be what is down.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from uuid import UUID

from django.conf import settings
from django.core.cache import cache
from django.core.mail import send_mail
from django.db import DatabaseError, connections, transaction
from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Organisation, Person
from apps.communications.delivery import POLICY
from apps.communications.runner_outages import list_administrators
from apps.core.database_errors import log_database_error
from apps.core.email_layout import render_email
from apps.core.ids import new_id
from apps.core.locks import advisory_lock
from apps.dashboard import portal_problems
from apps.dashboard.portal_problems import PortalProblem
from apps.notifications import delivery
from apps.notifications.destinations import get_due_notifications
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.personal_messages import RecipientChannels, notify_people, send_direct_messages
from apps.people.users import is_email_configured
from apps.portal.monitoring import problems
from apps.portal.monitoring.health import check_health

logger = logging.getLogger(__name__)

INTERVAL_SECONDS = 10
SLOW_CHECK_INTERVAL_SECONDS = 60
GRACE_SECONDS = 30  # a restarted worker or database is back by then
RECOVERY_SECONDS = 300  # a problem that returns sooner is the same outage
KEY_PREFIX = "portal-problem"


@dataclass
class Outage:
    """One topic's problem. The times are monotonic, and `failing_since` is None while the problem is absent."""

    last_seen_at: float
    failing_since: float | None = None
    is_queued: bool = False
    emailed_addresses: set[str] = field(default_factory=set)  # directly, without the outbox


class SelfMonitor:
    """The checks of one web process."""

    def __init__(self) -> None:
        self.outages: dict[str, Outage] = {}
        self.administrators: dict[UUID, list[Person]] = {}  # by organisation; remembered for a database outage
        self.slow_problems: list[PortalProblem] = []
        self.next_slow_check_at = 0.0

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the checks in a thread until the block ends. A check in progress does not delay shutdown."""
        stopping = threading.Event()
        threading.Thread(target=self._run, args=[stopping], name="self-monitor", daemon=True).start()
        try:
            yield
        finally:
            stopping.set()

    def _run(self, stopping: threading.Event) -> None:
        while not stopping.wait(INTERVAL_SECONDS):
            try:
                self.check(time.monotonic())
            except DatabaseError as error:
                log_database_error(logger, error, "Self-monitoring")
            except Exception:  # nothing else would notice that this thread had ended
                logger.exception("Self-monitoring failed; retrying.")
            finally:
                connections.close_all()

    def check(self, now: float) -> None:
        """Publish the current problems, and report those that have outlasted the grace period."""
        report = check_health()
        if report.engine and now >= self.next_slow_check_at:
            self.next_slow_check_at = now + SLOW_CHECK_INTERVAL_SECONDS
            self._load_administrators()
            self.slow_problems = list(problems.iter_key_and_clock_problems())
        jumps = problems.iter_clock_jumps() if report.engine else ()
        current: dict[str, PortalProblem] = {}
        for problem in (*problems.iter_blockers(report), *problems.iter_disk_problems(), *jumps, *self.slow_problems):
            current.setdefault(problem.topic, problem)
        portal_problems.publish(list(current.values()))

        for topic in self.outages.keys() - current.keys():
            self.outages[topic].failing_since = None
            if now - self.outages[topic].last_seen_at > RECOVERY_SECONDS:
                del self.outages[topic]
        for topic, problem in current.items():
            outage = self.outages.setdefault(topic, Outage(now))
            outage.last_seen_at = now
            if outage.failing_since is None:
                outage.failing_since = now
            if now - outage.failing_since >= GRACE_SECONDS:
                self._report(problem, outage)

        if current and report.database == "up" and not (report.engine and report.engine.healthy_worker_count):
            delivery.deliver(_get_due_alerts, POLICY)

    def _load_administrators(self) -> None:
        self.administrators = {pk: list_administrators(pk) for pk in Organisation.objects.values_list("pk", flat=True)}

    def _report(self, problem: PortalProblem, outage: Outage) -> None:
        try:
            with transaction.atomic():
                key = _renew_deduplication_key(problem.topic)
                if not outage.is_queued:
                    self._load_administrators()
                    self._queue_messages(problem, outage, key)
            outage.is_queued = bool(self.administrators)
        except DatabaseError as error:
            log_database_error(logger, error, "Notifying administrators")
            if not outage.is_queued and is_email_configured():
                self._email_directly(problem, outage)

    def _queue_messages(self, problem: PortalProblem, outage: Outage, key: str) -> None:
        text = _build_text(problem)
        for organisation_id in filter(problem.affects, self.administrators):
            people = [
                person
                for person in self.administrators[organisation_id]
                if person.email not in outage.emailed_addresses
            ]
            channels = RecipientChannels(people, subject=None, organisation_id=organisation_id)
            notify_people(
                channels,
                text,
                deduplication_key=key,
                kind=NotificationKind.PORTAL_PROBLEM,
                scopes=(),
                subject=problem.title,
                link_url=reverse("incidents:home"),
                urgent_ids=[person.pk for person in people] if problem.is_blocker else (),
            )
            send_direct_messages(
                channels, lambda _: text, deduplication_key=key, kind=NotificationKind.PORTAL_PROBLEM, scopes=()
            )

    def _email_directly(self, problem: PortalProblem, outage: Outage) -> None:
        """Bypass the outbox, which needs a writable database. The next check retries a failed address."""
        organisation_ids = filter(problem.affects, self.administrators)
        addresses = {person.email for pk in organisation_ids for person in self.administrators[pk] if person.email}
        text = f"{_build_text(problem)}\n\n{settings.BASE_URL}/"
        for address in sorted(addresses - outage.emailed_addresses):
            try:
                send_mail(problem.title, text, None, [address], html_message=render_email(problem.title, text))
            except OSError as error:  # includes SMTPException
                logger.warning("Could not email an administrator (%s); retrying.", type(error).__name__)
            else:
                outage.emailed_addresses.add(address)


def _get_due_alerts() -> QuerySet[Notification]:
    return get_due_notifications().filter(kind=NotificationKind.PORTAL_PROBLEM)


def _renew_deduplication_key(topic: str) -> str:
    """Return the outage's key, which all web processes share until none has reported it for RECOVERY_SECONDS."""
    name = f"{KEY_PREFIX}:{topic}"
    advisory_lock(name)
    key = str(cache.get(name) or f"{name}:{new_id()}")
    cache.set(name, key, RECOVERY_SECONDS)
    return key


def _build_text(problem: PortalProblem) -> str:
    return f"{problem.title}\n{problem.remedy}"
