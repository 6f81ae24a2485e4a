"""Helpers shared by `test_registration.py` and related tests."""

import hashlib
from dataclasses import replace
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.releases.targets import identifiers
from apps.releases.tracking import host, registration
from apps.releases.tracking.host import HostReport
from apps.releases.tracking.live_sync import apply_host_report
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, LiveRelease
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.providers.factories import ConnectionFactory

MIGRATIONS = [{"id": "0042", "kind": "additive", "reversible": True}]


def get_commit(version):
    return hashlib.sha1(version.encode()).hexdigest()


def get_digest(name):
    return f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"


class Host:
    """Builds the reports that each kind of host gives, and passes them to the portal."""

    def __init__(self, environment):
        self.environment = environment
        self.style = "vercel"
        self.entries = []
        self.live = ""
        self.problem = ""

    def deploy(self, version, minutes_ago=0, **fields):
        number = len(self.entries) + 1
        digest = get_digest(f"build {number}")
        label = f"latest-{digest[-7:]}" if "latest" in self.style else version
        entry = HostedDeployment(version, timezone.now() - timedelta(minutes=minutes_ago), True, True)
        if self.style == "vercel":
            entry = replace(entry, reference=f"dpl_{number}", commit=get_commit(version))
        elif self.style.startswith("compose"):
            entry = replace(entry, reference=f"release-{number}", version=label, aliases=(label,), image_digest=digest)
        elif self.style.startswith("kubernetes"):
            label = "" if "latest" in self.style else version
            entry = replace(entry, reference=str(number), version=label, immutable_id=f"uid:{number}")
        self.entries.insert(0, replace(entry, **fields))
        self.live = entry.reference
        return self.entries[0]

    def build_report(self, *args, **kwargs):
        if self.problem:
            return HostReport("Host", timezone.now(), problem=self.problem)
        listed = {reference: entry for entry in self.entries for reference in entry.references}
        live = LiveRelease(self.live, "its API", deployments=tuple(self.entries))
        return HostReport("Host", timezone.now(), listed, live, is_complete=True)

    def poll(self):
        self.environment = apply_host_report(self.environment, self.build_report())
        return self.environment.live

    def register(self, version, **fields):
        fields = {"commit": get_commit(version), **fields}
        deployment = registration.poll_and_register(self.environment, by=SYSTEM, version=version, **fields)
        self.environment = deployment.environment
        return deployment


@shared_rows()
def _create_hosted_environment(organisation, simulators):
    connection = ConnectionFactory(organisation=organisation, simulators=simulators)
    service = ServiceFactory(organisation=organisation, slug="portal")
    return EnvironmentFactory(service=service, connections={"hosting": connection})


@pytest.fixture
def hosting(mavericks, simulators, monkeypatch):
    host.clear_cache()
    hosting = Host(_create_hosted_environment(mavericks, simulators))
    monkeypatch.setattr(registration, "fetch_host_report", hosting.build_report)
    monkeypatch.setattr(identifiers, "fetch_host_report", hosting.build_report)
    return hosting
