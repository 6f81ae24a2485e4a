"""The portal starts from its own manifests, and a rollback survives the deletion of the worker that runs it."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.acceptance.client import PortalApi, describe_rollback
from tests.acceptance.instance import BATCH_COMMANDS_SCRIPT, build_token_command
from tests.acceptance.world import minutes_ago_iso
from tests.adapters.node.admission import hold_template_changes
from tests.adapters.node.installation import GUIDE, NAMESPACE, VOLUMES_DIR, find_code_block, install_portal, run_script
from tests.adapters.node.node import Node
from tests.adapters.node.portal_images import REQUIRED_BINARIES, build_archive
from tests.adapters.node.shop import BAD_VERSION, GOOD_VERSION, NodeShop
from tests.support.waiting import wait_until

# What the guide's Ingress adds to a request.
PROXY_HEADERS = {"Host": "portal.example.com", "X-Forwarded-Proto": "https"}
ROLES = ("incident-commander", "reliability-partner", "technical-lead")
# Unlike a rollback, a restart that is applied twice leaves a second revision.
PLAYBOOK = """
version: 1
slug: roll-back-and-restart
name: Roll back and restart
approvals: {any_of: [technical-lead]}
steps:
  - {name: Roll back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: Restart, use: hosting.restart}
  - {name: Check the public URL, check: {path: /, status: 200, within_seconds: 60}}
"""

Clients = dict[str, PortalApi]  # by role


@pytest.fixture(scope="module")
def image_archive(supported_machine: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The images. If NODE_IMAGE_ARCHIVE names a file, they are built only if it is missing, and then kept."""
    if missing := [name for name in REQUIRED_BINARIES if not shutil.which(name)]:
        pytest.skip(f"Not installed: {', '.join(missing)}. Run .ci/install-node.")
    temporary_archive = tmp_path_factory.mktemp("images") / "images.tar"
    archive = Path(os.environ.get("NODE_IMAGE_ARCHIVE", temporary_archive)).absolute()
    if not archive.exists():
        build_archive(archive)
    yield archive
    temporary_archive.unlink(missing_ok=True)


@pytest.fixture(scope="module")
def portal_url(image_archive: Path, node: Node, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a new installation's Service."""
    install_portal(node, image_archive, tmp_path_factory.mktemp("overlay"))
    service = node.request("GET", f"/api/v1/namespaces/{NAMESPACE}/services/rollback-portal")
    with node.namespaces.forward_port(service["spec"]["clusterIP"], 80) as port:
        yield f"http://127.0.0.1:{port}"


@pytest.fixture(scope="module")
def setup_page(node: Node, portal_url: str, tmp_path_factory: pytest.TempPathFactory) -> httpx.Response:
    """The response to the setup link, which works only until there is an organisation."""
    link = run_script(node, find_code_block(GUIDE, "sh", "setup-link"), tmp_path_factory.getbasetemp()).strip()
    assert link.startswith("https://portal.example.com/")
    url = link.replace("https://portal.example.com", portal_url)
    return httpx.get(url, headers=PROXY_HEADERS, follow_redirects=True, trust_env=False, timeout=60)


@pytest.fixture(scope="module")
def clients(node: Node, portal_url: str, setup_page: httpx.Response) -> Clients:
    """An organisation with one user per role, and the playbook."""
    emails = {role: f"{role}@acme.example" for role in ("admin", *ROLES)}
    commands = [
        ("organisation", "create", "acme", "--name", "Acme", "--admin", emails["admin"]),
        *(("person", "create", emails[role], "--organisation", "acme", "--role", role) for role in ROLES),
        *(build_token_command(email, "acme", ["read", "write", "approve", "admin"]) for email in emails.values()),
    ]
    output = node.kubectl(
        *("exec", f"--namespace={NAMESPACE}", "--stdin", "deployment/rollback-portal-web", "--"),
        *("python", "manage.py", "shell", "--no-imports", "-c", BATCH_COMMANDS_SCRIPT),
        stdin="\n".join(map(shlex.join, commands)),
    )
    tokens = dict(zip(emails, json.loads(output)[-len(emails) :], strict=True))
    clients = {role: PortalApi(portal_url, token.strip(), emails[role]) for role, token in tokens.items()}
    for client in clients.values():
        client.http.headers.update(PROXY_HEADERS)
    author = clients["reliability-partner"]
    draft = author.post("/playbooks", content=PLAYBOOK, headers={"Content-Type": "application/yaml"})
    publication_path = f"/playbooks/roll-back-and-restart/revisions/{draft.expect_status(201)['revision']}/publication"
    author.post(publication_path, {"comment": "First revision"}).expect_status(201)
    return clients


def list_portal_pods(node: Node, component: str) -> list[dict[str, Any]]:
    path = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app=rollback-portal-{component}"
    return node.request("GET", path)["items"]


def propose_rollback(clients: Clients, shop: NodeShop) -> dict[str, Any]:
    """Connect the shop with the portal's own service account, release both versions, and propose the playbook."""
    admin, commander = clients["admin"], clients["incident-commander"]
    shop.kubectl(
        "create", "rolebinding", "portal", "--role=rollback-portal", f"--serviceaccount={NAMESPACE}:{NAMESPACE}"
    )
    for version in (GOOD_VERSION, BAD_VERSION):
        shop.release(version)
        shop.wait_until_only(version)
    connection = {"name": shop.namespace, "provider": "kubernetes", "settings": shop.access.settings}
    admin.post("/services", {"slug": shop.namespace, "name": shop.namespace}).expect_status(201)
    environment = {
        "name": "production",
        "kind": "production",
        "public_url": f"http://{shop.get_service_ip()}",
        "connections": {"hosting": admin.post("/connections", connection).expect_status(201)["id"]},
    }
    admin.post(f"/services/{shop.namespace}/environments", environment).expect_status(201)
    scope = {"service": shop.namespace, "environment": "production"}
    target = {"reference": "1", "version": GOOD_VERSION, "deployed_at": minutes_ago_iso(1), "good": True}
    clients["technical-lead"].post("/deployments", scope | target).expect_status(201)
    clients["technical-lead"].post("/deployments", scope | {"reference": "2", "version": BAD_VERSION}).expect_status(
        201
    )
    incident = commander.post("/incidents", {"title": "Checkout fails", "severity": "P1", **scope}).expect_status(201)
    proposal = {"playbook": "roll-back-and-restart", "target": GOOD_VERSION}
    return commander.post(f"/incidents/{incident['id']}/rollbacks", proposal).expect_status(201)


def test_documented_installation_starts(node: Node, portal_url: str, setup_page: httpx.Response) -> None:
    for component in ("web", "worker"):
        statuses = [
            (container["name"], container["ready"], container["restartCount"])
            for pod in list_portal_pods(node, component)
            for container in (*pod["status"]["initContainerStatuses"], *pod["status"]["containerStatuses"])
        ]
        assert statuses == [("prepare", True, 0), ("portal", True, 0)] * 2
    assert setup_page.status_code == 200
    stylesheet_path = re.findall(r'href="([^"]+\.css[^"]*)"', setup_page.text)[0]
    for path in (stylesheet_path, "/readyz"):
        response = httpx.get(portal_url + path, headers=PROXY_HEADERS, trust_env=False, timeout=60)
        assert response.status_code == 200, response.text


@pytest.mark.parametrize(("step_index", "is_frozen"), [(0, False), (1, True)], ids=["shut down", "killed"])
def test_rollback_survives_deletion_of_its_worker(
    node: Node, clients: Clients, shop: NodeShop, tmp_path: Path, step_index: int, is_frozen: bool
) -> None:
    """The worker is deleted with its request in flight. A frozen worker never learns that the request worked."""
    node.kubectl("rollout", "status", f"--namespace={NAMESPACE}", "deployment/rollback-portal-worker")
    rollback = propose_rollback(clients, shop)
    with hold_template_changes(node, shop.namespace, tmp_path) as changes:
        approval = {"decision": "approve", "plan_hash": rollback["plan_hash"]}
        clients["technical-lead"].post(f"/rollbacks/{rollback['id']}/approvals", approval).expect_status(201)
        for index in range(2):
            change = changes.get(timeout=120)
            if index == step_index:
                deleted_worker = change.sender_pod
                if is_frozen:
                    node.freeze_pod(NAMESPACE, deleted_worker)
                options = {"gracePeriodSeconds": 5} if is_frozen else None
                node.request("DELETE", f"/api/v1/namespaces/{NAMESPACE}/pods/{deleted_worker}", options)
            change.admitted.set()
        rollback = clients["incident-commander"].wait_for_rollback(
            rollback["id"], "succeeded", "needs_operator", timeout=180
        )
        assert changes.empty(), "a step was sent again"

    assert rollback["state"] == "succeeded", describe_rollback(rollback)
    assert [len(step["attempts"]) for step in rollback["steps"][:2]] == [1, 1], describe_rollback(rollback)
    if is_frozen:
        assert rollback["steps"][step_index]["attempts"][0]["state"] == "reconciled_applied"
    deployment = node.request("GET", shop.build_path(name="web"))
    assert deployment["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "4"
    shop.wait_until_only(GOOD_VERSION)
    # A worker that ignored SIGTERM would stay for its grace period of over five minutes.
    wait_until(
        lambda: deleted_worker not in [pod["metadata"]["name"] for pod in list_portal_pods(node, "worker")],
        interval=0.5,
        description="the deleted worker to exit",
    )


def test_backup_job_completes(node: Node, clients: Clients, tmp_path: Path) -> None:
    run_script(node, find_code_block("administer/backup-and-restore.md", "sh", 'create job "backup-'), tmp_path)
    (job,) = wait_until(
        lambda: node.request("GET", f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs")["items"],
        timeout=180,
        interval=1,
        condition=lambda jobs: jobs[0]["status"].keys() & {"succeeded", "failed"},
        description="the backup job to end",
    )
    log = node.kubectl("logs", f"--namespace={NAMESPACE}", f"job/{job['metadata']['name']}")
    assert job["status"].get("succeeded") == 1, log
    assert re.fullmatch(r"portal-\S+\.tar\n", node.run_on_node("ls", f"{VOLUMES_DIR}/backups")), log
