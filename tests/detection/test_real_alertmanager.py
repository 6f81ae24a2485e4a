"""A real Prometheus fires an alert, and a real Alertmanager delivers it through the README's receiver."""

from __future__ import annotations

import socket
import subprocess
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import httpx
import pytest
import yaml
from django.urls import reverse
from django.utils import timezone

from apps.core.exceptions import ApplicationError
from apps.detection.models import Alert
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from rollback_portal.adapters import alertmanager
from rollback_portal.instance import binaries
from tests.accounts.factories import PersonFactory
from tests.accounts.live_server import run_server
from tests.deployments.factories import EnvironmentFactory
from tests.detection.alertmanager import run_alertmanager, run_cluster
from tests.detection.support.alerts import SECRET, create_rule
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

README = Path(alertmanager.__file__).with_name("README.md")


def write_alertmanager_config(folder: Path, webhook_url: str, repeat_interval: str = "300ms") -> None:
    example = textwrap.dedent(README.read_text().split("```yaml\n")[1].split("```")[0])
    config = yaml.safe_load(example.replace("<webhook_secret>", SECRET))
    (receiver,) = config["receivers"]
    receiver["webhook_configs"][0]["url"] = webhook_url
    intervals = {"group_wait": "0s", "group_interval": "300ms", "repeat_interval": repeat_interval}
    (folder / "alertmanager.yml").write_text(
        yaml.dump({**config, "route": {"receiver": receiver["name"], **intervals}})
    )


def write_alerting_rule(folder: Path, expression: str) -> None:
    rule = {
        "alert": "HighErrorRate",
        "expr": expression,
        "labels": {"severity": "critical"},
        "annotations": {"summary": "Checkout fails"},
    }
    (folder / "rules.yml").write_text(yaml.dump({"groups": [{"name": "shop", "rules": [rule]}]}))


@contextmanager
def run_prometheus(folder: Path, alertmanager_address: str) -> Iterator[str]:
    """Run Prometheus, which scrapes nothing and evaluates `rules.yml`, and yield its reload URL."""
    config = {
        "global": {"evaluation_interval": "300ms"},
        "rule_files": ["rules.yml"],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager_address]}]}]},
    }
    (folder / "prometheus.yml").write_text(yaml.dump(config))
    with socket.create_server(("127.0.0.1", 0)) as unused:
        address = f"127.0.0.1:{unused.getsockname()[1]}"
    command = [
        binaries.ensure_test_binaries() / "prometheus",
        f"--web.listen-address={address}",
        "--web.enable-lifecycle",
        "--rules.alert.resend-delay=300ms",
    ]
    with (
        (folder / "prometheus.log").open("w") as log,
        subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as server,
    ):
        try:
            yield f"http://{address}/-/reload"
        finally:
            server.terminate()


def test_alert_lifecycle(transactional_db: None, tmp_path: Path, settings: Any) -> None:
    settings.ALLOWED_HOSTS = [*settings.ALLOWED_HOSTS, "127.0.0.1"]
    environment = EnvironmentFactory()
    organisation = environment.organisation
    commander = PersonFactory(organisation=organisation, roles=["incident-commander"])
    source = ConnectionFactory(
        organisation=organisation, provider="alertmanager", settings={}, credentials={"webhook_secret": SECRET}
    )
    write_alerting_rule(tmp_path, "vector(1) > 0")
    with run_server() as port:
        path = reverse("webhook", args=["alertmanager", source.pk])
        write_alertmanager_config(tmp_path, f"http://127.0.0.1:{port}{path}")
        with run_alertmanager(tmp_path) as address, run_prometheus(tmp_path, address) as reload_url:
            alert = wait_until(Alert.objects.first, description="the first notification")
            assert (alert.title, alert.outcome) == ("Checkout fails", "no_rules")

            create_rule(environment, source, severity="critical")
            incident = wait_until(Incident.objects.first, description="a repeat to declare the incident")
            with pytest.raises(ApplicationError) as error:
                lifecycle.resolve(incident, by=commander)
            assert error.value.code == "alert_firing"

            lifecycle.resolve(incident, by=commander, anyway=True)
            assert wait_until(Incident.objects.active().first, description="a repeat to reopen it") == incident

            write_alerting_rule(tmp_path, "vector(1) < 0")
            urlopen(Request(reload_url, method="POST")).close()
            wait_until(Alert.objects.in_state("resolved").exists, description="the resolution")
    assert lifecycle.resolve(incident, by=commander).resolved_at
    assert Alert.objects.get().incident == incident


def test_third_replicas_outdated_copy_declares_nothing(transactional_db: None, tmp_path: Path, settings: Any) -> None:
    settings.ALLOWED_HOSTS = [*settings.ALLOWED_HOSTS, "127.0.0.1"]
    environment = EnvironmentFactory()
    commander = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    source = ConnectionFactory(
        organisation=environment.organisation, provider="alertmanager", credentials={"webhook_secret": SECRET}
    )
    create_rule(environment, source, severity="critical")
    alert = {"labels": {"alertname": "Errors", "severity": "critical"}, "startsAt": timezone.now().isoformat()}
    deferred = Alert.objects.exclude(resumes_at=None)

    def post(url: str, **fields: str) -> None:
        httpx.post(f"{url}/api/v2/alerts", json=[alert | fields], trust_env=False).raise_for_status()

    with run_server() as port:
        path = reverse("webhook", args=["alertmanager", source.pk])
        write_alertmanager_config(tmp_path, f"http://127.0.0.1:{port}{path}", repeat_interval="4h")
        options = ("--cluster.peer-timeout=3s", "--cluster.gossip-interval=50ms")
        with run_cluster(tmp_path, *options) as (first, _, third):
            post(third)  # it reads the alert at once, and then waits for its turn
            post(first)
            incident = wait_until(Incident.objects.first, description="the first replica's firing")
            ended_at = timezone.now().isoformat()
            post(first, endsAt=ended_at)
            wait_until(Alert.objects.in_state("resolved").exists, description="the first replica's resolution")
            lifecycle.resolve(incident, by=commander)
            post(third, endsAt=ended_at)

            wait_until(deferred.exists, description="the third replica's outdated firing")
            wait_until(lambda: not deferred.exists(), description="the third replica's resolution")
    assert Incident.objects.get().resolved_at
    assert Alert.objects.get().state == "resolved"
