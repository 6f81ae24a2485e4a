"""What Prometheus reads, and who may."""

from __future__ import annotations

import json
import logging
import shutil
import sys
from pathlib import Path
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone
from prometheus_client.parser import text_string_to_metric_families

from apps.checks.models import Probe
from apps.rollbacks.models import Rollback
from rollback_portal.json_lines import JsonLines
from tests.deployments.factories import EnvironmentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, stage

__all__ = ["stage"]
TOKEN = "only-for-prometheus"


def read(token: str = TOKEN) -> Any:
    return Client().get("/metrics", headers={"Authorization": f"Bearer {token}"})


def samples() -> dict[str, float]:
    families = text_string_to_metric_families(read().content.decode())
    return {sample.name: sample.value for family in families for sample in family.samples}


def test_prometheus_reads_how_the_portal_gets_on(db: None, settings: Any, tmp_path: Path) -> None:
    settings.METRICS_TOKEN, settings.DATA_DIR = TOKEN, tmp_path
    environment = EnvironmentFactory()
    late = timezone.now() - timezone.timedelta(minutes=5)
    Probe.objects.create(organisation_id=environment.organisation_id, environment=environment, next_at=late)
    found = samples()
    assert (found["portal_database_up"], found["portal_workers"]) == (1, 0)
    assert 290 < found["portal_probe_late_seconds"] < 400
    assert (found["portal_probe_slow_environments"], found["portal_probe_slowdown"]) == (0, 1)
    assert 0 < found["portal_disk_free_bytes"] < shutil.disk_usage(tmp_path).total


def test_an_approved_rollback_has_waited_since_its_approval(stage: Any, settings: Any) -> None:
    settings.METRICS_TOKEN = TOKEN
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    Rollback.objects.filter(pk=rollback.pk).update(proposed_at=rollback.proposed_at - timezone.timedelta(hours=1))
    assert samples()["portal_rollbacks_oldest_seconds"] < 300


@pytest.mark.parametrize(("set_to", "given"), [("", ""), (TOKEN, "another"), (TOKEN, "")])
def test_without_the_token_there_is_no_such_page(set_to: str, given: str, db: None, settings: Any) -> None:
    settings.METRICS_TOKEN = set_to
    assert read(given).status_code == 404


def test_a_log_line_is_one_object_with_its_traceback() -> None:
    try:
        raise ValueError("broken")
    except ValueError:
        record = logging.LogRecord("apps", logging.ERROR, "x.py", 1, "It %s", ("fell",), sys.exc_info())
    line = JsonLines().format(record)
    assert "\n" not in line
    said = json.loads(line)
    assert (said["level"], said["message"], "ValueError: broken" in said["traceback"]) == ("error", "It fell", True)
