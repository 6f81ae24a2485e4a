"""Starts an empty portal, and uses its REST API as a team and its pipeline would."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from rollback_portal.instance.data_dir import ROOT
from tests.acceptance.client import PortalApi
from tests.acceptance.instance import ENGINE_TIMINGS, PortalInstance, build_token_command
from tests.benchmarks.faulty_releases.application import ACCOUNT, CART, HOME, PRODUCTS
from tests.benchmarks.faulty_releases.scenarios import Scenario
from tests.benchmarks.faulty_releases.servers import Site
from tests.benchmarks.faulty_releases.spa import browser

LOOPBACK = "127.0.0.1"
ORGANISATION, USER, ENVIRONMENT = "shops", "operator@shops.example", "production"
# The answers to the set-up questions, which are the same for every service. The busiest route is not listed.
WARM_UP_SECONDS = 60
MONITORING = {"paths": [HOME, PRODUCTS, CART, ACCOUNT], "warm_up_seconds": WARM_UP_SECONDS}
SMOKE_TEST_PASSED, SMOKE_TEST_FAILED = 0, 6


@dataclass(frozen=True)
class Verdict:
    """A deployment's verification result."""

    state: str
    reason: str
    coverage: str


@dataclass(frozen=True)
class Portal:
    api: PortalApi
    prometheus_url: str
    window_minutes: int
    remote_address: str  # at which the portal reaches the sites and Prometheus
    cli_path: Path

    def add_service(self, scenario: Scenario, site: Site, hosting_connection_id: str | None) -> None:
        """Create a service with a public URL, a Prometheus connection and the monitoring definition."""
        prometheus = {
            "name": f"Prometheus for {site.name}",
            "provider": "prometheus",
            "base_url": self.prometheus_url.replace(LOOPBACK, self.remote_address),
            "settings": {"selector": f'service="{site.name}"'},
        }
        connections = {}
        if scenario.is_synthetic:
            connections["metrics"] = self.api.post("/connections", prometheus).expect_status(201)["id"]
        if hosting_connection_id:
            connections["hosting"] = hosting_connection_id
        self.api.post("/services", {"slug": site.name, "name": site.name}).expect_status(201)
        path = f"/services/{site.name}/environments"
        public_url = site.public_url.replace(LOOPBACK, self.remote_address)
        body = {"name": ENVIRONMENT, "kind": "production", "public_url": public_url, "connections": connections}
        self.api.post(path, body).expect_status(201)
        monitoring = MONITORING if scenario.has_paths else MONITORING | {"paths": []}
        if scenario.is_spa:
            monitoring = MONITORING | {"paths": [HOME]}  # every route returns the same shell
        changes = {"verification_minutes": self.window_minutes, "monitoring": monitoring}
        self.api.request("PATCH", f"{path}/{ENVIRONMENT}", json=changes).expect_status(200)

    def enable_automatic_rollback(self, site: Site) -> None:
        body = {"service": site.name, "environment": ENVIRONMENT, "playbook": "instant-rollback", "severity": "P1"}
        terms = {"days": 1, "every_minutes": 60, "accepts_unknown_migrations": True}
        self.api.post("/monitors", {**body, "pre_approval": terms}).expect_status(201)

    def list_incidents(self) -> list[str]:
        """Return the titles of all incidents. Every automatic rollback has one."""
        return [incident["title"] for incident in self.api.get("/incidents").expect_status(200)["items"]]

    def register_deployment(self, site: Site, version: str) -> None:
        body = {"service": site.name, "environment": ENVIRONMENT, "reference": version, "version": version}
        self.api.post("/deployments", body).expect_status(201)

    async def run_smoke_test(self, site: Site, version: str) -> None:
        """Run the Playwright test through the downloaded CLI. Raises RuntimeError if it has no result."""
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-I", "-S", self.cli_path, "smoke-test", version),
            *("--service", site.name, "--environment", ENVIRONMENT),
            *("--", sys.executable, "-m", browser.__name__, site.public_url),
            cwd=ROOT,
            env={**os.environ, "PORTAL_URL": self.api.url, "PORTAL_TOKEN": self.api.token},
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        output, _ = await process.communicate()
        if process.returncode not in (SMOKE_TEST_PASSED, SMOKE_TEST_FAILED):
            raise RuntimeError(f"smoke-test exited with {process.returncode}:\n{output.decode()}")

    def accept_changed_pages(self, site: Site, version: str) -> None:
        deployments = self.api.get("/deployments", service=site.name).expect_status(200)["items"]
        path = next(f"/deployments/{row['id']}" for row in deployments if row["version"] == version)
        digest = self.api.get(f"{path}/page-changes").expect_status(200)["digest"]
        self.api.post(f"{path}/accepted-pages", {"digest": digest}).expect_status(200)

    def get_verdict(self, site: Site, version: str) -> Verdict:
        response = self.api.get("/verification", service=site.name, environment=ENVIRONMENT, version=version)
        verification = response.expect_status(200)["verification"]
        return Verdict(verification["state"], verification["reason"], verification.get("coverage") or "")


def download(api: PortalApi, name: str, directory: Path) -> Path:
    """Save a program that the portal serves, and return its path."""
    path = directory / name
    path.write_bytes(httpx.get(f"{api.url}/{name}", timeout=60, trust_env=False).raise_for_status().content)
    return path


@contextmanager
def run_portal(directory: Path, port: int, remote_address: str) -> Iterator[PortalApi]:
    """Run `bin/up` with default settings and a new data directory, and yield an administrator's API client."""
    instance = PortalInstance(directory, port_count=0)
    instance.port, instance.url = port, f"http://127.0.0.1:{port}"
    instance.env = {name: value for name, value in instance.env.items() if name not in ENGINE_TIMINGS}
    instance.env["OUTBOUND_ALLOW"] = f"{remote_address}/32"
    try:
        instance.start()
        instance.run_command("organisation", "create", ORGANISATION, "--name", "Shops", "--admin", f"first-{USER}")
        options = ["--organisation", ORGANISATION, "--password-stdin", "--role", "admin", "technical-lead"]
        instance.run_command("person", "create", USER, *options, stdin_text="correct horse battery staple")
        token = instance.run_command(*build_token_command(USER, ORGANISATION, ["read", "write", "approve", "admin"]))
        api = instance.make_client(USER, token)
        api.retries_rate_limit = True
        api.post("/break-glass/permission", {"allowed": True}).expect_status(201)
        yield api
    finally:
        instance.stop()
