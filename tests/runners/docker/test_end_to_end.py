"""A container on a host that accepts no inbound connections is rolled back and forward from the browser."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator

import httpx
import pytest
from playwright.sync_api import expect

from tests.acceptance.client import PortalApi, describe_rollback
from tests.acceptance.instance import PortalInstance, build_token_command, running_portal
from tests.chromium import shared_browser
from tests.compose.engine import run_daemon
from tests.compose.engine_specs import SYSTEM_DOCKER
from tests.compose.shell import run
from tests.runners.docker.host import TeamProject, build_service
from tests.runners.docker.network import GATEWAY_IP, Network, connect_host, enter_namespace
from tests.stories import actions
from tests.stories.cast import TIMEOUT_MS, DemoUsers, find_visible
from tests.support.waiting import wait_until

# The browser, the portal and the firewall do not depend on the engine.
pytestmark = [pytest.mark.story, pytest.mark.engines(SYSTEM_DOCKER)]

TEAM, PASSWORD, APP_PORT = "acme", "correct horse battery staple", 8080
REQUESTER, APPROVER = "incident-commander", "technical-lead"


@pytest.fixture
def portal(engine) -> Iterator[PortalInstance]:
    with running_portal(0, ALLOWED_HOSTS=f"127.0.0.1,{GATEWAY_IP}") as instance:
        yield instance


@pytest.fixture
def api(portal) -> PortalApi:
    """The requester's API client, who also administers the organisation."""
    requester, approver = (f"{role}@{TEAM}.example" for role in (REQUESTER, APPROVER))
    portal.run_command("organisation", "create", TEAM, "--name", "Acme", "--admin", f"admin@{TEAM}.example")
    for email, roles in ((requester, [REQUESTER, "admin"]), (approver, [APPROVER])):
        options = ["--organisation", TEAM, "--password-stdin", "--role", *roles]
        portal.run_command("person", "create", email, *options, stdin_text=PASSWORD)
    token = portal.run_command(*build_token_command(requester, TEAM, ["read", "write", "admin"]))
    return portal.make_client(requester, token)


@pytest.fixture
def network(engine, portal, tmp_path) -> Iterator[Network]:
    with connect_host(engine.pid, portal.port, tmp_path) as host_network:
        yield host_network


@pytest.fixture
def runner_id(api, network, project, tmp_path) -> Iterator[str]:
    """The single-file runner, downloaded from the portal, enrolled over HTTPS and running on the host."""
    runner = api.post("/runners", {"name": "web-1", "environments": ["shop/production"]}).expect_status(201)
    zipapp_path, config_path, log_path = (tmp_path / f"runner.{suffix}" for suffix in ("pyz", "toml", "log"))
    zipapp_path.write_bytes(httpx.get(f"{api.url}/runner.pyz").raise_for_status().content)
    config_path.touch(0o600)
    config_path.write_text(f"[compose.shop]\n{project.format_settings()}")
    command = enter_namespace(network.host_pid, sys.executable, "-I", "-S", str(zipapp_path))
    state_option = f"--state-dir={tmp_path / 'state'}"
    enrol_options = [f"--url={network.portal_url}", f"--ca-file={network.ca_file}", state_option]
    run([*command, "enrol", *enrol_options], stdin=runner["enrolment_token"])
    with run_daemon([*command, "run", f"--config={config_path}", state_option], log_path) as process:
        wait_until(lambda: "Connected to" in log_path.read_text() or process.poll() is not None)
        assert process.poll() is None, log_path.read_text()
        yield runner["id"]


@pytest.fixture
def users(portal) -> Iterator[DemoUsers]:
    expect.set_options(timeout=TIMEOUT_MS)
    with shared_browser() as browser:
        team_users = DemoUsers(browser, portal.url, PASSWORD)
        yield team_users
        assert team_users.page_errors == []


def deploy(project: TeamProject, version: str) -> None:
    """Deploy as a pipeline does: put the image on the server, write its tag into the Compose file and run `up`."""
    project.import_image(f"shop:{version}", version)
    project.write_services(web=build_service(f"shop:{version}", environment={"PORT": str(APP_PORT)}))
    project.up()


def register(api: PortalApi, version: str, **fields: object) -> None:
    body = {"service": "shop", "environment": "production", "reference": version, "version": version, **fields}
    api.post("/deployments", body).expect_status(201)


def get_environment(api: PortalApi) -> dict:
    return api.get("/services/shop").expect_status(200)["environments"][0]


def approve_and_wait(users: DemoUsers, api: PortalApi, path: str) -> None:
    """Approve a plan in the browser, and wait until its run has succeeded."""
    page = users.open(APPROVER, path, team=TEAM)
    actions.approve(page, "shop")
    actions.wait_for_state(page, "succeeded", "failed", "needs_operator")
    rollback = api.get_rollback(path.strip("/").rpartition("/")[2])
    assert {step["state"] for step in rollback["steps"]} == {"succeeded"}, describe_rollback(rollback)
    users.close()  # each page holds one of the browser's six connections


def test_container_behind_a_firewall_is_rolled_back_and_forward(project, network, runner_id, api, users):
    deploy(project, "1.0")
    assert network.fetch(network.gateway_pid, APP_PORT) == "1.0"
    network.block_inbound_connections()
    assert network.fetch(network.gateway_pid, APP_PORT) is None
    connection = {"name": "Shop", "provider": "compose", "runner": runner_id, "settings": {"target": "shop"}}
    connections = {"hosting": api.post("/connections", connection).expect_status(201)["id"]}
    api.post("/services", {"slug": "shop", "name": "Shop"}).expect_status(201)
    environment = {"name": "production", "kind": "production", "connections": connections}
    api.post("/services/shop/environments", environment).expect_status(201)
    register(api, "1.0", good=True)
    deploy(project, "2.0")
    register(api, "2.0")
    wait_until(lambda: get_environment(api)["live"]["version"] == "2.0", description="the bad release", interval=1)

    incident = {"title": "Checkout fails", "severity": "P1", "service": "shop", "environment": "production"}
    incident_url = api.post("/incidents", incident).expect_status(201)["html_url"]
    plan_path = actions.propose(users.open(REQUESTER, httpx.URL(incident_url).path, team=TEAM))
    assert network.fetch(network.host_pid, APP_PORT) == "2.0", "nothing changes before the approval"
    approve_and_wait(users, api, plan_path)
    assert network.fetch(network.host_pid, APP_PORT) == "1.0"

    project.up()
    assert network.fetch(network.host_pid, APP_PORT) == "1.0", "a plain `up` keeps the good release"
    deploy(project, "3.0")
    register(api, "3.0")
    assert network.fetch(network.host_pid, APP_PORT) == "1.0", "the hold blocks the next deployment"
    wait_until(lambda: get_environment(api)["pinned"], description="the pin", interval=1)

    page = users.open(REQUESTER, plan_path, team=TEAM)
    find_visible(page, "link", "^Roll forward").click()
    page.locator("#target-menu summary").click()
    page.get_by_role("radio", name=re.compile(r"^3\.0")).click()
    expect(page.locator("#target-release .version")).to_contain_text("3.0")
    page.get_by_role("button", name="Request approval").click()
    actions.wait_for_state(page, "awaiting_approval")
    approve_and_wait(users, api, httpx.URL(page.url).path)
    assert network.fetch(network.host_pid, APP_PORT) == "3.0"
    assert [path.name for path in project.directory.iterdir()] == ["compose.yaml"]
    assert get_environment(api)["pinned"] is None

    deploy(project, "4.0")
    assert network.fetch(network.host_pid, APP_PORT) == "4.0"
    assert network.fetch(network.gateway_pid, APP_PORT) is None
