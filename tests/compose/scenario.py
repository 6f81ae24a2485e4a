"""What bin/test-compose verifies, in the order in which an operator would do it."""

from __future__ import annotations

import json
import re
import shlex
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urljoin

import httpx

from rollback_portal.instance.terminal import timed_step
from tests.acceptance.client import PortalApi, describe_rollback
from tests.acceptance.instance import BATCH_COMMANDS_SCRIPT, build_token_command
from tests.acceptance.playbooks import PLAYBOOKS
from tests.acceptance.world import minutes_ago_iso
from tests.compose.stack import SIMULATORS_HOST, Stack
from tests.conventions.sources import read_document
from tests.support.waiting import wait_until

PLAYBOOK = "only-hosting"
APPROVER_ROLES = ("founder", "client-success-lead")  # required by the playbook
ROLES = ("incident-commander", "reliability-partner", "technical-lead", *APPROVER_ROLES)
ENVIRONMENT = {"service": "shop", "environment": "production"}
GOOD_VERSION, BAD_VERSION = "v2.30.4", "v2.31.0"  # in the Vercel simulator's initial state
RESTART_TIMEOUT_SECONDS = 120
CADDY_ROOT_CERTIFICATE = "/data/caddy/pki/authorities/local/root.crt"

Clients = dict[str, PortalApi]  # by role


def run_scenario(stack: Stack) -> None:
    """Run every step. Raises AssertionError or LauncherError at the first failure."""
    with timed_step("Building the image and starting the stack"):
        stack.start("--build")
    with timed_step("Opening the setup link"):
        check_setup_page(stack)
    with timed_step("Completing a rollback"):
        clients = create_users(stack)
        rollback_id = complete_rollback(stack, clients)
    with timed_step("Replacing a frozen worker"):
        check_frozen_worker_is_restarted(stack)
    with timed_step("Backing up, and restoring while serving requests"):
        check_backup_and_restore(stack, clients, rollback_id)
    with timed_step("Stopping the stack"):
        check_graceful_shutdown(stack)
    with timed_step("Starting it again behind Caddy"):
        check_tls_profile(stack, clients["admin"].token, rollback_id)


def check_setup_page(stack: Stack) -> None:
    """The setup link opens through the published port, and the image serves the page's stylesheet."""
    with httpx.Client(follow_redirects=True, trust_env=False, timeout=30) as client:
        page = client.get(stack.manage("setup-link").strip()).raise_for_status()
        stylesheet_path = re.findall(r'href="([^"]+\.css[^"]*)"', page.text)[0]
        stylesheet = client.get(urljoin(stack.url, stylesheet_path)).raise_for_status()
    assert stylesheet.headers["Content-Type"].startswith("text/css")


def create_users(stack: Stack) -> Clients:
    """Create an organisation with one user per role, and return their API clients."""
    emails = {role: f"{role}@acme.example" for role in ("admin", *ROLES)}
    commands = [
        ("organisation", "create", "acme", "--name", "Acme", "--admin", emails["admin"]),
        *(("person", "create", emails[role], "--organisation", "acme", "--role", role) for role in ROLES),
        *(build_token_command(email, "acme", ["read", "write", "approve", "admin"]) for email in emails.values()),
    ]
    output = stack.manage(
        "shell", "--no-imports", "-c", BATCH_COMMANDS_SCRIPT, stdin="\n".join(map(shlex.join, commands))
    )
    tokens = json.loads(output)[-len(emails) :]
    return {role: PortalApi(stack.url, token.strip(), emails[role]) for role, token in zip(emails, tokens, strict=True)}


def complete_rollback(stack: Stack, clients: Clients) -> str:
    """Roll the simulated Vercel project back through the API, and return the rollback's ID."""
    vercel = _read_simulator(stack, "describe")["vercel"]
    references = {deployment["version"]: deployment["id"] for deployment in vercel["objects"]["deployments"]}
    _set_up_service(clients, vercel, references)
    commander = clients["incident-commander"]
    incident = commander.post("/incidents", {"title": "Checkout fails", "severity": "P1", **ENVIRONMENT})
    proposal_path = f"/incidents/{incident.expect_status(201)['id']}/rollbacks"
    rollback = commander.post(proposal_path, {"playbook": PLAYBOOK, "target": GOOD_VERSION}).expect_status(201)
    for role in APPROVER_ROLES:
        approval = {"decision": "approve", "plan_hash": rollback["plan_hash"]}
        clients[role].post(f"/rollbacks/{rollback['id']}/approvals", approval).expect_status(201)
    rollback = commander.wait_for_rollback(rollback["id"])
    assert rollback["state"] == "succeeded", describe_rollback(rollback)
    journal = _read_simulator(stack, "journal?slug=vercel")
    assert references[GOOD_VERSION] in json.dumps(journal), journal
    return rollback["id"]


def check_frozen_worker_is_restarted(stack: Stack) -> None:
    """The health check kills a frozen worker, and the engine restarts it. Backdating its file saves a minute."""
    script = 'kill -STOP "$(cut -d " " -f 1 "$WORKER_LIVENESS_FILE")" && touch -d "1 hour ago" "$WORKER_LIVENESS_FILE"'
    assert stack.inspect("worker")["RestartCount"] == 0, "the worker has crashed"
    stack.compose("exec", "-T", "worker", "sh", "-c", script)
    deadline = time.monotonic() + RESTART_TIMEOUT_SECONDS
    while not stack.inspect("worker")["RestartCount"]:
        assert time.monotonic() < deadline, "the frozen worker was not restarted"
        time.sleep(2)  # each poll starts two processes


def check_backup_and_restore(stack: Stack, clients: Clients, rollback_id: str) -> None:
    """The manual's scripts work, and requests during the restore either succeed or get 503."""
    admin = clients["admin"]
    stack.run_documented_script(_find_documented_script("manage.py backup"))
    (backup,) = (stack.directory / "portal-backups").iterdir()
    admin.post("/services", {"slug": "after-backup", "name": "After the backup"}).expect_status(201)
    restore_script = _find_documented_script("manage.py restore").replace("FILE.tar", backup.name)
    statuses = set()
    with ThreadPoolExecutor(1) as executor:
        restore = executor.submit(stack.run_documented_script, restore_script)
        while not restore.done():
            statuses.add(admin.http.get(f"rollbacks/{rollback_id}").status_code)
            time.sleep(0.2)  # stays below the API's rate limit
        restore.result()
    assert statuses <= {200, 503}, f"statuses during the restore: {statuses}"
    admin.get("/services/after-backup").expect_problem(404)
    assert admin.get_rollback(rollback_id)["state"] == "succeeded"
    assert admin.list_all("/freezes"), "a restore must freeze rollbacks"


def check_graceful_shutdown(stack: Stack) -> None:
    """Every service exits on its stop signal, without being killed. Only the volumes are kept."""
    stack.compose("stop")
    exit_codes = {name: stack.inspect(name)["State"]["ExitCode"] for name in ("web", "worker", "postgres", "valkey")}
    assert set(exit_codes.values()) <= {0, 143}, exit_codes  # uvicorn re-raises SIGTERM after a clean shutdown
    stack.compose("down")


def check_tls_profile(stack: Stack, token: str, rollback_id: str) -> None:
    """New containers serve the earlier data over HTTPS. For localhost, Caddy uses its own CA instead of ACME."""
    stack.configure(BASE_URL="https://localhost", BEHIND_PROXY=1, COMPOSE_PROFILES="tls")
    stack.start()
    read_certificate = ("exec", "-T", "caddy", "sh", "-c", f"cat {CADDY_ROOT_CERTIFICATE} || true")
    ssl_context = ssl.create_default_context(cadata=wait_until(lambda: stack.compose(*read_certificate)))
    transport = httpx.HTTPTransport(verify=ssl_context, retries=5)
    with httpx.Client(base_url=f"https://localhost:{stack.tls_port}", transport=transport, timeout=30) as client:
        client.get("/", follow_redirects=True).raise_for_status()
        response = client.get(f"/api/v1/rollbacks/{rollback_id}", headers={"Authorization": f"Bearer {token}"})
    assert response.raise_for_status().json()["state"] == "succeeded"


def _set_up_service(clients: Clients, vercel: dict[str, Any], references: dict[str, str]) -> None:
    """Create a service hosted on the simulator, with a good and a bad release, and publish the playbook."""
    admin, author = clients["admin"], clients["reliability-partner"]
    connection = {"name": "Vercel", "provider": "vercel", "base_url": f"http://{SIMULATORS_HOST}/vercel"}
    connection |= {"settings": vercel["settings"], "credentials": vercel["credentials"]}
    connections = {"hosting": admin.post("/connections", connection).expect_status(201)["id"]}
    admin.post("/services", {"slug": "shop", "name": "Shop"}).expect_status(201)
    environment = {"name": "production", "kind": "production", "connections": connections}
    admin.post("/services/shop/environments", environment).expect_status(201)
    for version, minutes_ago in ((GOOD_VERSION, 120), (BAD_VERSION, 20)):
        release = {"reference": references[version], "version": version, "deployed_at": minutes_ago_iso(minutes_ago)}
        release |= {"good": True} if version == GOOD_VERSION else {}
        clients["technical-lead"].post("/deployments", ENVIRONMENT | release).expect_status(201)
    draft = author.post("/playbooks", content=PLAYBOOKS[PLAYBOOK], headers={"Content-Type": "application/yaml"})
    publication_path = f"/playbooks/{PLAYBOOK}/revisions/{draft.expect_status(201)['revision']}/publication"
    author.post(publication_path, {"comment": "First revision"}).expect_status(201)


def _read_simulator(stack: Stack, path: str) -> Any:
    url = f"http://127.0.0.1:{stack.simulators_port}/_control/{path}"
    return httpx.get(url, trust_env=False, timeout=30).raise_for_status().json()


def _find_documented_script(command: str) -> str:
    blocks = re.findall(
        r"^```sh\n(.*?)^```$", read_document("administer/backup-and-restore.md"), re.MULTILINE | re.DOTALL
    )
    (script,) = (block for block in blocks if "docker compose" in block and command in block)
    return script
