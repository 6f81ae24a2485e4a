"""The portal's own problems are on the overview, and reach administrators once."""

import re
from datetime import timedelta

import pytest
from django.core.cache import cache
from django.db import connection
from django.utils import timezone

from apps.dashboard import portal_problems
from apps.dashboard.portal_problems import list_portal_problems
from apps.deployments.freezes import freeze_all
from apps.deployments.models import Freeze
from apps.notifications.models import Notification
from apps.portal.http import server_errors
from apps.portal.monitoring import disk, problems
from apps.portal.monitoring.self_monitor import GRACE_SECONDS, RECOVERY_SECONDS, SelfMonitor
from apps.rollbacks.engine import known_keys, restore_guard, worker
from apps.rollbacks.engine.self_test import WorkerStatus
from apps.rollbacks.models import KnownKeys, Worker
from apps.timeline.anchors import signatures, writer
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import ROOT
from tests.accounts.factories import PersonFactory
from tests.db_triggers import constraints_disabled
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.fixture
def admin(transactional_db, monkeypatch):
    """The administrator of a healthy portal."""
    monkeypatch.setattr(portal_problems, "_problems", [])
    monkeypatch.setattr(server_errors, "_last_write_error", {"at": float("-inf")})
    monkeypatch.setattr(worker, "MAX_HEARTBEAT_AGE_SECONDS", 600)
    monkeypatch.setattr(disk, "get_free_bytes", lambda: disk.WARNING_FREE_BYTES)
    cache.clear()
    start_worker()
    return PersonFactory(roles=["admin"])


def start_worker():
    worker.write_heartbeat()
    Worker.objects.update(self_test_passed_at=timezone.now() + timedelta(hours=1))


def outlast_grace_period(monitor, start=0):
    for index in range(3):
        monitor.check(start + index * GRACE_SECONDS)


def list_topics(person):
    return [problem.topic for problem in list_portal_problems(person)]


def test_every_documented_blocker_is_described():
    section = (ROOT / "docs/administer/troubleshooting.md").read_text().split("### Blockers")[1].split("##")[0]
    codes = {*re.findall(r"^\| `(\w+)`", section, re.MULTILINE), *WorkerStatus} - {WorkerStatus.OK}
    assert codes == problems.BLOCKERS.keys()


def test_each_worker_outage_is_delivered_once_without_a_worker(admin, mailoutbox):
    responder = PersonFactory(organisation=admin.organisation, roles=["incident-commander"])
    Worker.objects.all().delete()
    monitor = SelfMonitor()
    outlast_grace_period(monitor)
    outlast_grace_period(SelfMonitor())  # another web process
    assert [message.to for message in mailoutbox] == [[admin.email]]
    assert problems.BLOCKERS["no_worker"].title in sign_in(responder, force=True).get("/").text

    start_worker()
    monitor.check(2 * RECOVERY_SECONDS)
    cache.clear()  # the shared key has expired
    assert list_topics(admin) == []
    Worker.objects.all().delete()
    outlast_grace_period(monitor, start=3 * RECOVERY_SECONDS)
    assert len(mailoutbox) == 2


def test_short_restarts_notify_nobody(admin):
    monitor = SelfMonitor()
    for now in (0, 2 * GRACE_SECONDS):
        Worker.objects.all().delete()
        monitor.check(now)
        assert list_topics(admin) == ["worker"]
        start_worker()
        monitor.check(now + 1)
    assert not Notification.objects.exists()


def test_warnings_reach_only_administrators_and_are_not_urgent(admin, monkeypatch):
    responder = PersonFactory(organisation=admin.organisation, roles=["incident-commander"])
    monitor = SelfMonitor()
    known_keys.register_keys()
    monitor.check(0)
    KnownKeys.objects.update(encryption_keys=["rotated elsewhere"])
    monkeypatch.setattr(disk, "get_free_bytes", lambda: disk.WARNING_FREE_BYTES - 1)
    monkeypatch.setattr(problems, "database_now", lambda: timezone.now() + timedelta(hours=1))
    outlast_grace_period(monitor, start=RECOVERY_SECONDS)
    assert (list_topics(admin), list_topics(responder)) == (["disk_low", "keys", "clock"], [])
    assert list(Notification.objects.values_list("person", "urgent")) == [(admin.pk, False)] * 3


def test_read_only_database_is_reported_without_the_outbox(admin, mailoutbox):
    with connection.cursor() as cursor:
        cursor.execute("SET default_transaction_read_only = on")
        try:
            outlast_grace_period(SelfMonitor())
        finally:
            cursor.execute("RESET default_transaction_read_only")
    assert [message.to for message in mailoutbox] == [[admin.email]]


def test_restore_freeze_concerns_only_organisations_that_still_have_it(admin):
    other_admin = PersonFactory(roles=["admin"])
    restore_guard.halt_as_copy("backup")
    with constraints_disabled():
        Freeze.objects.filter(organisation=other_admin.organisation).update(lifted_at=timezone.now())
    outlast_grace_period(SelfMonitor())
    assert (list_topics(admin), list_topics(other_admin)) == (["restore"], [])
    assert list(Notification.objects.values_list("person", "urgent")) == [(admin.pk, True)]


@pytest.mark.parametrize("content", [None, b"", b"AAAA\0\0"])
def test_lost_anchor_key_is_reported_until_it_is_restored(admin, settings, content):
    freeze_all(admin.organisation, by=SYSTEM, stops="rollbacks", reason="Gives the audit log an entry")
    assert writer.write_due_anchors()
    path = settings.ANCHOR_KEY_FILE
    original = path.read_bytes()
    path.unlink()
    if content is None:
        writer.write_due_anchors()
    else:
        path.write_bytes(content)
        with pytest.raises(signatures.SigningKeyError, match="anchor-key"):
            signatures.get_active_key()
    SelfMonitor().check(0)
    assert list_topics(admin) == ["anchor_key"]
    assert content in (None, path.read_bytes())

    path.write_bytes(path.read_bytes() + original if content is None else original)
    SelfMonitor().check(0)
    assert list_topics(admin) == []
