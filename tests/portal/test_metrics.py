"""The Prometheus metrics endpoint and its authentication."""

from __future__ import annotations

import json
import logging
import shutil
import sys
from pathlib import Path
from typing import Any

import pytest
from django.http import HttpResponse
from django.utils import timezone
from prometheus_client.parser import text_string_to_metric_families

from apps.checks.models import Probe
from apps.portal.http import request_handling
from apps.portal.http.server_errors import SERVER_ERRORS
from apps.portal.monitoring.json_logging import JsonFormatter
from apps.rollbacks.models import Rollback
from tests.deployments.factories import EnvironmentFactory
from tests.instance.support.metrics import TOKEN, get_metrics
from tests.rollbacks.conftest import ONLY_HOSTING, scenario

__all__ = ["scenario"]


def scrape_samples() -> dict[str, float]:
    """Scrape /metrics and return each sample's value by name, ignoring labels."""
    families = text_string_to_metric_families(get_metrics().content.decode())
    return {sample.name: sample.value for family in families for sample in family.samples}


def test_metrics_report_database_workers_probes_and_disk(db: None, settings: Any, tmp_path: Path) -> None:
    settings.METRICS_TOKEN, settings.DATA_DIR = TOKEN, tmp_path
    environment = EnvironmentFactory(public_url="https://shop.example.com")
    overdue_at = timezone.now() - timezone.timedelta(minutes=5)
    Probe.objects.create(organisation_id=environment.organisation_id, environment=environment, next_at=overdue_at)
    values = scrape_samples()
    assert (values["portal_database_up"], values["portal_workers"]) == (1, 0)
    # The probe is five minutes (300 s) overdue, with a margin for test run time.
    assert 290 < values["portal_probe_late_seconds"] < 400
    # No environment is slow, so the slowdown factor is 1.
    assert (values["portal_probe_slow_environments"], values["portal_probe_slowdown"]) == (0, 1)
    assert 0 < values["portal_disk_free_bytes"] < shutil.disk_usage(tmp_path).total


def test_rollback_wait_is_measured_from_approval(scenario: Any, settings: Any) -> None:
    settings.METRICS_TOKEN = TOKEN
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    Rollback.objects.filter(pk=rollback.pk).update(proposed_at=rollback.proposed_at - timezone.timedelta(hours=1))
    # Proposed an hour ago but approved just now, so the wait is far below an hour.
    assert scrape_samples()["portal_rollbacks_oldest_seconds"] < 300


@pytest.mark.parametrize(("configured_token", "sent_token"), [("", ""), (TOKEN, "another"), (TOKEN, "")])
def test_metrics_return_404_without_valid_token(
    configured_token: str, sent_token: str, db: None, settings: Any
) -> None:
    settings.METRICS_TOKEN = configured_token
    assert get_metrics(sent_token).status_code == 404


def test_json_log_line_includes_traceback() -> None:
    try:
        raise ValueError("broken")
    except ValueError:
        record = logging.LogRecord("apps", logging.ERROR, "x.py", 1, "It %s", ("fell",), sys.exc_info())
    line = JsonFormatter().format(record)
    assert "\n" not in line
    entry = json.loads(line)
    assert (entry["level"], entry["message"], "ValueError: broken" in entry["traceback"]) == ("error", "It fell", True)


@pytest.mark.parametrize(("path", "status", "increase"), [("/", 500, 1), ("/", 404, 0), ("/readyz", 503, 0)])
def test_server_errors_are_counted_except_from_the_readiness_probe(
    path: str, status: int, increase: int, rf: Any
) -> None:
    (before,) = SERVER_ERRORS.collect()
    request_handling._get_response(lambda _: HttpResponse(status=status), rf.get(path))
    (after,) = SERVER_ERRORS.collect()
    assert after.samples[0].value - before.samples[0].value == increase
