"""Database rows of runners that have no process, for tests of what users see."""

from __future__ import annotations

from datetime import timedelta

from django.utils import timezone

from apps.accounts.models import Organisation
from apps.providers.models import Connection, Runner
from apps.providers.runners import lifecycle
from apps.timeline.audit_log import SYSTEM
from rollback_portal.distribution import VERSION
from tests.providers.factories import ConnectionFactory

INVENTORY = {"script": {"shop": {"title": "Shop", "url": "", "timeout_seconds": 60}}}


def create_enrolled_runner(organisation: Organisation, name: str = "web-1", *, seconds_ago: float = 0) -> Runner:
    """Return a runner with the script target `shop` that last polled `seconds_ago`."""
    _, token = lifecycle.create_runner(organisation, by=SYSTEM, name=name, environments=["production"])
    runner, *_ = lifecycle.enrol(token, hostname=f"{name}.internal", version=VERSION)
    Runner.objects.filter(pk=runner.pk).update(inventory=INVENTORY)
    set_last_seen(runner, seconds_ago=seconds_ago)
    return runner


def set_last_seen(runner: Runner, *, seconds_ago: float) -> None:
    Runner.objects.filter(pk=runner.pk).update(last_seen_at=timezone.now() - timedelta(seconds=seconds_ago))
    runner.refresh_from_db()


def create_script_connection(runner: Runner) -> Connection:
    return ConnectionFactory(
        organisation=runner.organisation, provider="script", settings={"target": "shop"}, runner=runner.pk
    )
